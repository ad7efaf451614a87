// `create` and `add`. They are one procedure, which does what is still missing.

import { UserError } from '#lib/errors.ts'
import { counted } from '#lib/text/words.ts'
import { RELEASE_FILE } from '../../../update-engine/release/places.ts'
import { gigabytes } from '../disks.ts'
import { BUILD_TOOLS } from '../facts.ts'
import { meansServer } from '../names.ts'
import { planLines } from '../plan-lines.ts'
import { publicAddress } from '../settings.ts'
import { answering, lastRecord, type Surveyed, speakerOf } from '../survey.ts'
import { commonVersion } from '../versions.ts'
import { BUILDER_NEEDS, type BuildRunner, builderHere, builderOn, whyNotHere } from './builders.ts'
import { updateDnsAddresses } from './dns.ts'
import { whyNoStart } from './end.ts'
import { settleBuilder } from './equip.ts'
import { chooseFirewall, type FirewallOptions, firewallPlan, whyNoChoice } from './firewall.ts'
import type { Found } from './look.ts'
import { needDescent, record, survey, withLock } from './machines.ts'
import { stepFor } from './members.ts'
import { listServed, pull } from './mirror.ts'
import { recordOrlop } from './orlop.ts'
import { type Prepared, type PrepareOptions, prepare } from './prepare.ts'
import { updateServerOf } from './serve.ts'
import { confirm, confirmAtTerminal, type Session } from './session.ts'
import { found, join } from './start.ts'
import { takeOver } from './takeover.ts'

export interface GrowOptions extends PrepareOptions {
  /** The words of `--erase`, which stand for the question. */
  erase: readonly string[]
  isDryRun: boolean
  isQuick: boolean
  /** The first release has the packages that came with Orlop, and not the newest ones. */
  isLocked?: boolean
  wayBackMinutes: number
  /** Reasons against what follows the command, which are told with the others. */
  refusals: () => Promise<string[]>
  /** The plan's lines about what follows the command. */
  sequel?: readonly string[]
  /** Skips the question of a plan that erases nothing. */
  isSure?: boolean
  /** Absent: the firewall is as the folder says. */
  firewall?: FirewallOptions | undefined
}

/** `grow` makes the servers machines of the cluster, which it starts if it is new. @throws UserError */
export async function grow(session: Session, options: GrowOptions): Promise<void> {
  const { folder, print } = session
  const planned = await prepare(session, options, async (servers, cluster) => [
    ...whyNoRelease(session, servers, cluster),
    ...(await whyLostRelease(session, servers, cluster)),
    ...(await whyNoStart(session, servers, cluster)),
    ...whyNoChoice(session, options.firewall),
    ...(await options.refusals()),
  ])
  // Scripts with --yes or --erase may run at a terminal, and must meet no new question.
  const mayAsk = session.asker !== undefined && !options.isSure && options.erase.length === 0
  const firewall = await chooseFirewall(session, options.firewall, { mayAsk, isDryRun: options.isDryRun })
  const prepared = { ...planned, settings: { ...planned.settings, ...firewall.settings } }
  const { targets, settings, logins, cluster } = prepared
  const { sequel = [] } = options
  const isDone = isFinished(session, prepared)
  const plan = isDone
    ? [`The cluster has ${targets.map(({ machine }) => machine.name).join(', ')} already.`]
    : [...planLines(targets, settings, logins), ...firewall.lines]
  const { notes } = await firewallPlan(session, cluster, [])
  for (const line of [...plan, ...notes, ...sequel]) print(line)
  if (options.isDryRun || (isDone && sequel.length === 0)) return
  await ask(session, prepared, options)
  if (isDone) return

  const install = async (): Promise<void> => {
    await writeFolder(session, prepared)
    const version = await findRelease(session, prepared, options)
    const members = answering(cluster).flatMap(({ machine, seen }) =>
      seen.secret === undefined ? [] : machine,
    )
    const { wayBackMinutes, bootWaitMs } = options
    await takeOver(session, targets, { version, members, wayBackMinutes, bootWaitMs })
  }
  const finish = async (now: readonly Surveyed[]) => {
    const newcomers = targets.map(({ machine }) => machine)
    const joined = await join(session, now, newcomers)
    // The builder of a cluster that has one is left to `apply` and `update`.
    if (lastRecord(joined) === undefined)
      await settleBuilder(session, joined, { isQuick: options.isQuick, isFirst: true })
    await updateDnsAddresses(session, joined)
    await record(session, joined)
    await recordOrlop(session, joined, cluster.length === 0)
  }
  if (speakerOf(cluster) === undefined) {
    await install()
    const now = await found(session)
    await withLock(session, now, () => finish(now))
  } else
    await withLock(session, cluster, async () => {
      needDescent(
        session,
        await survey(
          session,
          answering(cluster).map(({ machine }) => machine),
        ),
      )
      await install()
      await finish(await found(session))
    })
  print(
    `The cluster has ${counted(folder.settings.machines.filter(one => one.machineId).length, 'machine')}. Commit ${folder.shown('')} to git.`,
  )
}

/** The record comes last, so a machine that has one is done. */
function isFinished(session: Session, { targets, cluster }: Prepared): boolean {
  const isDone = (name: string) =>
    cluster.some(({ machine, seen }) => machine.name === name && seen?.record !== undefined)
  return targets.every(({ machine }) => isDone(machine.name)) && stepFor(session, cluster).kind === 'done'
}

