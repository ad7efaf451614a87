import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import { deployKeyNotes } from '../deploy-keys.ts'
import { nextRecord, revisionOf } from '../lineage.ts'
import { ROTATE } from '../scripts/members.ts'
import { builderOf, installed } from '../settings.ts'
import { answering, lastRecord, type Surveyed, speakerOf } from '../survey.ts'
import { shortWindowLine } from '../window.ts'
import { configure, mistakesIn, pendingLines, pendingOf } from './configure.ts'
import { updateDnsAddresses } from './dns.ts'
import { builderLines, losesKeys, replaceKeys, settleBuilder } from './equip.ts'
import { firewallPlan } from './firewall.ts'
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
import {
  exposedLine,
  lackingRootKey,
  makeKeys,
  reconcileRootKey,
  rekeyLines,
  unfinishedLine,
} from './rekey.ts'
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
  /** Replaces all keys, without the old root key. */
  rekeys?: boolean
}

/** The fate of the signing keys. With `wait` they should be replaced, but this computer cannot, and does the rest. */
type Keys = 'keep' | 'rotate' | 'rekey' | 'wait'

/** `rekey` is `apply --rotate` for somebody who lacks the root key. @throws UserError */
export async function rekey(session: Session, options: Omit<ApplyOptions, 'rotates'>): Promise<void> {
  const { folder, print } = session
  const cluster = folder.history.length === 0 ? await firstSurvey(session) : undefined
  if (cluster === undefined || lastRecord(cluster) !== undefined)
    return await apply(session, { ...options, rotates: true, rekeys: true })
  // The cluster has ended, or its `create` has not. That command gives the machines the root key.
  if (installed(folder.settings).length > 0) needAnswer(cluster)
  for (const line of rekeyLines(session, [])) print(line)
  if (options.isDryRun) return
  if (!options.isSure) await confirm(session, 'rekey', 'add --yes')
  await makeKeys(session, cluster)
  print(`Type \`orlop cluster create DESTINATION...\` now, and commit ${folder.shown('')} to git.`)
}

/** `apply` brings the machines to what the folder says, one at a time. @throws UserError */
export async function apply(session: Session, options: ApplyOptions): Promise<void> {
  const { folder, print } = session
  refuse(await mistakesIn(folder, folder.settings, folder.logins))
  const cluster = await firstSurvey(session)
  needAnswer(cluster)
  if (folder.history.length === 0 && lastRecord(cluster) === undefined)
    throw new UserError(
      'the cluster has not been started',
      'type its `orlop cluster create DESTINATION...` again',
    )
  needDescent(session, cluster, options.overrules, options.rekeys)
  const keys = await judgeKeys(session, cluster, options)
  const { pending, ...firewall } = await firewallPlan(session, cluster, pendingOf(folder, cluster))
  const settles = !['done', 'wait'].includes(stepFor(session, cluster).kind)
  const lacking = lackingRootKey(cluster, folder.chain).map(({ machine }) => machine.name)
  const plan = [
    ...pendingLines(pending),
    ...firewall.lines,
    ...(keys === 'rekey' ? rekeyLines(session, cluster) : []),
    ...(keys !== 'rekey' && lacking.length > 0 ? [`The new root key goes to ${lacking.join(', ')}.`] : []),
    ...(keys === 'wait' ? [] : await builderLines(session, cluster, keys === 'rekey')),
    ...(keys === 'rotate' ? ['The keys that sign updates are replaced.'] : []),
    ...(settles ? ['etcd gets the right members.'] : []),
    ...(options.rotates ? ['The mesh gets a new secret.'] : []),
  ]
  for (const line of plan) print(line)
  if (plan.length === 0) print('The machines are as the folder says.')
  for (const line of [...firewall.notes, ...deployKeyNotes(folder.deployKeys, cluster)]) print(line)
  const tooShort = shortWindowLine(folder.settings.window, folder.settings.machines.length)
  if (tooShort !== undefined) print(tooShort)
  const isStored = isRecorded(session, cluster)
  if (plan.length === 0 && !isStored) print('They get a copy of the folder, by which they know an older one.')
  if (speakerOf(cluster) === undefined) session.progress.note(NO_MAJORITY)
  if (!options.isDryRun && (plan.length > 0 || !isStored)) {
    if (plan.length > 0 && !options.isSure)
      await confirm(session, keys === 'rekey' ? 'rekey' : 'yes', 'add --yes')
    if (keys === 'rotate') await session.releases.needRootKey()
    else if (keys === 'keep' && signs(session, cluster)) await session.releases.unlock()
    await withLock(session, cluster, () => change(session, cluster, options, keys))
    print(`Commit ${folder.shown('')} to git.`)
  }
  if (!options.rotates && pending.some(({ change }) => change.revoked.length > 0))
    print(
      "Whoever had a login may know the cluster's secrets: replace them with `orlop cluster apply --rotate`.",
    )
  if (keys === 'wait') print(`Note that ${exposedLine(folder.exposedBy!)}.`)
  if (!options.rotates && folder.unfinished !== undefined)
    print(`Note that ${unfinishedLine(folder.unfinished)}.`)
  const again =
    keys === 'rekey' ? 'the others have the new root key; run `orlop cluster apply`' : 'apply again'
  refuse(unreachableLines(cluster), `${again} when it is back, or remove it`)
}

