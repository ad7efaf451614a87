// `recover --before`: docs/protocols/apps-backup.md, "After a break-in".

import { hash } from 'node:crypto'
import {
  exactTime,
  isSamePlace,
  leftBehind,
  policyLines,
  requireNewPlace,
  revisionLines,
  unitLines,
} from '#lib/apps/backup/break-in.ts'
import { checkKit, checkNewOffsite, type Kit, shownUrl } from '#lib/apps/backup/offsite.ts'
import { nameOf } from '#lib/apps/backup/points.ts'
import { writableOffsite } from '#lib/apps/backup/records.ts'
import type { RecoverBeforeBody, RecoveryBody } from '#lib/apps/backup/shapes.ts'
import type { AppState } from '#lib/apps/rollout/view.ts'
import { UserError } from '#lib/errors.ts'
import { allApps } from '../../api/host/apps.ts'
import { Refusal } from '../../api/refusal.ts'
import type { Progress } from './context.ts'
import { keyLines, writeKeys } from './keys.ts'
import { tryOffsite } from './offsite.ts'
import { olderMachines } from './planner.ts'
import { type Entry, planApps, todoOf } from './recover-plan.ts'
import { openSource, type RecoverCall, type RecoveryState, type Source } from './recover-source.ts'
import { beginApp, checkHomes, hasFailed, isRolling, portablePolicies, submitUnits } from './recover-steps.ts'
import type { Engine } from './site-routes.ts'
import { reasonOf } from './work.ts'

const SECRETS =
  "the apps start with the secrets and the users' passwords that the intruder could read: change them all"
const SAME_PLACE =
  '--from is the place that the intruder could write to, so a backup may be forged with any time'

/**
 * `recoverBefore` reads the old backups, and never writes to them. The cluster keeps its own password, and stores
 * nothing of the old kit. The same call goes on where an earlier one has ended. @throws UserError
 */
export async function recoverBefore(
  engine: Engine,
  request: RecoverBeforeBody,
  progress: Progress,
): Promise<RecoveryBody> {
  const { context, places } = engine
  const { before, isPlan, homes = {} } = request
  if (!Number.isSafeInteger(before) || before < 0 || before > Date.now())
    throw new Refusal(400, "--before must be a time in the past, by this machine's clock")
  const [kit, from, to] = [checkKit(request.kit), checkNewOffsite(request.from), checkNewOffsite(request.to)]
  requireNewPlace(kit, from, to)
  const call: RecoverCall = { context, places, request: { kit, homes, isPlan, isTrial: false }, progress }
  const [apps, sites] = [await allApps(context.store), await places.sites()]
  const resumed = await requireNewCluster(call, kit, apps)
  const [older] = olderMachines(sites)
  if (older !== undefined) throw new UserError(older)
  await tryOffsite(engine, to, progress)
  const source = await openSource(call, { ...kit, offsite: from }, undefined, before)
  const { manifest, point } = source
  await checkHomes(call, manifest)
  const due = manifest.apps.filter(({ name }) => {
    const app = apps.find(one => one.name === name)
    return app === undefined ? (resumed?.left.includes(name) ?? true) : hasFailed(app.head)
  })
  const doubts = kit.offsite && isSamePlace(from, kit.offsite) ? [SAME_PLACE] : []
  const body: RecoveryBody = {
    lines: [],
    notes: [...doubts, ...source.notes],
    apps: [],
    failures: [],
    todo: [],
  }
  const entries = await planApps(call, source, due, apps, sites, body)
  body.lines = [
    ...(await clusterLines(call, source, resumed)),
    ...entries.flatMap(({ line, wanted, data = [] }) => [line, ...revisionLines(wanted, data)]),
    `New backups get a new password, and go to ${shownUrl(to.url)}. Older backups stay at ${shownUrl(from.url)}.`,
  ]
  const secrets = [SECRETS, ...leftBehind(manifest)]
  body.notes.push(...secrets)
  body.todo = [...secrets, ...todoOf(entries, { ...manifest, keys: {} }, [])]
  body.digest = hash('sha256', [point.id, ...entries.map(({ stored }) => stored?.id)].join())
  if (isPlan) return body
  // An intruder with a login to the source must not slip a backup in between the plan and the yes.
  if (request.digest !== body.digest)
    throw new UserError('the backups have changed since the plan', 'run the command again, and read its plan')
  if (writableOffsite(context.records)?.url !== to.url)
    throw new UserError('the off-site place has changed since the plan', 'run the command again')
  const left = due.flatMap(({ name, isUndeployed }) => (isUndeployed ? [] : name))
  await writeCluster(call, source, resumed ?? { point: point.number, left, hasKeys: false, before })
  for (const entry of entries)
    try {
      await copyPoint(engine, source, entry, progress)
      await beginApp(call, entry, source)
      body.apps.push(entry.name)
    } catch (error) {
      body.failures.push(`${entry.name}: ${reasonOf(error, context)}`)
    }
  return { ...body, apps: [...new Set([...body.apps, ...apps.filter(isRolling).map(({ name }) => name)])] }
}

