import type { Policy } from '../api.ts'
import { ROUND_MS } from './hearing.ts'
import type { Rollout, Tally } from './model.ts'

const MINUTE_MS = 60_000

export type Advance = 'halt' | 'stage' | 'done' | undefined

/** Returns the failure count and ratio at which a roll-out halts. In the first stage, one failure is enough. */
export function limitOf(rollout: Rollout, policy: Policy): Policy['limit'] {
  return rollout.stage === 0 ? { failures: 1, ratio: 0 } : policy.limit
}

/** Checks whether the failures have reached the limit. */
export function isTooMany(failed: number, good: number, limit: Policy['limit']): boolean {
  return failed > 0 && failed >= limit.failures && failed / (failed + good) >= limit.ratio
}

/** Says whether a roll-out halts, advances to its next stage, or is done. */
export function advance(rollout: Rollout, tally: Tally, policy: Policy, now: number): Advance {
  if (rollout.state !== 'running' && rollout.state !== 'done') return undefined
  const limit = limitOf(rollout, policy)
  if (isTooMany(tally.failed - rollout.excused, tally.good, limit)) return 'halt'
  if (rollout.state === 'done') return undefined
  const isThrough = tally.underWay + tally.waiting === 0
  if (isThrough && tally.isNeedless) return 'done'
  if (rollout.stage === rollout.stages.length - 1)
    return isThrough && !tally.isIncomplete ? 'done' : undefined
  const next = nextStageAt(rollout, tally)
  return next !== undefined && now >= next ? 'stage' : undefined
}

/**
 * When the next stage begins if nothing fails. Undefined while machines of this one are still updating, before any
 * machine has proved the version, and in the last stage.
 */
export function nextStageAt(rollout: Rollout, tally: Tally): number | undefined {
  const { state, stage, stages, goodAt, stageAt } = rollout
  const isUpdating = tally.underWay > (tally.troubled ?? 0)
  if (state !== 'running' || isUpdating || tally.good === 0 || stage === stages.length - 1) return undefined
  const { soakMinutes } = stages[stage]!
  const heardAt = tally.listeningSince + Math.min(soakMinutes * MINUTE_MS, ROUND_MS)
  return Math.max(Math.max(goodAt, stageAt) + soakMinutes * MINUTE_MS, heardAt)
}
