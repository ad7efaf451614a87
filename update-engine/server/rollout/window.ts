import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import type { UpdateWindow } from '../api.ts'

const DAYS = ['Sun', 'Mon', 'Tue', 'Wed', 'Thu', 'Fri', 'Sat']
const FULL_DAYS = ['sunday', 'monday', 'tuesday', 'wednesday', 'thursday', 'friday', 'saturday']
const SHOWN_MAX = 32
const DAY_MINUTES = 24 * 60
/** Formatters are cached, because creating one is far slower than using it and every check needs one. */
const clocks = new Map<string, Intl.DateTimeFormat>()
const CLOCKS_MAX = 64

/** `isOpen` tells whether updates may be offered at a moment, by the local time in the window's time zone. */
export function isOpen(window: UpdateWindow, now: number): boolean {
  const parts = new Map(
    clockOf(window.timeZone)
      .formatToParts(now)
      .map(({ type, value }) => [type, value]),
  )
  const day = DAYS.indexOf(parts.get('weekday')!)
  const minute = Number(parts.get('hour')) * 60 + Number(parts.get('minute'))
  const [from, to] = [minutesOf(window.from), minutesOf(window.to)]
  if (from < to) return window.days.includes(day) && minute >= from && minute < to
  // Over midnight: the early hours belong to the day before.
  if (minute >= from) return window.days.includes(day)
  return minute < to && window.days.includes((day + 6) % 7)
}

/** The window in words. */
export function describeWindow({ days, from, to, timeZone }: UpdateWindow): string {
  const names = days.length === 7 ? 'each day' : describeDays(days)
  return `${names} from ${from} to ${to} (${timeZone})`
}

/** Days as `readDays` takes them, from Monday on: `Mon-Fri`, `Sat, Sun`. */
export function describeDays(days: readonly number[]): string {
  const runs: number[][] = [[]]
  for (const day of [1, 2, 3, 4, 5, 6, 0]) {
    if (days.includes(day)) runs.at(-1)!.push(day)
    else runs.push([])
  }
  const names = runs.map(run => run.map(day => DAYS[day]!))
  return names.flatMap(run => (run.length > 2 ? `${run[0]}-${run.at(-1)}` : run)).join(', ')
}

/** Reads days such as `Mon-Fri`, `Sat,Sun` or `Fri-Mon` as numbers from 0, Sunday. @throws UserError */
export function readDays(text: string, where: string): number[] {
  const days = new Set<number>()
  for (const part of text.split(',')) {
    const ends = part.split(/[-–]/).map(end => {
      const name = end.trim().toLowerCase()
      return name.length < 3 ? -1 : FULL_DAYS.findIndex(day => day.startsWith(name))
    })
    if (ends.length > 2 || ends.includes(-1))
      throw new UserError(
        `${where}: invalid day "${printable(part.trim().slice(0, SHOWN_MAX))}"; write days as Mon-Fri or Sat,Sun`,
      )
    const [first, last] = [ends[0]!, ends.at(-1)!]
    for (let step = 0; step <= (last - first + 7) % 7; step++) days.add((first + step) % 7)
  }
  return [...days].sort()
}

/** `isTimeZone` tells whether there is such a time zone. */
export function isTimeZone(name: string): boolean {
  try {
    new Intl.DateTimeFormat('en', { timeZone: name })
    return true
  } catch {
    return false
  }
}

function minutesOf(time: string): number {
  const [hour, minute] = time.split(':').map(Number)
  return (hour! * 60 + minute!) % DAY_MINUTES
}

function clockOf(timeZone: string): Intl.DateTimeFormat {
  const known = clocks.get(timeZone)
  if (known !== undefined) return known
  if (clocks.size >= CLOCKS_MAX) clocks.clear()
  const clock = new Intl.DateTimeFormat('en-GB', {
    timeZone,
    weekday: 'short',
    hour: '2-digit',
    minute: '2-digit',
    hourCycle: 'h23',
  })
  clocks.set(timeZone, clock)
  return clock
}
