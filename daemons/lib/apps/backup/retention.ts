// Which points are forgotten. restic's own rules go by the clock, which a former home or a wrong date would mislead.

import { nameOf, newestFirst, type Stored } from './points.ts'
import type { Keep } from './settings.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
/** All points of this span before the newest one stay. */
const RECENT_MS = 3 * HOUR_MS
const NEWEST_KEPT = 2
/** So many of the points before deploys and restores stay. */
const GUARDS_KEPT = 5
/** 1 January 1970 was a Thursday, and weeks begin on Monday. */
const WEEK_SHIFT_MS = 3 * DAY_MS

const PERIODS: Readonly<Record<keyof Keep, (at: number) => number>> = {
  hours: at => Math.floor(at / HOUR_MS),
  days: at => Math.floor(at / DAY_MS),
  weeks: at => Math.floor((at + WEEK_SHIFT_MS) / (7 * DAY_MS)),
  months: at => new Date(at).getUTCFullYear() * 12 + new Date(at).getUTCMonth(),
}

/** `surplus` returns the points that are not kept. Only periods with a point count, so a pause forgets nothing. */
export function surplus<T extends Stored>(points: readonly T[], keep: Keep, recentMs = RECENT_MS): T[] {
  const whole = points.filter(({ isWhole }) => isWhole).sort(newestFirst)
  const [newest] = whole
  const kept = new Set([
    ...whole.slice(0, NEWEST_KEPT),
    ...whole.filter(({ at }) => Math.abs(newest!.at - at) < recentMs),
    ...whole.filter(({ cause }) => cause === 'deploy' || cause === 'restore').slice(0, GUARDS_KEPT),
  ])
  // The points of a move also have the data that the user has skipped.
  const lasting = whole.filter(({ cause }) => cause !== 'move')
  for (const [name, periodOf] of Object.entries(PERIODS)) {
    const periods = [...Map.groupBy(lasting, ({ at }) => periodOf(at)).values()]
    for (const [first] of periods.slice(0, keep[name as keyof Keep])) kept.add(first!)
  }
  const latestAt = Math.max(...points.map(({ at }) => at))
  // An unfinished point that is newer than all whole ones may be tagged in a moment.
  const isUnderWay = (point: T): boolean =>
    (newest === undefined || newestFirst(point, newest) < 0) && latestAt - point.at < recentMs + 1
  return points.filter(point => (point.isWhole ? !kept.has(point) : !isUnderWay(point)))
}

/** `expendable` returns the next points to forget on a full disk: the quarter-hourly ones, then the older half. */
export function expendable<T extends Stored>(points: readonly T[], keep: Keep): T[] {
  const first = surplus(points, keep, 0)
  if (first.length > 0) return first
  const older = points
    .filter(({ isWhole }) => isWhole)
    .sort(newestFirst)
    .slice(NEWEST_KEPT)
  return older.slice(Math.floor(older.length / 2))
}

/** `missing` returns the whole points that a repository lacks and would keep, newest first. */
export function missing(offered: readonly Stored[], present: readonly Stored[], keep: Keep): Stored[] {
  const whole = present.filter(({ isWhole }) => isWhole)
  const names = new Set(whole.map(nameOf))
  const fresh = offered.filter(point => !names.has(nameOf(point)))
  const unwanted = new Set(surplus([...fresh, ...whole], keep))
  return fresh.filter(point => !unwanted.has(point))
}
