// Which backups go off-site under `--offsite-every`: docs/protocols/apps-backup.md, "The off-site interval".
// It needs no memory of its own, so a new backup machine decides as the former one did.

import { newestFirst } from './points.ts'
import type { HomeRecord } from './records.ts'
import { HOUR_MS, isPinned, type Retention, WEEK_SHIFT_MS } from './retention.ts'
import type { Policy } from './settings.ts'
import type { Point } from './shapes.ts'

export interface IntervalScene extends Pick<Retention, 'pinned'> {
  /** 0 if each backup is sent. */
  everyMs: number
  /** By the clock of the backup machine. */
  now: number
  /** The start of the backup that the home is making. */
  begunAt?: number | undefined
}

/** `offsiteEveryOf` returns the interval that is in force. It is 0 for a home that has no other place for its backups. */
export function offsiteEveryOf(policy: Policy, record: HomeRecord | undefined, minuteMs: number): number {
  return record?.isDirect ? 0 : ((policy.offsiteEveryMs ?? 0) / 60_000) * minuteMs
}

/** `isIntervalOver` tells whether no later backup can fall into the interval of this one. */
export function isIntervalOver({ at }: Point, { everyMs, now, begunAt }: IntervalScene): boolean {
  if (everyMs === 0) return true
  const [own, present] = [intervalOf(at, everyMs), intervalOf(now, everyMs)]
  // A home that has died leaves `begunAt` behind, so its backup is awaited for one interval only.
  const isAwaited = begunAt !== undefined && intervalOf(begunAt, everyMs) === own && present === own + 1
  return present !== own && !isAwaited
}

/**
 * `dueOffsite` leaves out the timed backups that the interval passes over. It takes the last backup of each interval,
 * because retention keeps the last of each period: so both places keep the same backups, and can heal each other.
 *
 * @param offered the backups of the backup machine, newest first
 * @param present those that are off-site
 */
export function dueOffsite<T extends Point>(
  offered: readonly T[],
  present: readonly Point[],
  scene: IntervalScene,
): T[] {
  const { everyMs } = scene
  if (everyMs === 0) return [...offered]
  const all = [...offered, ...present]
  const due: T[] = []
  const isDue = (point: T): boolean => {
    // Somebody has asked for it, or a message tells the user to restore it.
    if (point.cause !== 'timer' || isPinned(point, scene)) return true
    const interval = intervalOf(point.at, everyMs)
    const isKin = ({ generation }: Point): boolean => generation === point.generation
    const isNewer = (other: Point): boolean => newestFirst(other, point) < 0
    const isNear = (other: Point): boolean => isKin(other) && Math.abs(other.at - point.at) < everyMs
    if (all.some(other => isKin(other) && isNewer(other) && intervalOf(other.at, everyMs) === interval))
      return false
    // The place is new, or the data has been restored or moved.
    if (!present.some(isKin)) return true
    // The newest backup waits only if another stands in for it. None does after a pause, or a jump of the home's clock.
    if (!all.some(isNewer)) return isIntervalOver(point, scene) || ![...present, ...due].some(isNear)
    if (!present.some(isNewer) || !present.some(isNear)) return true
    // A backup that ends an hour, a day or a month in the middle of an interval outlives the true last one, which was sent.
    const endAt = (interval + 1) * everyMs - WEEK_SHIFT_MS
    return Math.floor(point.at / HOUR_MS) === Math.floor((endAt - 1) / HOUR_MS)
  }
  for (const point of offered.toReversed()) if (isDue(point)) due.unshift(point)
  return due
}

/** Intervals count from a Monday at midnight UTC, so that 6h ends with each day, and 168h with each week. */
function intervalOf(at: number, everyMs: number): number {
  return Math.floor((at + WEEK_SHIFT_MS) / everyMs)
}
