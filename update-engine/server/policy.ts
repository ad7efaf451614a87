import { UserError } from '#lib/errors.ts'
import { Fields } from '../release/fields.ts'
import type { Policy, Stage, UpdateWindow } from './api.ts'
import { isTimeZone, readDays } from './rollout/window.ts'

const STAGES_MAX = 20
const MINUTES_MAX = 90 * 24 * 60
const MACHINES_MAX = 1_000_000
/** Machines check every 45 minutes, give or take 5. A lower limit would mark them as silent between two checks. */
const SILENT_MINUTES_MIN = 55
const TIME = /^([01]\d|2[0-3]):[0-5]\d$/

export const POLICY_KEYS: readonly string[] = [
  'stages',
  'limit',
  'silentMinutes',
  'window',
  'periodLimit',
  'concurrentMax',
]

/** Parses a group's policy. @throws UserError that names the field */
export function readPolicy(value: unknown, where = 'the policy'): Policy {
  const fields = new Fields(value, where).only(POLICY_KEYS)
  const stages = readStages(fields)
  const limit = fields.object('limit').only(['failures', 'ratio'])
  return {
    stages,
    limit: { failures: limit.integer('failures', 1, MACHINES_MAX), ratio: limit.number('ratio', 0, 1) },
    silentMinutes: fields.integer('silentMinutes', SILENT_MINUTES_MIN, MINUTES_MAX),
    ...(fields.has('window') ? { window: readWindow((value as Policy).window, `${where}: window`) } : {}),
    ...(fields.has('periodLimit') ? { periodLimit: readPeriod(fields.object('periodLimit')) } : {}),
    ...(fields.has('concurrentMax')
      ? { concurrentMax: fields.integer('concurrentMax', 1, MACHINES_MAX) }
      : {}),
  }
}

/** Parses the `stages` of a policy or a roll-out. @throws UserError */
export function readStages(fields: Fields): Stage[] {
  const stages = fields.list('stages', STAGES_MAX, (item, where): Stage => {
    const stage = new Fields(item, where).only(['permyriad', 'soakMinutes'])
    return {
      permyriad: stage.integer('permyriad', 1, 10_000),
      soakMinutes: stage.integer('soakMinutes', 0, MINUTES_MAX),
    }
  })
  const isRising = stages.every(({ permyriad }, at) => at === 0 || permyriad > stages[at - 1]!.permyriad)
  if (!isRising || stages.at(-1)?.permyriad !== 10_000)
    throw fields.error('stages must grow, and the last one must have a permyriad of 10000')
  return stages
}

function readPeriod(fields: Fields): { machines: number; minutes: number } {
  fields.only(['machines', 'minutes'])
  return {
    machines: fields.integer('machines', 1, MACHINES_MAX),
    minutes: fields.integer('minutes', 1, MINUTES_MAX),
  }
}

function readDay(day: unknown, where: string): number[] {
  if (typeof day === 'string') return readDays(day, where)
  if (Number.isInteger(day) && Number(day) >= 0 && Number(day) <= 6) return [Number(day)]
  throw new UserError(`${where} must be a day from 0, Sunday, to 6, or a name such as "Mon"`)
}

function readWindow(value: unknown, where: string): UpdateWindow {
  const fields = new Fields(value, where).only(['days', 'from', 'to', 'timeZone'])
  const timeZone = fields.text('timeZone', /^[\w/+-]{1,64}$/, 'a time zone such as Europe/Berlin')
  if (!isTimeZone(timeZone)) throw fields.error(`unknown time zone ${timeZone}`)
  const given = (value as { days?: unknown }).days
  const days =
    typeof given === 'string' ? readDays(given, `${where}: days`) : fields.list('days', 7, readDay).flat()
  if (days.length === 0) throw fields.error('days must not be empty')
  const [from, to] = [
    fields.text('from', TIME, 'a time such as 09:00'),
    fields.text('to', TIME, 'a time such as 17:00'),
  ]
  if (from === to) throw fields.error('from and to must differ')
  return { days: [...new Set(days)].sort(), from, to, timeZone }
}
