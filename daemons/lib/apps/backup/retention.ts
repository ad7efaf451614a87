// Which backups are forgotten. restic's own rules go by the clock, which a former home or a wrong date would mislead.

import { distinct, nameOf, newestFirst, type Stored } from './points.ts'
import type { Keep } from './settings.ts'
import type { Point } from './shapes.ts'

export const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
/** All backups of this span before the newest one stay. */
const RECENT_MS = 3 * HOUR_MS
const NEWEST_KEPT = 2
/** So many of the backups before deploys and restores stay, and as many of those that the user has asked for. */
const UNTIMED_KEPT = 5
/** 1 January 1970 was a Thursday, and weeks begin on Monday. */
export const WEEK_SHIFT_MS = 3 * DAY_MS

const PERIODS: Readonly<Record<keyof Keep, (at: number) => number>> = {
  hours: at => Math.floor(at / HOUR_MS),
  days: at => Math.floor(at / DAY_MS),
  weeks: at => Math.floor((at + WEEK_SHIFT_MS) / (7 * DAY_MS)),
  months: at => new Date(at).getUTCFullYear() * 12 + new Date(at).getUTCMonth(),
}

export interface Retention {
  keep: Keep
  /** By the clock of the machine that forgets. The default is the time of the newest backup. */
  now?: number | undefined
  /** The names or numbers of backups that stay in any case, because a message tells the user to restore them. */
  pinned?: readonly (string | undefined)[]
  recentMs?: number
}

/** `surplus` returns the backups that are not kept. Only periods with a backup count, so a pause forgets nothing. */
export function surplus<T extends Stored>(points: readonly T[], keep: Keep, recentMs = RECENT_MS): T[] {
  return surplusOf(points, { keep, recentMs })
}

/** `surplusOf` is `surplus` with all that a backup machine knows. */
export function surplusOf<T extends Stored>(points: readonly T[], retention: Retention): T[] {
  const { recentMs = RECENT_MS } = retention
  const whole = distinct(points.filter(({ isWhole }) => isWhole).sort(newestFirst))
  // A damaged backup stays as long as a sound one would, and takes the place of none.
  const sound = whole.filter(({ isDamaged }) => !isDamaged)
  const named = whole.filter(point => isPinned(point, retention))
  const kept = new Set([...named, ...keptOf(whole, retention), ...keptOf(sound, retention)].map(nameOf))
  const [newest, latestAt] = [whole[0], Math.max(...points.map(({ at }) => at))]
  // An unfinished backup that is newer than all whole ones may be tagged in a moment.
  const isUnderWay = (point: T): boolean =>
    (newest === undefined || newestFirst(point, newest) < 0) && latestAt - point.at < recentMs + 1
  return points.filter(point => (point.isWhole ? !kept.has(nameOf(point)) : !isUnderWay(point)))
}

/** `isPinned` tells whether a message names this backup. */
export function isPinned(point: Point, { pinned = [] }: Pick<Retention, 'pinned'>): boolean {
  return pinned.includes(nameOf(point)) || pinned.includes(`${point.number}`)
}

/** `expendable` returns the quarter-hourly backups. appd does not ask: it forgets no backup to make room. */
export function expendable<T extends Stored>(points: readonly T[], keep: Keep): T[] {
  return surplus(points, keep, 0)
}

/** `missing` returns the whole backups that a repository lacks and would keep, newest first. */
export function missing(
  offered: readonly Stored[],
  present: readonly Stored[],
  keep: Keep,
  more: Omit<Retention, 'keep'> = {},
): Stored[] {
  const whole = present.filter(({ isWhole }) => isWhole)
  const names = new Set(whole.map(nameOf))
  const fresh = distinct(offered.filter(point => !names.has(nameOf(point))))
  const unwanted = new Set(surplusOf([...fresh, ...whole], { ...more, keep }))
  return fresh.filter(point => !unwanted.has(point))
}

/** `keptOf` takes whole backups, newest first. */
function keptOf(whole: readonly Stored[], retention: Retention): Stored[] {
  const newestAt = whole[0]?.at ?? 0
  const { keep, now = newestAt, recentMs = RECENT_MS } = retention
  const kept = [
    ...whole.slice(0, NEWEST_KEPT),
    ...whole.filter(({ at }) => Math.abs(newestAt - at) < recentMs || Math.abs(now - at) < recentMs),
    ...whole.filter(({ cause }) => cause === 'deploy' || cause === 'restore').slice(0, UNTIMED_KEPT),
    ...whole.filter(({ cause }) => cause === 'user').slice(0, UNTIMED_KEPT),
  ]
  // The backups of a move also have the data that the user has skipped.
  const lasting = whole.filter(({ cause }) => cause !== 'move')
  for (const [name, periodOf] of Object.entries(PERIODS)) {
    const count = keep[name as keyof Keep]
    const periods = [...Map.groupBy(lasting, ({ at }) => periodOf(at)).values()]
    kept.push(...periods.slice(0, count).map(([first]) => first!))
    // By that count alone, a backup with a wrong date would push a true one out, and so would the backups of another
    // generation, which have other data. So within the periods of the calendar, the last backup of each stretch stays.
    const endsStretch = (point: Stored, newer: Stored | undefined): boolean =>
      newer?.generation !== point.generation || periodOf(newer.at) !== periodOf(point.at)
    const isWithin = (age: number): boolean => age >= 0 && age < count
    kept.push(
      ...lasting.filter(
        (point, at) => endsStretch(point, lasting[at - 1]) && isWithin(periodOf(now) - periodOf(point.at)),
      ),
    )
  }
  return kept
}
