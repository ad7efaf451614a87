import { UserError } from '#lib/errors.ts'
import { decodeReport } from '#lib/fixes/codec.ts'
import { heldLines } from '#lib/fixes/judge.ts'
import { printable } from '#lib/printable.ts'
import type { Group, ReleaseList } from '../../../update-engine/server/api.ts'
import { Cache } from '../../cache/host/cache.ts'
import type { Contents } from '../../refresh/compare.ts'
import { ownersRequests } from '../../refresh/hold.ts'
import { needRehearsal } from '../../refresh/host/rehearse.ts'
import { FAILURE } from '../builder/job.ts'
import { jsonOf, linesOf, script, sh } from '../script.ts'
import { RUN } from '../scripts/builder.ts'
import { RESTART_WITH_LOCK, requestScript, TAKE_UPDATE } from '../scripts/updates.ts'
import type { Machine } from '../settings.ts'
import { answering, type Seen, type Surveyed } from '../survey.ts'
import { heldRelease, type Offer, rolloutTarget, updateLines, windowWords } from '../update-plan.ts'
import { commonVersion, reportedVersion, spentVersions } from '../versions.ts'
import { type BuildRunner, whyNotHere } from './builders.ts'
import { builderLines, losesKeys, orlopLine, settleBuilder } from './equip.ts'
import { builderFor } from './grow.ts'
import { firstSurvey, needAnswer, needDescent, survey, withLock } from './machines.ts'
import { pull, push } from './mirror.ts'
import { recordOrlop } from './orlop.ts'
import { buildMistakes } from './recipes.ts'
import { exposedLine, lackingRootKey } from './rekey.ts'
import { CHANNEL } from './releases.ts'
import { updateServerOf } from './serve.ts'
import {
  confirmAtTerminal,
  type PollResult,
  refuse,
  type Session,
  shown,
  until,
  watchProgress,
} from './session.ts'
import { Unreachable } from './shell.ts'
import { ifUnreachable } from './ssh.ts'
import { prepareUpdateServer } from './start.ts'

export interface UpdateOptions {
  /** Ignores window and stages, and waits for every machine. */
  isNow: boolean
  /** Returns to the release before. */
  goesBack: boolean
  isQuick: boolean
  /** Takes the packages that came with Orlop, and asks no mirror for newer ones. */
  isLocked?: boolean
  skipsRehearsal?: boolean
  /** Ends the holds that the builder has set. */
  retries?: boolean
  isDryRun?: boolean
  /** Asks nothing at a terminal. */
  isSure?: boolean
}

/** These bound the time without progress. The builder itself ends a step that is silent for eight hours. */
const RUN_MS_MAX = 9 * 3_600_000
const DOWNLOAD_MS_MAX = 3_600_000
/** After the drain, a version that fails takes 30 minutes, and the apps get 20. */
const RESTART_MS_MAX = 65 * 60_000
const ROOM = script(
  'looking for room',
  sh`sed -n 's/^MemTotal: *//p' /proc/meminfo\ndf -Pk /home | awk 'END { print $4 }'`,
)