/** `requireNewCluster` returns the state of an earlier call. A drill has run what the intruder may have planted. */
async function requireNewCluster(
  { context: { records, store } }: RecoverCall,
  kit: Kit,
  apps: readonly AppState[],
): Promise<RecoveryState | undefined> {
  const { password, recovery } = await records.settings()
  const way = 'create a new one on reinstalled machines'
  if (password === kit.password || (recovery !== undefined && recovery.before === undefined))
    throw new UserError(
      'this cluster has the password of the old backups, or has been recovered from some',
      way,
    )
  // The backups of an undeployed app might have the name of one that is recovered, and be taken for it.
  const names = new Set([...apps.map(({ name }) => name), ...store.unreadable().keys(), ...records.apps()])
  if (recovery === undefined && names.size > 0)
    throw new UserError(
      `recover needs a cluster without apps, and this one has ${[...names].join(', ')}`,
      way,
    )
  return recovery
}

async function clusterLines(
  { context }: RecoverCall,
  { repository, point, manifest }: Source,
  resumed: RecoveryState | undefined,
): Promise<string[]> {
  const earlier = resumed && [
    `An earlier call has recovered what was there before ${exactTime(resumed.before!)}, and that stays. If the break-in was earlier, start again on reinstalled machines.`,
  ]
  if (resumed?.hasKeys) return earlier!
  return [
    ...(earlier ?? []),
    `The cluster's units, keys and settings are those of ${exactTime(point.at)}.`,
    ...unitLines(manifest.units),
    ...(await keyLines(context, repository, point.id)),
    ...policyLines(manifest.policies),
  ]
}

async function writeCluster(
  { context, progress }: RecoverCall,
  { repository, point, manifest }: Source,
  recovery: RecoveryState,
): Promise<void> {
  if (recovery.hasKeys) return
  const { records } = context
  await records.change(settings => ({ ...settings, ...portablePolicies(manifest), recovery }))
  progress('writing the keys')
  // The manifest's own keys are all secrets: logins, the URLs of alerts, and the keys of certificates.
  await writeKeys(
    context,
    repository,
    point.id,
    { ...manifest, keys: {} },
    { isTrial: false, hasKeys: false },
  )
  await submitUnits(context, manifest.units)
  await records.change(settings => ({ ...settings, recovery: { ...settings.recovery!, hasKeys: true } }))
}

/** `copyPoint` puts the one backup of the plan into the new place, from which the app is then restored as usual. */
async function copyPoint(
  { context, places, keeper }: Engine,
  { kit }: Source,
  { name, stored }: Entry,
  progress: Progress,
): Promise<void> {
  if (stored === undefined) return
  const offsite = writableOffsite(context.records)
  if (offsite === undefined) throw new UserError('there is no off-site place to write to')
  const [old, fresh] = [
    await places.offsite(kit.offsite, name, kit.password),
    await places.offsite(offsite, name),
  ]
  progress(`copying backup ${stored.number} of ${name} to ${fresh.access.place}`)
  await keeper.initOffsite(name, fresh, old)
  await fresh.copyFrom(old, [stored])
  // A restore asks for a backup by its name, which a forger chooses.
  if ((await fresh.wholePoints())?.some(one => nameOf(one) === nameOf(stored) && one.tree !== stored.tree))
    throw new UserError(`${fresh.access.place} has another backup ${stored.number}`, 'choose an empty place')
}