async function ask(
  session: Session,
  { targets }: Prepared,
  { erase: words, isSure }: GrowOptions,
): Promise<void> {
  const erased = targets.filter(({ erased }) => erased.length > 0).map(({ machine }) => machine)
  // A command with --erase that is typed again asks as little as it did the first time.
  if (erased.length === 0) return await confirmAtTerminal(session, isSure || words.length > 0)
  const unnamed = erased.filter(
    one => !words.some(word => meansServer(word, one, one.address, one.second, one.endpoint, one.public)),
  )
  if (unnamed.length === 0) return
  const flags = unnamed.map(one => `--erase ${publicAddress(one)}`).join(' ')
  await confirm(session, `erase ${counted(erased.length, 'server')}`, `to erase these disks, add ${flags}`)
}

/** A command that is typed again finds the servers by what `writeFolder` has written. */
async function writeFolder({ folder }: Session, { targets, settings, logins }: Prepared): Promise<void> {
  await folder.setSettings(settings)
  if (folder.logins.length === 0) await folder.setLogins(logins)
  for (const { machine, stage, facts, network, isOwnNetwork } of targets) {
    if (!isOwnNetwork && ['foreign', 'disc', 'spare'].includes(stage))
      await folder.setNetwork(machine.name, network)
    if (stage === 'disc' || stage === 'spare') await folder.setHostKey(machine.name, facts.hostKey)
  }
}

/** `findRelease` returns the release for new machines, and sees to it that this computer has it. */
async function findRelease(
  session: Session,
  { targets, cluster }: Prepared,
  { isQuick, isLocked }: GrowOptions,
): Promise<string> {
  const { releases } = session
  const running = answering(cluster).map(({ seen }) => seen.version)
  const started = targets.flatMap(({ facts }) => facts.orlop?.version ?? [])
  let version = commonVersion(running) ?? commonVersion(started)
  if (version === undefined) {
    version = await releases.make(
      builderFor(
        session,
        targets.map(({ machine, facts, shell }) => ({ name: machine.name, facts, shell })),
      ),
      { isQuick, packages: { isLocked } },
    )
    await releases.offer()
  }
  const server = answering(cluster).find(
    ({ machine }) => machine.name === updateServerOf(session)?.name,
  )?.machine
  for (const wanted of new Set(
    targets.flatMap(({ erased, facts }) => (erased.length > 0 ? (facts.orlop?.version ?? version!) : [])),
  )) {
    if (server !== undefined) await pull(session, server, wanted)
    if (!(await releases.versions()).includes(wanted))
      throw new UserError(
        `neither this computer nor the cluster has release ${wanted}`,
        'type the command again',
      )
  }
  return version
}

type Candidate = Pick<Found, 'name' | 'shell'> & {
  facts: Pick<Found['facts'], 'memoryBytes' | 'freeBytes' | 'lacks'>
}

function bestBuildHost(servers: readonly Candidate[]): Candidate | undefined {
  return servers
    .filter(
      ({ facts }) =>
        facts.memoryBytes >= BUILDER_NEEDS.memoryBytes &&
        facts.freeBytes >= BUILDER_NEEDS.freeBytes &&
        !facts.lacks?.some(name => BUILD_TOOLS.includes(name)),
    )
    .sort((a, b) => b.facts.memoryBytes - a.facts.memoryBytes)[0]
}

function whyNoBuildHost(): string {
  return `this computer cannot build (${whyNotHere()}), and no server has 2 GiB of memory, ${gigabytes(BUILDER_NEEDS.freeBytes)} of free disk, and ${BUILD_TOOLS.join(' and ')} to do it`
}

/** `builderFor` returns a runner that builds on this computer if it can, else on the server with most memory. */
export function builderFor(
  { root, folder, progress, signal }: Session,
  servers: readonly Candidate[],
): BuildRunner {
  const place = { root, folder: folder.path, progress, signal }
  if (whyNotHere() === undefined) return builderHere(place)
  const server = bestBuildHost(servers)
  if (server === undefined) throw new UserError(whyNoBuildHost())
  return builderOn(server.name, server.shell, place)
}

function whyNoRelease(
  { folder }: Session,
  servers: readonly Found[],
  cluster: readonly Surveyed[],
): string[] {
  const server = cluster.find(({ machine }) => machine.name === folder.settings.updateServer)
  if (server?.trouble !== undefined && !servers.some(({ name }) => name === server.machine.name))
    return [
      `${server.machine.name} serves the releases, and is unreachable (${server.trouble}); start it, or remove it first`,
    ]
  const builds =
    cluster.length === 0 && servers.length > 0 && servers.every(({ facts }) => facts.orlop === undefined)
  return builds && whyNotHere() !== undefined && bestBuildHost(servers) === undefined
    ? [whyNoBuildHost()]
    : []
}

/** `whyLostRelease` refuses to erase a server for a release that has died with its builder, or is deleted. */
async function whyLostRelease(
  session: Session,
  servers: readonly Found[],
  cluster: readonly Surveyed[],
): Promise<string[]> {
  const { releases, folder } = session
  const server = answering(cluster).find(({ machine }) => machine.name === folder.settings.updateServer)
  if (server === undefined) return []
  const running = commonVersion(answering(cluster).map(({ seen }) => seen.version))!
  const here = await releases.versions()
  const lacking = servers
    .filter(({ facts }) => !facts.orlop?.isOnDisk)
    .map(({ facts }) => ({ version: facts.orlop?.version ?? running, isDisc: facts.orlop !== undefined }))
    .filter(({ version }) => !here.includes(version))
  if (lacking.length === 0) return []
  const filesOf = await listServed(session, server.machine)
  const lines = lacking.flatMap(({ version, isDisc }) =>
    filesOf(version).includes(RELEASE_FILE)
      ? []
      : `neither this computer nor the cluster has release ${version}; run \`orlop cluster update --now\` first${isDisc ? ', and start the server from a new disc, or its old system' : ''}`,
  )
  return [...new Set(lines)]
}