/** `update` makes a release of this computer's Orlop and the newest fixes, and has the update server roll it out. */
export async function update(session: Session, options: UpdateOptions): Promise<void> {
  const { releases, folder, print } = session
  const cluster = await firstSurvey(session)
  needAnswer(cluster)
  needDescent(session, cluster)
  const server = needServer(session, cluster)
  const isHere = folder.settings.builder === 'here'
  await checkFlags(session, cluster, options)
  const told = await readOffer(session, server).catch((error: unknown) => {
    // A command that was cut off may have left the update server without its token, which it gets below.
    if (!(error instanceof UserError) || error instanceof Unreachable) throw error
    return undefined
  })
  // A server that has lost its releases gets this computer's below.
  const offer = isHere && told?.versions.length === 0 ? undefined : told
  const orlop = options.goesBack ? [] : [await orlopLine(session, cluster)]
  for (const line of [...updateLines(folder.settings, cluster, offer, options), ...orlop]) print(line)
  if (!isHere && !options.goesBack) for (const line of await builderLines(session, cluster)) print(line)
  if (options.isDryRun) return
  await confirmAtTerminal(session, options.isSure)
  if (isHere) await releases.unlock()
  let held: string[] = []
  const version = await withLock(session, cluster, async () => {
    // A colleague's command may have ended meanwhile, and the builder must not get an older folder or Orlop.
    const now = await survey(
      session,
      answering(cluster).map(({ machine }) => machine),
    )
    needDescent(session, now)
    await prepareUpdateServer(session, cluster)
    if (isHere) await releaseHere(session, cluster, server, told?.rollout, options)
    else if (!options.goesBack) {
      // The plan has said that this command ends a roll-back.
      const retries = options.retries === true || offer?.rollout?.isBack === true
      held = await releaseThere(session, now, needServer(session, now), { ...options, retries })
    }
    const running = answering(cluster).map(({ seen }) => seen.version)
    return await rollOut(session, server, { goesBack: options.goesBack, shown: offer }, running)
  })
  const behind = cluster.filter(({ seen }) => seen?.version !== version)
  for (const line of held) print(line)
  const mayLackFixes = options.goesBack || held.length > 0 || Boolean(folder.settings.hold?.length)
  if (behind.length === 0)
    return print(`All machines run ${version}${mayLackFixes ? '' : ', which is up to date'}.`)
  if (!options.isNow) {
    const when = windowWords(folder.settings)
    return print(
      `Machines take ${version} by themselves, and restart one at a time${when}. \`orlop cluster status\` follows that.`,
    )
  }
  // The others fetch from the update server, so it restarts last.
  behind.sort((a, b) => Number(a.machine === server) - Number(b.machine === server))
  for (const { machine, seen } of behind)
    if (seen !== undefined) await updateNow(session, machine, seen, version)
    else session.progress.note(`${machine.name} is unreachable, and takes ${version} when it is back.`)
  print(`The machines run ${version}.`)
}

/** @throws UserError if the flags do not fit the cluster, or the folder needs another command first */
async function checkFlags(
  { folder }: Session,
  cluster: readonly Surveyed[],
  options: UpdateOptions,
): Promise<void> {
  const isHere = folder.settings.builder === 'here'
  if (losesKeys(cluster, folder.settings))
    throw new UserError('cluster.yml has removed or moved the builder', 'run `orlop cluster apply` first')
  const [lacking] = lackingRootKey(cluster, folder.chain)
  if (lacking !== undefined)
    throw new UserError(`${lacking.machine.name} lacks the new root key`, 'run `orlop cluster apply` first')
  if (folder.exposedBy !== undefined && !options.goesBack) refuse([exposedLine(folder.exposedBy)])
  if (options.isLocked && !isHere) throw new UserError('--locked is for a cluster with "builder: here"')
  if (options.isLocked && !options.goesBack && folder.settings.hold?.length)
    throw new UserError(
      '--locked takes the packages that came with Orlop, and cannot obey "hold" in cluster.yml',
      'leave one of them out',
    )
  if (options.retries && (isHere || options.goesBack))
    throw new UserError(
      '--retry ends the holds of a builder',
      'it goes neither with --back nor with "builder: here"',
    )
  // A roll-back builds nothing, and must not wait for a mended folder.
  if (!options.goesBack) refuse(await buildMistakes(folder, folder.settings))
}

/** `needServer` returns the machine that serves the releases. @throws UserError if it does not answer */
export function needServer(session: Session, cluster: readonly Surveyed[]): Machine {
  const server = cluster.find(({ machine }) => machine === updateServerOf(session))
  if (server?.seen !== undefined) return server.machine
  const name = session.folder.settings.updateServer
  throw new UserError(`${name} serves the releases, and is unreachable`, 'start it, or remove it')
}

