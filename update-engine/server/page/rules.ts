import type { Policy, Stage } from '../api.ts'
import { describeDays } from '../rollout/window.ts'

/** The texts in the form of a group's rules, by the names of its fields. */
export interface RuleTexts {
  /** The share of the machines in percent, and the minutes to wait after it. */
  stages: { share: string; minutes: string }[]
  failures: string
  ratio: string
  silentMinutes: string
  concurrentMax: string
  periodMachines: string
  periodMinutes: string
  days: string
  from: string
  to: string
  timeZone: string
}

/** Fills the form. A rule that is not set has an empty first field. @param timeZone proposed for a new window */
export function textsOf(policy: Policy, timeZone: string): RuleTexts {
  const { stages, limit, window, periodLimit } = policy
  return {
    stages: stages.map(stage => ({
      share: String(stage.permyriad / 100),
      minutes: String(stage.soakMinutes),
    })),
    failures: String(limit.failures),
    ratio: String(withoutNoise(limit.ratio * 100)),
    silentMinutes: String(policy.silentMinutes),
    concurrentMax: String(policy.concurrentMax ?? ''),
    periodMachines: String(periodLimit?.machines ?? ''),
    periodMinutes: String(periodLimit?.minutes ?? 60),
    days: window === undefined ? '' : describeDays(window.days),
    from: window?.from ?? '09:00',
    to: window?.to ?? '16:00',
    timeZone: window?.timeZone ?? timeZone,
  }
}

/** The body of a `PATCH` with the rules that were edited, so that it undoes no change that a colleague made meanwhile. */
export function patchOf(before: RuleTexts, after: RuleTexts): Record<string, unknown> {
  const old = rulesOf(before)
  return Object.fromEntries(
    Object.entries(rulesOf(after)).filter(
      ([name, rule]) => JSON.stringify(rule) !== JSON.stringify(old[name]),
    ),
  )
}

function rulesOf(texts: RuleTexts): Record<string, unknown> {
  const { days, from, to, concurrentMax, periodMachines } = texts
  return {
    stages: texts.stages.map(
      ({ share, minutes }): Stage => ({
        permyriad: Math.round(Number(share) * 100),
        soakMinutes: Number(minutes),
      }),
    ),
    limit: { failures: Number(texts.failures), ratio: withoutNoise(Number(texts.ratio) / 100) },
    silentMinutes: Number(texts.silentMinutes),
    concurrentMax: concurrentMax === '' ? null : Number(concurrentMax),
    periodLimit:
      periodMachines === ''
        ? null
        : { machines: Number(periodMachines), minutes: Number(texts.periodMinutes) },
    window: days.trim() === '' ? null : { days, from, to, timeZone: texts.timeZone.trim() },
  }
}

/** 0.07 * 100 is 7.000000000000001. */
function withoutNoise(value: number): number {
  return Number(value.toPrecision(12))
}
