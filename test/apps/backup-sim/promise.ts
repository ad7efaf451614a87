// The promise of docs/backups.md with the default --keep, by the true time. It shares no code with retention.ts.

import type { Files } from './restic.ts'
import { DAY, HOUR } from './time.ts'

export interface Made {
  key: string
  files: Files
  cause: string
  at: number
  /** By so much its machine's clock was wrong. Then it stands for no period. */
  skewMs: number
}

const MONDAY = Date.UTC(2026, 0, 5)
const PERIODS: [string, number, (at: number) => number][] = [
  ['hour', 24, at => Math.floor(at / HOUR)],
  ['day', 7, at => Math.floor(at / DAY)],
  ['week', 4, at => Math.floor((at - MONDAY) / (7 * DAY))],
  ['month', 6, at => new Date(at).getUTCFullYear() * 12 + new Date(at).getUTCMonth()],
]

/** `promised` returns the backups that must stay, each with its reason. It takes them oldest first. */
export function promised(made: readonly Made[], now: number): (Made & { why: string })[] {
  const as = (why: string, points: Made[]) => points.map(point => ({ ...point, why }))
  const lasting = made.filter(({ cause }) => cause !== 'move')
  const misdated = lasting.filter(({ skewMs }) => skewMs !== 0)
  return [
    ...as('one of the newest two', made.slice(-2)),
    ...as(
      'of the last three hours',
      made.filter(({ at, skewMs }) => skewMs === 0 && now - at < 3 * HOUR),
    ),
    ...as('made by hand', made.filter(({ cause }) => cause === 'user').slice(-5)),
    ...as('before a restore', made.filter(({ cause }) => cause === 'restore').slice(-5)),
    ...PERIODS.flatMap(([name, count, periodOf]) => {
      const last = new Map(lasting.map(point => [periodOf(point.at), point]))
      // Nothing can tell the last backup of a period from one that follows it with a date in that period.
      const isSucceeded = ({ at }: Made): boolean =>
        misdated.some(
          one => one.at > at && one.at < at + 2 * DAY && periodOf(one.at + one.skewMs) === periodOf(at),
        )
      const within = [...last].filter(
        ([period, point]) => point.skewMs === 0 && periodOf(now) - period < count && !isSucceeded(point),
      )
      return as(
        `the last of its ${name}`,
        within.map(([, point]) => point),
      )
    }),
  ]
}
