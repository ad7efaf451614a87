// The times of a schedule: docs/jobs.md, "Schedules".

import { Cron } from 'croner'
import type { Schedule } from '../revision.ts'

type When = Pick<Schedule, 'cron' | 'zone'>

/** The 29th of February may be eight years away, and a zone changes its clocks a few times a year. */
const CLOCK_CHANGES_MAX = 64
/** Times are counted up to this number, so that a year without a leader does not stall the daemon. */
export const COUNTED_MAX = 1_000

/**
 * `timesAfter` yields the times of a schedule, in milliseconds since 1970. It ends at once for a date that never comes.
 *
 * croner finds the next time on the wall clock, and the changes of that clock are handled here. Its own time zones drop
 * the whole day of `15,45 2 * * *` when 02:00 is skipped.
 *
 * @throws Error for an expression or zone that `readSchedule` refuses
 */
export function* timesAfter({ cron, zone }: When, after: number): Generator<number> {
  const calendar = new Cron(cron, { utcOffset: 0 })
  const isHourly = cron.split(' ')[1] === '*'
  for (let from = Math.floor(after), changes = 0; changes < CLOCK_CHANGES_MAX;) {
    const { offsetMs, repeatsUntil, change } = clockAt(zone, from + 1)
    // An hour that comes twice has its times once. A job of every hour goes on through it.
    if (!isHourly) from = Math.max(from, repeatsUntil - 1)
    const wall = calendar.nextRun(new Date(from + offsetMs))
    if (wall === null) return
    const time = wall.getTime() - offsetMs
    if (change !== undefined && time >= change.at + Math.max(0, change.byMs)) {
      from = change.at - 1
      changes++
      continue
    }
    // The times of a skipped hour become one, at its end.
    from = Math.min(time, change?.at ?? time)
    changes = 0
    yield from
  }
}

/** `timeAfter` returns the next time of a schedule. */
export function timeAfter(schedule: When, after: number): number | undefined {
  return timesAfter(schedule, after).next().value ?? undefined
}

/** `timesBetween` returns `first` and the times up to `last`. Of more than `COUNTED_MAX` it leaves some out, but not the last two. */
export function timesBetween(schedule: When, first: number, last: number): number[] {
  const from = (after: number, max: number): number[] => {
    const times: number[] = []
    for (const time of timesAfter(schedule, after)) if (time > last || times.push(time) === max) break
    return times
  }
  if (first > last) return []
  const times = [first, ...from(first, COUNTED_MAX)]
  if (times.length <= COUNTED_MAX) return times
  for (let spanMs = 120_000; ; spanMs *= 2) {
    const newest = from(Math.max(last - spanMs, times.at(-1)!), Number.POSITIVE_INFINITY)
    if (newest.length >= 2 || last - spanMs <= times.at(-1)!) return [...times, ...newest.slice(-2)]
  }
}

/** `isZone` tells whether a name is in the IANA database. Temporal would also take an offset or a date. */
export function isZone(name: string): boolean {
  try {
    clockAt(name, 0)
    return /^[A-Za-z][\w+/-]*$/.test(name)
  } catch {
    return false
  }
}

interface WallClock {
  offsetMs: number
  /** Until then the clock shows times that it has shown before. */
  repeatsUntil: number
  change?: { at: number; byMs: number }
}

function clockAt(zone: string, at: number): WallClock {
  // The tables of the zones take memory, which most schedules need not cost.
  if (zone === 'UTC') return { offsetMs: 0, repeatsUntil: 0 }
  const zoned = (ms: number) => Temporal.Instant.fromEpochMilliseconds(ms).toZonedDateTimeISO(zone)
  const offsetAt = (ms: number): number => zoned(ms).offsetNanoseconds / 1e6
  const offsetMs = offsetAt(at)
  const last = zoned(at + 1).getTimeZoneTransition('previous')?.epochMilliseconds
  const next = zoned(at).getTimeZoneTransition('next')?.epochMilliseconds
  return {
    offsetMs,
    repeatsUntil: last === undefined ? 0 : last + offsetAt(last - 1) - offsetMs,
    ...(next !== undefined && { change: { at: next, byMs: offsetAt(next) - offsetMs } }),
  }
}
