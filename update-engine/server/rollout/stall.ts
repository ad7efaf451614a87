import { advance, nextStageAt } from './advance.ts'
import { type Census, OVERDUE_MS, type Some } from './census.ts'
import { isUntried } from './decide.ts'
import { ABSENT_MS, ROUND_MS } from './hearing.ts'
import type { Group, Stall, Tally } from './model.ts'

/** The facts that say whether a roll-out can advance. */
export interface Standing {
  tally: Tally
  census: Census
  /** Why the version cannot be given out, if so. */
  obstacle: string | undefined
  /** For how long no request has reached the server. */
  deafMs: number
  now: number
}

type Cause = Omit<Stall, 'since'>

/** `stallOf` says why a running roll-out cannot advance. A soak, a closed window and a rate limit are not stalls. */
export function stallOf({ rollout, policy }: Group, standing: Standing): Cause | undefined {
  const { tally, census, obstacle } = standing
  if (rollout?.state !== 'running') return undefined
  if (obstacle !== undefined) return { cause: 'unavailable', text: obstacle }
  const wasUnheard = rollout.stall?.cause === 'no-machines'
  if (standing.deafMs > (wasUnheard ? 0 : ABSENT_MS)) return noMachines(census)
  if (nextStageAt(rollout, tally) !== undefined || advance(rollout, tally, policy, standing.now))
    return undefined
  const stuck = census.trouble.count + census.restart.count + census.slow.count
  // A machine that only begins is not progress yet: it may meet the same trouble, and the hook would hear of each.
  const isStill = stuck > 0 && rollout.stall !== undefined && rollout.goodAt <= rollout.stall.since
  if (tally.underWay > stuck && !isStill) return undefined
  const isLast = rollout.stage === rollout.stages.length - 1
  const hasRoom = tally.underWay < (policy.concurrentMax ?? Number.POSITIVE_INFINITY)
  if (tally.waiting > 0 && hasRoom && !isStill && (isLast || isUntried(tally))) return undefined
  const found =
    stuckCause(census, rollout.version, !isLast && tally.good > 0) ?? idleCause(census, rollout.version)
  // Absent machines get the same time from the moment when their turn comes.
  const isEarly = census.absent.count > 0 && standing.now - rollout.stageAt < ABSENT_MS
  return found.cause === 'no-machines' && isEarly && rollout.stall === undefined ? undefined : found
}

/** @param isPastTrouble the next stage would not wait for machines with trouble */
function stuckCause(
  { trouble, restart, slow }: Census,
  version: string,
  isPastTrouble: boolean,
): Cause | undefined {
  const long = `for over ${OVERDUE_MS / ROUND_MS} hours`
  if (trouble.count > 0 && !(isPastTrouble && restart.count + slow.count > 0))
    return { cause: 'trouble', text: withFirst(trouble, 'have trouble', ' ') }
  if (restart.count > 0)
    return { cause: 'restart', text: `${version} has waited ${long} for the restart of ${named(restart)}` }
  if (slow.count > 0)
    return {
      cause: 'slow',
      text: `${version} has been on offer ${long} and is still not installed on ${named(slow)}`,
    }
  return undefined
}

function idleCause(census: Census, version: string): Cause {
  const { blocked, absent, unreachable } = census
  if (blocked.count === 0 || (absent.count > 0 && unreachable === 0)) return noMachines(census)
  const text = withFirst(blocked, `cannot update to ${version}`, ': ')
  return {
    cause: 'blocked',
    text: blocked.count === 1 ? `the only machine that needs ${version} is ${text}` : text,
  }
}

function noMachines({ absent, lastSeen }: Census): Cause {
  const cause = 'no-machines'
  if (lastSeen === 0) return { cause, text: 'the group has no machines yet' }
  const quiet = `for over ${ABSENT_MS / ROUND_MS} hours`
  if (absent.count > 0) return { cause, text: `no contact ${quiet} with ${named(absent)}` }
  return {
    cause,
    text: `no machine of the group has checked in since ${new Date(lastSeen).toISOString().slice(0, 16)}Z`,
  }
}

function withFirst(some: Some, verb: string, joint: string): string {
  const first = `${some.names[0]}${joint}${some.text}`
  return some.count === 1 ? first : `${named(some)} ${verb}; ${first}`
}

/** Names some machines: `a, b and 3 more`. */
export function named({ count, names }: Pick<Some, 'count' | 'names'>): string {
  return names.join(', ') + (count > names.length ? ` and ${count - names.length} more` : '')
}
