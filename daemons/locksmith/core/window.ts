import { parseDuration } from '#lib/cli/duration.ts'
import { UserError } from '#lib/errors.ts'

/** `RebootWindow` says when machines may restart: daily or weekly, starting at a wall-clock time. */
export interface RebootWindow {
  /** From 0, Sunday; undefined for each day. */
  day: number | undefined
  hour: number
  minute: number
  lengthMs: number
}

export interface WindowLook {
  /** The time left in the window, whose end is inclusive; undefined while it is closed. */
  leftMs: number | undefined
  /** The time until the window next opens. */
  opensInMs: number
  lengthMs: number
}

const DAYS = ['sun', 'mon', 'tue', 'wed', 'thu', 'fri', 'sat']
const DAY_MS = 24 * 60 * 60 * 1000
/** Full names of days are taken too, as cloud-config lets them pass. */
const START = /^\s*(?:(sun|mon|tue|wed|thu|fri|sat)[a-z]*\s+)?0*(\d{1,2}):0*(\d{1,2})\s*$/i

/**
 * Reads a window.
 *
 * @param start such as `04:00` or `Thu 04:00`
 * @param length such as `1h30m`
 * @throws UserError that says what they must be
 */
export function parseWindow(start: string, length: string): RebootWindow {
  const [, name, hour, minute] = START.exec(start) ?? []
  if (hour === undefined || Number(hour) > 23 || Number(minute) > 59)
    throw new UserError(
      `reboot window: invalid start ${JSON.stringify(start)}, expected "HH:MM" or "Thu HH:MM"`,
    )
  const lengthMs = parseDuration(length)
  if (lengthMs === undefined || !(lengthMs > 0))
    throw new UserError(
      `reboot window: invalid length ${JSON.stringify(length)}, expected a duration such as 1h30m`,
    )
  const day = name === undefined ? undefined : DAYS.indexOf(name.toLowerCase())
  if (lengthMs >= (day === undefined ? DAY_MS : 7 * DAY_MS))
    throw new UserError(
      `reboot window: a length of ${length} would never close`,
      `it must be less than ${day === undefined ? 'a day' : 'a week'}`,
    )
  return { day, hour: Number(hour), minute: Number(minute), lengthMs }
}

/**
 * `lookAtWindow` returns the state of a window at one moment, in this process's time zone. It counts calendar days,
 * however many hours they have.
 */
export function lookAtWindow(window: RebootWindow, now: Date): WindowLook {
  const { day, lengthMs } = window
  const period = day === undefined ? 1 : 7
  const nearest = day === undefined ? 0 : day - now.getDay()
  const starts = [nearest - period, nearest, nearest + period].map(days => startOn(window, now, days))
  const last = Math.max(...starts.filter(start => start <= now.getTime()))
  const next = Math.min(...starts.filter(start => start > now.getTime()))
  const leftMs = last + lengthMs - now.getTime()
  return { leftMs: leftMs >= 0 ? leftMs : undefined, opensInMs: next - now.getTime(), lengthMs }
}

function startOn({ hour, minute }: RebootWindow, now: Date, days: number): number {
  return new Date(now.getFullYear(), now.getMonth(), now.getDate() + days, hour, minute).getTime()
}
