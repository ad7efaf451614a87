// The backups that `recover` finds at the off-site place.

import { isDeepStrictEqual } from 'node:util'
import { exactTime } from '#lib/apps/backup/break-in.ts'
import { isStale } from '#lib/apps/backup/drill.ts'
import type { ClusterManifest } from '#lib/apps/backup/manifest.ts'
import type { Kit, Offsite } from '#lib/apps/backup/offsite.ts'
import { renumbered } from '#lib/apps/backup/plan.ts'
import { distinct, nameOf, type Stored, timeText } from '#lib/apps/backup/points.ts'
import type { Settings } from '#lib/apps/backup/settings.ts'
import type { RecoverBody } from '#lib/apps/backup/shapes.ts'
import type { AppState } from '#lib/apps/rollout/view.ts'
import { UserError } from '#lib/errors.ts'
import type { Repository } from '../restic/host/repository.ts'
import { hasStatus, ResticError } from '../restic/output.ts'
import type { Context, Progress } from './context.ts'
import { readKeysBack } from './keys.ts'
import { CLUSTER, type Places } from './places.ts'
import { reasonOf } from './work.ts'

/** The default retention keeps fewer backups of the cluster's keys, so each is tried. */
const OLDER_TRIED_MAX = 100
/** The words of restic's server, S3 and ssh. */
const REFUSED_LOGIN = /\(40[13]\)|access denied|access key|signature|permission denied/i

/** `RecoverCall` is one request of `recover`. */
export interface RecoverCall {
  context: Context
  places: Places
  request: RecoverBody
  progress: Progress
}

export type RecoveryState = NonNullable<Settings['recovery']>
type ReadBackup = NonNullable<RecoveryState['read']>[string]

export interface Source {
  kit: Kit & { offsite: Offsite }
  repository: Repository
  point: Stored
  /** The highest generation at the place. */
  generation: number
  manifest: ClusterManifest
  /** A line for each newer backup that cannot be read. */
  notes: string[]
  /** Backups that are dated at or after this time do not count. */
  before?: number | undefined
}

/** `openSource` reads the backup of this number, or the newest. It passes over damaged ones. @throws UserError */
export async function openSource(
  { context, places, progress }: RecoverCall,
  kit: Kit,
  number: number | undefined,
  before?: number,
): Promise<Source> {
  if (kit.offsite === undefined)
    throw new UserError(
      'the kit names no off-site place',
      'use the one that fleetctl backups --to URL --kit FILE has written',
    )
  const repository = await places.offsite(kit.offsite, CLUSTER, kit.password)
  progress(`reading ${repository.access.place}`)
  const notes: string[] = []
  const all = await repository.points().catch(error => {
    // With `--before` the login comes from the user's environment.
    if (before !== undefined || !(error instanceof ResticError) || !REFUSED_LOGIN.test(error.message))
      throw error
    throw new UserError(
      error.message,
      'if the login has changed, write the new one into the kit, under "offsite"',
    )
  })
  const whole = all.filter(({ isWhole }) => isWhole)
  const points = pointsBefore(whole, before, 'the cluster', notes)
  const first = Math.max(
    0,
    points.findIndex(one => one.number === number),
  )
  for (const point of distinct(points.slice(first)).slice(0, OLDER_TRIED_MAX))
    try {
      const manifest = await repository.manifest<ClusterManifest>(point.id)
      await readKeysBack(repository, point.id)
      return {
        kit: kit as Source['kit'],
        repository,
        point,
        generation: points[0]!.generation,
        manifest,
        notes,
        before,
      }
    } catch (error) {
      if (!hasStatus(error, 1)) throw error
      notes.push(
        `the cluster's backup of ${timeText(point.at, Date.now())} is damaged: ${reasonOf(error, context)}`,
      )
    }
  throw new UserError(
    [
      `${repository.access.place} has no whole backup of a cluster${beforeText(before)}`,
      ...notes.slice(0, 1),
    ].join('; '),
  )
}

/** `pointsBefore` adds a note if there are later ones, since the place then also has what an intruder dated earlier. */
export function pointsBefore(
  points: Stored[],
  before: number | undefined,
  name: string,
  notes: string[],
): Stored[] {
  if (before === undefined) return points
  const earlier = points.filter(({ at }) => at < before)
  if (earlier.length < points.length)
    notes.push(
      `${name} has later backups, so --from is not a copy as of that time, and an earlier backup may be forged`,
    )
  return earlier
}

/** `beforeText` ends a sentence about a backup that is lacking. */
export function beforeText(before: number | undefined): string {
  return before === undefined ? '' : ` from before ${exactTime(before)}`
}

/**
 * `staleApps` returns the apps of a trial of which the real cluster has left newer data, or another revision. Each app
 * with data has the restore that it awaits.
 */
export async function staleApps(
  { places, request }: RecoverCall,
  { kit, manifest }: Source,
  trial: RecoveryState,
  apps: readonly AppState[],
): Promise<Map<string, ReadBackup | undefined>> {
  const stale = new Map<string, ReadBackup | undefined>()
  for (const { name, revision, isUndeployed } of manifest.apps) {
    const app = apps.find(one => one.name === name)
    if (app === undefined || isUndeployed) continue
    if (revision !== undefined) {
      const running = app.revisions.get(app.head.target)
      if (running === undefined || !isDeepStrictEqual(renumbered(running, 0), renumbered(revision, 0)))
        stale.set(name, undefined)
      continue
    }
    // A place that cannot be read fails the command: silence is no proof that it has nothing newer.
    const [newest] = (await (await places.offsite(kit.offsite, name, kit.password)).wholePoints()) ?? []
    if (newest !== undefined && isStale(trial, name, app.head, request.isSequel ? undefined : newest))
      stale.set(
        name,
        (app.head.transfer && trial.read?.[name]) || {
          point: nameOf(newest),
          generation: (app.head.generation ?? 0) + 1,
        },
      )
  }
  return stale
}
