// The commands for a running cluster share the survey, the check of the folder, the reboot lock and the record.

import { PassThrough } from 'node:stream'
import { UserError } from '#lib/errors.ts'
import { inParallel } from '#lib/parallel.ts'
import { printable } from '#lib/printable.ts'
import { type Applied, descends, differences, nextRecord, revisionOf, withRevision } from '../lineage.ts'
import type { Script } from '../script.ts'
import { recordScript } from '../scripts/apply.ts'
import { lockIdOf, lockScript, SILENCE_S_MAX } from '../scripts/members.ts'
import { decodeSettings, installed, type Machine, SETTINGS_FILE } from '../settings.ts'
import { answering, lastRecord, readSurvey, SURVEY, type Surveyed, speakerOf } from '../survey.ts'
import type { Folder } from './folder.ts'
import { refuse, type Session, shown, sideBySide } from './session.ts'
import { Unreachable } from './shell.ts'

/** sshd on a jump host drops some logins while ten are under way. */
export const LOGINS_AT_ONCE_MAX = 8
export const NO_MAJORITY = 'etcd has no majority; see docs/production.md, "When the majority is lost"'
/** The trouble of a machine that answers, and has been reset or given to another cluster. */
export const NOT_OURS = 'it is no longer a machine of this cluster'
const HEARTBEAT_MS = (SILENCE_S_MAX * 1000) / 6

/** `survey` asks machines how they are, in one round. One that does not answer is not an error. */
export async function survey(
  session: Session,
  machines: readonly Machine[] = installed(session.folder.settings),
  scriptFor: (machine: Machine) => Script = () => SURVEY,
): Promise<Surveyed[]> {
  const found = new Map<Machine, Surveyed>()
  const ask = async (machine: Machine): Promise<Surveyed> => {
    const shell = await session.reach.machine(machine)
    try {
      const seen = readSurvey(await shell.run(scriptFor(machine)))
      const isOwn = seen.identity?.id === session.folder.settings.id && seen.identity.name === machine.name
      return isOwn ? { machine, seen } : { machine, trouble: NOT_OURS }
    } catch (error) {
      if (!(error instanceof Unreachable)) throw error
      await shell.hangUp()
      return { machine, trouble: error.reason }
    }
  }
  await inParallel(machines, async machine => void found.set(machine, await ask(machine)), LOGINS_AT_ONCE_MAX)
  return machines.map(machine => found.get(machine)!)
}

/** `firstSurvey` asks all machines under a line of progress, since one that is down takes half a minute. */
export async function firstSurvey(
  session: Session,
  scriptFor?: (machine: Machine) => Script,
): Promise<Surveyed[]> {
  if (installed(session.folder.settings).length === 0) return []
  return await shown(session, 'Looking at the machines', () => survey(session, undefined, scriptFor))
}

/** `needAnswer` refuses a cluster of which no machine answers. */
export function needAnswer(cluster: readonly Surveyed[]): void {
  const [first] = cluster
  if (first === undefined)
    throw new UserError('the cluster has no machine yet', 'run `orlop cluster create USER@HOST`')
  if (answering(cluster).length === 0)
    throw new UserError(
      `no machine answers; ${first.machine.name}: ${first.trouble}`,
      'if all are lost for good, see docs/production.md, "When the majority is lost"',
    )
}

/** `whyOldChain` returns the reason against a folder from before `rekey`. Machines refuse what its keys sign. */
export function whyOldChain(folder: Folder, cluster: readonly Surveyed[]): string | undefined {
  if (!cluster.some(({ seen }) => (seen?.trust?.chain ?? 1) > folder.chain)) return undefined
  return `the cluster has a new root key, and ${folder.shown('keys/root')} lacks it; pull that change, or if it is lost, run \`orlop cluster rekey\``
}

/**
 * `needDescent` refuses a folder that has not seen the last change, or whose list of machines was edited by hand.
 *
 * @param rekeys the command makes a new root key, so the folder need not know the present one
 * @throws UserError with the difference
 */
