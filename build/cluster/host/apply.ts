import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import { nextRecord, revisionOf } from '../lineage.ts'
import { ROTATE } from '../scripts/members.ts'
import { builderOf, type Settings } from '../settings.ts'
import { answering, lastRecord, type Surveyed, speakerOf } from '../survey.ts'
import { configure, mistakesIn, pendingLines, pendingOf } from './configure.ts'
import { builderLines, losesKeys, replaceKeys, settleBuilder } from './equip.ts'
import {
  announce,
  firstSurvey,
  NO_MAJORITY,
  needAnswer,
  needDescent,
  record,
  survey,
  withLock,
} from './machines.ts'
import { stepFor } from './members.ts'
import { stock, updateServerOf } from './serve.ts'
import { confirm, refuse, type Session, shown } from './session.ts'
import { join } from './start.ts'

export interface ApplyOptions {
  isDryRun: boolean
  isSure: boolean
  /** Applies a folder that has not seen the last change. */
  overrules: boolean
  /** Replaces the mesh's secret, and the keys that a builder has. */
  rotates: boolean
}

/** `apply` brings the machines to what the folder says, one at a time. @throws UserError */
export async function apply(session: Session, options: ApplyOptions): Promise<void> {
  const { folder, print } = session
  refuse(await mistakesIn(folder, folder.settings, folder.logins))
  const cluster = await firstSurvey(session)
  needAnswer(cluster)
  if (folder.history.length === 0 && lastRecord(cluster) === undefined)
    throw new UserError('the cluster has not been started', 'type its `orlop cluster create` again')
  needDescent(session, cluster, options.overrules)
  const pending = pendingOf(folder, cluster)
  const settles = !['done', 'wait'].includes(stepFor(session, cluster).kind)
  const replacesKeys =
    losesKeys(cluster, folder.settings) || (options.rotates && builderOf(folder.settings) !== undefined)
  const plan = [
    ...pendingLines(pending),
    ...(await builderLines(session, cluster)),
    ...(replacesKeys ? ['The keys that sign updates are replaced.'] : []),
    ...(settles ? ['etcd gets the right members.'] : []),
    ...(options.rotates ? ['The mesh gets a new secret.'] : []),
  ]
  for (const line of plan) print(line)
  if (plan.length === 0) print('The machines are as the folder says.')
  const isStored = isRecorded(session, cluster)
  if (plan.length === 0 && !isStored) print('They get a copy of the folder, by which they know an older one.')
  if (speakerOf(cluster) === undefined) session.progress.note(NO_MAJORITY)
  if (!options.isDryRun && (plan.length > 0 || !isStored)) {
    if (plan.length > 0 && !options.isSure) await confirm(session, 'yes', 'add --yes')
    if (replacesKeys) await session.releases.needRootKey()
    else if (lacksBuilder(cluster, folder.settings)) await session.releases.unlock()
    await withLock(session, cluster, () => change(session, cluster, options, replacesKeys))
    print(`Commit ${folder.shown('')} to git.`)
  }
  if (!options.rotates && pending.some(({ change }) => change.revoked.length > 0))
    print(
      "Whoever had a login may know the cluster's secrets: replace them with `orlop cluster apply --rotate`.",
    )
  refuse(awayLines(cluster), 'apply again when it is back, or remove it')
}

function awayLines(cluster: readonly Surveyed[]): string[] {
  return cluster.flatMap(({ machine, trouble }) =>
    trouble === undefined ? [] : `${machine.name} is unreachable: ${trouble}`,
  )
}

function lacksBuilder(cluster: readonly Surveyed[], settings: Settings): boolean {
  return answering(cluster).some(({ machine, seen }) => machine.name === builderOf(settings) && !seen.order)
}

function isRecorded({ folder, by }: Session, cluster: readonly Surveyed[]): boolean {
  const revision = revisionOf(nextRecord(folder.files, lastRecord(cluster), by, 0))
  return (
    folder.history.includes(revision) &&
    answering(cluster).every(({ seen }) => seen.record && revisionOf(seen.record) === revision)
  )
}

async function change(
  session: Session,
  before: readonly Surveyed[],
  options: ApplyOptions,
  replacesKeys: boolean,
): Promise<void> {
  const { folder } = session
  // A colleague's command may have ended while this one waited for the lock.
  const cluster = await survey(
    session,
    answering(before).map(({ machine }) => machine),
  )
  needDescent(session, cluster, options.overrules)
  // The command would end well, though such a machine had kept a login that the plan revokes.
  refuse(awayLines(cluster))
  // This comes before the record, which is how a command that is typed again knows who has had the keys.
  if (replacesKeys) await replaceKeys(session, cluster, folder.settings)
  // Each machine gets the record with its change: once a login is revoked anywhere, no older clone may be applied.
  const next = await announce(session, cluster)
  const server = updateServerOf(session)
  if (answering(cluster).some(({ machine }) => machine === server)) await stock(session, cluster, server!)
  const joined = cluster.filter(({ seen }) => seen?.secret !== undefined)
  for (const pending of pendingOf(folder, joined)) {
    const units = printable((await configure(session, pending, next)).join(', '))
    if (units !== '')
      session.print(
        `${pending.machine.name}: still waiting for ${units}. The change stays; check that you can log in afterwards.`,
      )
  }
  await record(session, cluster)
  const speaker = speakerOf(cluster)
  if (speaker !== undefined) {
    const newcomers = answering(cluster).flatMap(({ machine, seen }) =>
      seen.secret === undefined ? machine : [],
    )
    await join(session, cluster, newcomers)
    await settleBuilder(session, cluster)
  }
  if (options.rotates) {
    const shell = await session.reach.machine((speaker ?? answering(joined)[0]!).machine)
    await shown(session, "Replacing the mesh's secret", () => shell.run(ROTATE))
  }
}
