import type { UpdateWindow } from '../api.ts'

const DAYS = ['Sun', 'Mon', 'Tue', 'Wed', 'Thu', 'Fri', 'Sat']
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
  const names = days.length === 7 ? 'each day' : days.map(day => DAYS[day]).join(', ')
  return `${names} from ${from} to ${to} (${timeZone})`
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