export function needDescent(
  { folder }: Session,
  cluster: readonly Surveyed[],
  overrules = false,
  rekeys = false,
): void {
  const outdated = rekeys ? undefined : whyOldChain(folder, cluster)
  if (outdated !== undefined) refuse([outdated])
  // etcd would take such a machine for another one.
  const moved = answering(cluster).find(
    ({ machine, seen }) => (seen.address ?? machine.address) !== machine.address,
  )
  if (moved !== undefined) {
    const { machine, seen } = moved
    throw new UserError(
      `${folder.shown(SETTINGS_FILE)}: ${machine.name} has the address ${seen.address}`,
      'put that back; to change it, remove the machine and add it',
    )
  }
  const record = lastRecord(cluster)
  if (record === undefined || overrules) return
  if (descends(folder, record)) {
    // It would run on, and keep every login that is revoked later.
    const names = new Set(installed(folder.settings).map(({ name }) => name))
    const lost = installed(decodeSettings(record.files[SETTINGS_FILE] ?? '', 'the applied cluster.yml')).find(
      ({ name }) => !names.has(name),
    )
    if (lost === undefined) return
    const way = `put it back and run \`orlop cluster remove ${lost.name}\`; if that has run, \`orlop cluster apply --overrule\``
    throw new UserError(`${folder.shown(SETTINGS_FILE)} lacks ${lost.name}`, way)
  }
  const when = printable(`${record.by} changed the cluster on ${`${record.at}`.slice(0, 10)}`)
  const lines = differences(record.files, folder.files).map(line => `\n  ${line}`)
  const way = `Pull that change, or undo it with \`orlop cluster ${rekeys ? 'rekey' : 'apply'} --overrule\``
  throw new UserError(
    `${when}, and this folder has not seen that. ${way}. This folder differs by:${lines.join('')}`,
  )
}

/**
 * `withLock` works while the reboot lock is held, so that no restart and no colleague comes between. A machine holds it
 * for as long as this command is connected.
 *
 * @param leaving a machine that is being removed, whose own hold on the lock ends
 */
export async function withLock<T>(
  session: Session,
  cluster: readonly Surveyed[],
  work: () => Promise<T>,
  leaving?: Machine,
): Promise<T> {
  const hasEtcd = speakerOf(cluster) !== undefined
  const { machine } = answering(cluster).find(
    one => one.machine.name !== leaving?.name && (one.seen.etcd.hasMajority || !hasEtcd),
  )!
  const idle = answering(cluster).flatMap(one => (one.seen.isHolding ? [] : one.machine.name))
  const gone = [...idle.map(lockIdOf), ...(leaving ? [lockIdOf(leaving.name), leaving.machineId] : [])]
  const stale = speakerOf(cluster)?.seen.lockHolders.filter(holder => gone.includes(holder)) ?? []
  const shell = await session.reach.machine(machine, true)
  const input = new PassThrough()
  const heartbeat = setInterval(() => input.write('.'), HEARTBEAT_MS)
  const locked = Promise.withResolvers<void>()
  let said = ''
  const output = (bytes: Buffer) => {
    if (said === '' && bytes.includes('waiting'))
      session.progress.note('Waiting for the reboot lock, which a machine or another command holds.')
    said = `${said.slice(-16)}${bytes}`
    if (said.includes('locked')) locked.resolve()
  }
  const held = shell.run(lockScript(machine.name, session.by, stale, hasEtcd), {
    input,
    output,
    timeoutMs: Infinity,
  })
  const lost = held.then(() =>
    Promise.reject(new UserError(`${machine.name} has let go of the reboot lock`, 'type the command again')),
  )
  try {
    await shown(session, 'Taking the reboot lock', () => Promise.race([locked.promise, lost]))
    return await Promise.race([work(), lost])
  } finally {
    clearInterval(heartbeat)
    input.end()
    // A failure of the hold has been thrown above, or has come too late to matter.
    await lost.catch(() => undefined)
  }
}

/** `announce` returns the record of the folder as it is. The folder learns of it first, in case the command is killed. */
export async function announce({ folder, by }: Session, cluster: readonly Surveyed[]): Promise<Applied> {
  const next = nextRecord(folder.files, lastRecord(cluster), by, Date.now())
  await folder.setHistory(withRevision(folder.history, next))
  return next
}

/** `record` stores the folder on the machines that answer. */
export async function record(session: Session, cluster: readonly Surveyed[]): Promise<void> {
  const { reach } = session
  const next = await announce(session, cluster)
  const behind = answering(cluster).filter(
    ({ seen }) => seen.record === undefined || revisionOf(seen.record) !== revisionOf(next),
  )
  const store = async ({ machine }: { machine: Machine }) =>
    (await reach.machine(machine)).run(recordScript(next))
  await sideBySide(behind, store, 'type the command again')
}