/** @throws UserError if the keys must be replaced, and this computer cannot do that */
async function judgeKeys(
  { folder, releases }: Session,
  cluster: readonly Surveyed[],
  { rotates, rekeys }: ApplyOptions,
): Promise<Keys> {
  if (rekeys) return 'rekey'
  const { settings, exposedBy } = folder
  const isAsked = losesKeys(cluster, settings) || (rotates && builderOf(settings) !== undefined)
  if (!isAsked && exposedBy === undefined) return 'keep'
  const lack = await releases.whyNoKeys('root')
  if (lack === undefined) return 'rotate'
  if (!isAsked) return 'wait'
  throw new UserError(lack.message, `${lack.hint}, which also does all that this command would`)
}

function unreachableLines(cluster: readonly Surveyed[]): string[] {
  return cluster.flatMap(({ machine, trouble }) =>
    trouble === undefined ? [] : `${machine.name} is unreachable: ${trouble}`,
  )
}

/** `signs` tells whether a builder needs keys, or the update server's releases need new signatures. */
function signs({ folder: { settings, chain } }: Session, cluster: readonly Surveyed[]): boolean {
  const builder = answering(cluster).find(({ machine }) => machine.name === builderOf(settings))?.seen
  if (builder !== undefined && (builder.order?.root ?? 0) < chain) return true
  return lackingRootKey(cluster, chain).some(({ machine }) => machine.name === settings.updateServer)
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
  keys: Keys,
): Promise<void> {
  const { folder } = session
  // A colleague's command may have ended while this one waited for the lock.
  const cluster = await survey(
    session,
    answering(before).map(({ machine }) => machine),
  )
  needDescent(session, cluster, options.overrules, options.rekeys)
  // The command would end well, though such a machine had kept a login that the plan revokes.
  refuse(unreachableLines(cluster))
  // The mesh's secret is replaced last, and no machine shows that this is still to come.
  if (options.rotates) await folder.setUnfinished(keys === 'rekey' ? 'rekey' : 'apply --rotate')
  // This comes before the record, which is how a command that is typed again knows who has had the keys.
  if (keys === 'rotate') await replaceKeys(session, cluster, folder.settings)
  if (keys === 'rekey') await makeKeys(session, cluster)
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
  await updateDnsAddresses(session, cluster)
  await record(session, cluster)
  await reconcileRootKey(session, cluster)
  const etcdHost = speakerOf(cluster)
  if (etcdHost !== undefined) {
    const newcomers = answering(cluster).flatMap(({ machine, seen }) =>
      seen.secret === undefined ? machine : [],
    )
    await join(session, cluster, newcomers)
    if (keys !== 'wait') await settleBuilder(session, cluster)
  }
  if (options.rotates) {
    const shell = await session.reach.machine((etcdHost ?? answering(joined)[0]!).machine)
    await shown(session, "Replacing the mesh's secret", () => shell.run(ROTATE))
    await folder.setUnfinished(undefined)
  }
}
