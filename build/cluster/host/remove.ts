import { describeFailure, UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import { leavingLine } from '../dns.ts'
import { membersWanted } from '../etcd.ts'
import { bestOf } from '../order.ts'
import type { Script } from '../script.ts'
import { FORGET_REPORT } from '../scripts/builder.ts'
import { drainScript, resetScript, STOP_WORK, shutOutScript } from '../scripts/members.ts'
import { requestScript } from '../scripts/updates.ts'
import { builderOf, type Machine, type Settings } from '../settings.ts'
import { answering, type Surveyed, speakerOf } from '../survey.ts'
import { loginUserData } from '../user-data.ts'
import { configure, mistakesIn, pendingLines, pendingOf } from './configure.ts'
import { updateDnsAddresses } from './dns.ts'
import { endCluster } from './end.ts'
import { replaceKeys, settleBuilder, whyNoNewBuilder } from './equip.ts'
import { firewallPlan } from './firewall.ts'
import { homeLine, listApps, pointsLine, whyHome } from './homes.ts'
import { firstSurvey, NO_MAJORITY, needAnswer, needDescent, record, survey, withLock } from './machines.ts'
import { settleMembers, stepFor } from './members.ts'
import { exposedLine } from './rekey.ts'
import { stock } from './serve.ts'
import { confirm, confirmAtTerminal, refuse, type Session, shown } from './session.ts'
import { Unreachable } from './shell.ts'
import { ifUnreachable } from './ssh.ts'
import { prepareUpdateServer } from './start.ts'

export interface RemoveOptions {
  isDryRun: boolean
  isSure: boolean
  /** Removes the home of an app too. */
  losesData: boolean
}

/** A service stops within its own grace period, however long that is, and prints nothing meanwhile. */
const UNTIL_STOPPED = { timeoutMs: Infinity }

/** `machineNamed` finds a machine of the folder. @throws UserError */
export function machineNamed({ folder }: Session, name: string): Machine {
  const { machines } = folder.settings
  const machine = machines.find(one => one.name === name)
  if (machine !== undefined) return machine
  throw new UserError(
    `the cluster has no machine '${printable(name)}'`,
    `it has ${machines.map(one => one.name).join(', ') || 'none'}`,
  )
}

/** `remove` takes a machine out of the cluster. It needs no answer from that machine. @throws UserError */
export async function remove(session: Session, name: string, options: RemoveOptions): Promise<void> {
  const { folder, print } = session
  const machine = machineNamed(session, name)
  let cluster = await firstSurvey(session)
  needDescent(session, cluster)
  // A command that was killed may have left the only other machine a learner, through which nothing can be done.
  if (cluster.length === 2 && isLearning(cluster)) {
    print(`etcd first ends a change of its members that was cut off. The plan for ${name} follows then.`)
    if (options.isDryRun) return
    if (!options.isSure) await confirm(session, 'yes', 'add --yes')
    cluster = await shown(session, "Checking etcd's members", () => settleMembers(session))
  }
  const staying = cluster.filter(one => one.machine !== machine)
  const settings = settingsWithout(folder.settings, machine, staying)
  if (machine.machineId === undefined) {
    print(`${name} was never installed, so only the folder changes.`)
    if (options.isDryRun) return
    await confirmAtTerminal(session, options.isSure)
    return await folder.forget(name, settings)
  }
  if (staying.length === 0) return await endCluster(session, cluster[0]!, settings, options)
  await removeAmong(session, cluster, machine, settings, options)
}

/** `removeAmong` takes an installed machine out of a cluster that goes on. @param settings are those without it */
async function removeAmong(
  session: Session,
  cluster: readonly Surveyed[],
  machine: Machine,
  settings: Settings,
  options: RemoveOptions,
): Promise<void> {
  const { folder, releases, print } = session
  const { name } = machine
  const staying = cluster.filter(one => one.machine !== machine)
  needAnswer(cluster)
  const etcdHost = speakerOf(staying)
  if (etcdHost === undefined) return refuse([whyNoEtcdHost(cluster, staying)])
  const step = stepFor(session, cluster, name)
  const moves = settings.updateServer !== folder.settings.updateServer
  const isBuilder = builderOf(folder.settings) === name
  const lack = isBuilder ? await releases.whyNoKeys('root') : undefined
  const listing = await listApps(session, etcdHost.machine, options)
  refuse([
    ...(step.kind === 'wait' ? [`${step.why}; mend or remove that machine first`] : []),
    ...(options.losesData ? [] : whyHome(listing, machine, etcdHost.machine)),
    ...(moves && lack === undefined ? whyNoNewBuilder(session, cluster, settings) : []),
    ...(moves ? await mistakesIn(folder, settings, folder.logins) : []),
  ])
  const answers = answering(cluster).some(one => one.machine === machine)
  print(
    answers
      ? `${name} is drained, shut out and reset: ALL ITS DATA IS DELETED.`
      : `${name} does not answer, and is shut out.`,
  )
  print(
    `etcd then has ${membersWanted(staying.length) > 1 ? 'three members' : 'one member, and no failover'}. The mesh gets a new secret.`,
  )
  for (const line of [...homeLine(listing, machine), ...pointsLine(listing, machine)]) print(line)
  if (moves) print(moveLine(folder.settings, settings, lack !== undefined))
  const exposed = exposedLine(folder.exposedBy ?? name)
  if (lack !== undefined) print(`THIS COMPUTER LACKS THE ROOT KEY, so ${exposed}.`)
  for (const line of moves ? await changeLines(session, staying, settings) : []) print(line)
  print(leavingLine(listing, machine, answers))
  if (options.isDryRun) return
  if (!options.isSure) await confirm(session, `remove ${name}`, 'add --yes')
  if (isBuilder && lack === undefined) await releases.needRootKey()
  const work = async () => {
    // The question and the lock may have taken long. What has changed meanwhile was not in the plan.
    const now = await survey(session)
    needDescent(session, now)
    if (answers !== answering(now).some(one => one.machine === machine)) {
      const change = answers ? 'answers no more' : 'answers again, and would be reset'
      refuse([`${name} ${change}; type the command again to see that plan`])
    }
    if (!options.losesData)
      refuse(whyHome(await listApps(session, etcdHost.machine, options), machine, etcdHost.machine))
    const replacesKeys = isBuilder && lack === undefined
    if (replacesKeys) await replaceKeys(session, now, settings)
    const rest = await takeOut(session, now, machine, settings, {
      other: etcdHost.machine,
      leavesKeys: lack !== undefined,
    })
    if (replacesKeys)
      await settleBuilder(session, rest, { isQuick: now.some(({ seen }) => seen?.order?.isQuick) })
  }
  await withLock(session, cluster, work, machine)
  print(`${name} is removed. Commit ${folder.shown('')} to git.`)
  if (lack !== undefined) print(`Note that ${exposed}.`)
}

/** A machine that is etcd's only member has a majority by itself, and needs another to hand over to. */
function whyNoEtcdHost(cluster: readonly Surveyed[], staying: readonly Surveyed[]): string {
  const { machine, trouble } = staying[0]!
  if (speakerOf(cluster) === undefined || answering(staying).length > 0) return NO_MAJORITY
  return `no other machine answers; ${machine.name}: ${trouble}; start it, or remove it first`
}

function moveLine(before: Settings, { builder, updateServer }: Settings, lacksKey: boolean): string {
  if (builder === 'cluster' && lacksKey)
    return `${updateServer} then serves the updates, and builds them once it has keys.`
  if (builder === 'cluster') return `${updateServer} then builds and serves the updates, with new keys.`
  const serves = `${updateServer} then serves the updates. A roll-out that is under way ends; \`orlop cluster update\` starts it again.`
  if (before.builder === 'here') return serves
  const way = 'add one, set "builder: cluster" and its name as "update-server" in cluster.yml, and apply that'
  return `${serves}\nFIXES THEN ARRIVE ONLY BY THAT COMMAND: no other machine has 2 GiB of memory and a disk of 12 GB to build them. To change that, ${way}.`
}

function isLearning(cluster: readonly Surveyed[]): boolean {
  return speakerOf(cluster)?.seen.members.some(({ isLearner }) => isLearner) === true
}

function settingsWithout(
  { updateServer, ...rest }: Settings,
  machine: Machine,
  staying: readonly Surveyed[],
): Settings {
  const machines = rest.machines.filter(one => one !== machine)
  if (updateServer !== machine.name) return { ...rest, machines, ...(updateServer && { updateServer }) }
  const others = answering(staying).map(({ machine, seen }) => ({ name: machine.name, room: seen.room }))
  const able = rest.builder === 'cluster' ? bestOf(others) : undefined
  const next = (able ?? others[0] ?? machines[0])?.name
  // A dead builder must go before a machine can be added, so a cluster may be left without one.
  const builder = able !== undefined || others.length === 0 ? rest.builder : 'here'
  return { ...rest, builder, machines, ...(next && { updateServer: next }) }
}

/** Each step may be repeated. The folder changes last, so that the command can be typed again. It returns the other machines. */
async function takeOut(
  session: Session,
  cluster: readonly Surveyed[],
  machine: Machine,
  settings: Settings,
  { other, leavesKeys }: { other: Machine; leavesKeys: boolean },
): Promise<Surveyed[]> {
  const { folder, reach, progress } = session
  const { name } = machine
  const answers = answering(cluster).some(one => one.machine === machine)
  const [own, staying] = [await reach.machine(machine), await reach.machine(other)]
  const server = settings.machines.find(one => one.name === settings.updateServer)!
  const isServing = answering(cluster).some(one => one.machine === server)
  /** The machine goes in any case, so these steps only tell of a failure. */
  const attempt = (title: string, work: () => Promise<unknown>, advice: string) =>
    shown(session, title, work).catch((error: unknown) => {
      session.signal.throwIfAborted()
      // After a broken connection the step may still be at work.
      if (!(error instanceof UserError) || error instanceof Unreachable) throw error
      progress.note(`${describeFailure(error)}. ${advice}`)
    })
  if (server.name !== folder.settings.updateServer) {
    await stock(session, cluster, server)
    for (const pending of pendingOf(
      folder,
      cluster.filter(one => one.machine !== machine),
      undefined,
      settings,
    ))
      await configure(session, pending)
  }
  if (answers) {
    await attempt(
      `${name}: draining`,
      () => staying.run(drainScript(machine), UNTIL_STOPPED),
      'Its units start elsewhere when it stops.',
    )
    await shown(session, `${name}: stopping its work`, () => own.run(STOP_WORK, UNTIL_STOPPED))
  }
  const settled = await shown(session, `Taking ${name} out of etcd`, () => settleMembers(session, name))
  await shown(session, `Shutting ${name} out of the mesh`, () => staying.run(shutOutScript(machine)))
  if (answers) {
    const reset: Script = resetScript(loginUserData(name, folder.logins))
    await attempt(
      `${name}: resetting`,
      () => own.run(reset).catch(ifUnreachable('')),
      'Erase its disk at the provider.',
    )
  }
  const rest = settled.filter(one => one.machine !== machine)
  await updateDnsAddresses(session, rest, settings)
  if (leavesKeys) {
    if (builderOf(settings) === undefined) await staying.run(FORGET_REPORT)
    // The folder tells the root key's holder that the builder's keys are still to be revoked.
    await folder.setExposedBy(folder.exposedBy ?? name)
  }
  await folder.forget(name, settings)
  await record(session, rest)
  if (!isServing) return rest
  await prepareUpdateServer(
    session,
    cluster.filter(one => one.machine !== machine),
  )
  await (await reach.machine(server)).run(
    requestScript(`forgetting ${name}`, server, 'DELETE', `machines/${machine.machineId}`),
  )
  return rest
}

/** A new update server changes every machine, which then gets the folder's other edits too. */
async function changeLines(
  session: Session,
  staying: readonly Surveyed[],
  settings: Settings,
): Promise<string[]> {
  const { pending, lines } = await firewallPlan(
    session,
    staying,
    pendingOf(session.folder, staying, undefined, settings),
  )
  return [...pendingLines(pending), ...lines]
}