async function buildRunnerFor(session: Session, cluster: readonly Surveyed[]): Promise<BuildRunner> {
  const candidates = (whyNotHere() === undefined ? [] : answering(cluster)).map(async ({ machine }) => {
    const shell = await session.reach.machine(machine)
    const [memoryBytes = 0, freeBytes = 0] = linesOf(await shell.run(ROOM)).map(
      line => Number.parseInt(line, 10) * 1024,
    )
    return { name: machine.name, shell, facts: { memoryBytes, freeBytes } }
  })
  return builderFor(session, await Promise.all(candidates))
}

async function releaseHere(
  session: Session,
  cluster: readonly Surveyed[],
  server: Machine,
  rollout: Offer['rollout'],
  { goesBack, isQuick, isLocked, skipsRehearsal }: UpdateOptions,
): Promise<void> {
  const { releases, root, progress, signal, rehearse = needRehearsal } = session
  await releases.dropDraft()
  await pull(session, server)
  const running = answering(cluster).map(({ seen }) => seen.version)
  try {
    // The channel must stay valid whatever fails below.
    await releases.renew()
    await push(session, server)
    if (goesBack) return
    const offered = await releases.offered()
    const holds = ownersRequests(session.folder.settings.hold)
    const baseline = holds.length > 0 && (await needContents(session, heldRelease(rollout, running)!))
    const options = { isQuick, packages: { isLocked, holds, ...(baseline && { baseline }) }, taken: running }
    const next = await releases.make(await buildRunnerFor(session, cluster), options)
    const former = commonVersion(running)!
    if (
      !skipsRehearsal &&
      !offered.includes(next) &&
      offered.includes(former) &&
      whyNotHere() === undefined
    ) {
      const versions = { former, next, lock: (await releases.contentsOf(next))!.lock }
      await rehearse(await releases.unlock(), versions, {
        root,
        cache: await Cache.open(),
        progress,
        signal,
      })
    }
    // A machine that is away may run any of them.
    const spent = running.length < cluster.length ? [] : spentVersions(await releases.versions(), running)
    await recordOrlop(session, cluster, true)
    await releases.offer(spent)
    await push(session, server, spent)
  } finally {
    await releases.dropDraft()
  }
}

/** Another release must not stand in for a lost one, since it may have the bad version or an older one. */
async function needContents({ releases }: Session, version: string): Promise<Contents> {
  const contents = await releases.contentsOf(version)
  if (contents !== undefined) return contents
  throw new UserError(
    `"hold" cannot keep the packages of release ${printable(version)}, because that release is lost`,
    'run the command on a computer that has it, or take "hold" out of cluster.yml',
  )
}

/** The builder has the keys, so a colleague who lacks them can update too. It returns a line for each hold. */
async function releaseThere(
  session: Session,
  cluster: readonly Surveyed[],
  server: Machine,
  { isQuick, skipsRehearsal = false, retries }: UpdateOptions,
): Promise<string[]> {
  const { name } = server
  await settleBuilder(session, cluster, {
    isQuick,
    run: { skipsRehearsal, ...(retries && { retriesAll: true }) },
  })
  let last = ''
  const onLine = (line: string) => {
    last = printable(line)
    if (!line.startsWith(FAILURE)) session.progress.note(`${name}: ${last}`)
  }
  const shell = await session.reach.machine(server)
  const text = await shown(session, `${name}: building`, () =>
    shell.run(RUN, { onLine, timeoutMs: RUN_MS_MAX }),
  )
  const [{ seen }] = (await survey(session, [server])) as [Surveyed]
  const report = decodeReport(jsonOf<{ node: { value: string } }>(text)?.node?.value)
  const isDone = report?.failure === undefined && report?.memory?.stamp === seen?.order?.stamp
  if (!isDone)
    throw new UserError(
      `${name}: ${report?.failure?.why ?? (last.replace(FAILURE, '') || 'the builder has not run')}`,
      `see \`orlop cluster ssh ${name} journalctl -u orlop-builder\``,
    )
  return report === undefined ? [] : heldLines(report, Date.now())
}

async function ask<T extends object>(
  { reach }: Session,
  server: Machine,
  ...call: [method: string, path: string, body?: object]
): Promise<Partial<T>> {
  const shell = await reach.machine(server)
  const text = await shell.run(requestScript('asking the update server', server, ...call))
  const answer = jsonOf<T & { error: string }>(text)
  if (answer === undefined || answer.error !== undefined)
    throw new UserError(`the update server refuses: ${printable(answer?.error ?? text)}`)
  return answer
}

async function readOffer(session: Session, server: Machine): Promise<Offer> {
  const { rollout } = await ask<Group>(session, server, 'GET', `groups/${CHANNEL}`)
  const { releases = [] } = await ask<ReleaseList>(session, server, 'GET', `releases?group=${CHANNEL}`)
  return { rollout, versions: releases.map(({ version }) => reportedVersion(version)) }
}

/** `rollOut` sets the newest version in the update server, or the one before. It returns that version. */
async function rollOut(
  session: Session,
  server: Machine,
  { goesBack, shown }: { goesBack: boolean; shown: Offer | undefined },
  running: readonly string[],
): Promise<string> {
  const { version, isSet } = rolloutTarget(await readOffer(session, server), running, goesBack)
  // The builder may have begun another roll-out while the user read the plan.
  if (goesBack && shown !== undefined && version !== rolloutTarget(shown, running, goesBack).version)
    refuse([`the roll-out has changed, and the machines would go back to ${version}; type the command again`])
  const body = {
    action: goesBack ? 'back' : 'target',
    version,
    why: `orlop cluster update, by ${session.by}`,
  }
  if (!isSet) await ask(session, server, 'POST', `groups/${CHANNEL}/rollout`, body)
  return version
}

async function updateNow(session: Session, machine: Machine, first: Seen, version: string): Promise<void> {
  const { name } = machine
  const shell = await session.reach.machine(machine)
  const [{ seen: before = first }] = (await survey(session, [machine])) as [Surveyed]
  // Within the window the machine restarts by itself, which may cut any of these scripts off.
  const take = () =>
    shell.run(TAKE_UPDATE, { timeoutMs: DOWNLOAD_MS_MAX }).catch(ifUnreachable(`NEW_VERSION=${version}\n`))
  if (before.version === version) return
  if (!(await shown(session, `${name}: installing ${version}`, take)).includes(`NEW_VERSION=${version}\n`))
    throw new UserError(
      `${name} has not taken ${version}`,
      `see \`orlop cluster ssh ${name} update_engine_client -status\``,
    )
  const isNew = watchProgress()
  const poll = async (): Promise<PollResult<string>> => {
    const [{ seen, trouble }] = (await survey(session, [machine])) as [Surveyed]
    if (seen === undefined) return { why: trouble }
    if (seen.bootId !== before.bootId)
      return seen.etcd.hasMajority && !seen.lockHolders.includes(machine.machineId!)
        ? { value: seen.version }
        : { why: 'it keeps the reboot lock', isWorking: isNew(seen.bootId) }
    // The drain takes as long as the apps need to stop, and prints nothing meanwhile.
    const why = await shell.run(RESTART_WITH_LOCK, { timeoutMs: Infinity }).catch(ifUnreachable(''))
    await shell.hangUp()
    return { why: printable(why).trim(), isWorking: isNew(why) }
  }
  const late = (why: string) =>
    new UserError(`${name} is not healthy with ${version}: ${why}`, 'see `orlop cluster status`')
  const runs = await shown(session, `${name}: draining and restarting`, () =>
    until(session, RESTART_MS_MAX, poll, late),
  )
  if (runs !== version)
    throw new UserError(
      `${name} has rolled back to ${runs}, and no other machine was updated`,
      'see `orlop cluster status`',
    )
}
