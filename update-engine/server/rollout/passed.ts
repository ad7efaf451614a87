// A new roll-out begins at its first stage. Without the rules here it would withdraw a tested update from the machines
// that have missed their reboot window, and frequent releases would keep them waiting for ever.

import { compareVersions } from '../../release/version.ts'
import type { ReasonCode } from '../api.ts'
import { type Decision, eligibility, limitReason, type Question } from './decide.ts'
import { type Group, hasTurn, type Machine, type Rollout, UNDER_WAY } from './model.ts'
import { isOpen } from './window.ts'

/** These reasons are about the new version or its pace, and say nothing against an earlier one. */
const NOT_YET: ReadonlySet<ReasonCode> = new Set([
  'unavailable',
  'window',
  'stage',
  'period-limit',
  'concurrent-limit',
])
/** More machines cannot pass one reboot lock in a night, and would all ask at once when their window opens. */
const SOON_MACHINES_MAX = 100

/**
 * `passedBefore` returns the newest version below `version` that has passed its first stage and failed nowhere.
 *
 * @param former the roll-out that `version` replaces, in which `good` machines were found healthy
 */
export function passedBefore(
  version: string,
  former: Rollout | undefined,
  { good, members }: { good: number; members: readonly Machine[] },
): string | undefined {
  if (former === undefined || isStoppedByHand(former)) return undefined
  const hasPassed = former.state !== 'halted' && !former.isBack && former.stage > 0 && good > 0
  const isSound = (one: string) =>
    compareVersions(one, version) < 0 && !members.some(machine => speaksAgainst(machine, one))
  return [hasPassed ? former.version : undefined, former.passed].find(one => one && isSound(one))
}

/**
 * `afterPassed` returns the changed roll-out if a machine has failed with the passed version, or has made it the
 * commonest. A machine rolls back only to the version that it ran last, so `before` must follow.
 *
 * @param versions how many machines of the group run each version
 */
export function afterPassed(
  rollout: Rollout | undefined,
  machine: Machine,
  versions: ReadonlyMap<string, number>,
): Rollout | undefined {
  if (rollout?.passed === undefined) return undefined
  const { passed, ...rest } = rollout
  if (speaksAgainst(machine, passed)) return rest
  const hasArrived = machine.state === 'current' && machine.grant?.version === passed
  if (!hasArrived || rest.before === passed) return undefined
  const isCommonest = (versions.get(passed) ?? 0) >= (versions.get(rest.before ?? '') ?? 0)
  return isCommonest ? { ...rollout, before: passed } : undefined
}

/** No roll-out counts the failures of a passed version any more, so one is enough. */
function speaksAgainst({ failed, state, grant }: Machine, version: string): boolean {
  return failed.includes(version) || (state === 'silent' && grant?.version === version)
}

/** A person who stops a roll-out wants no restarts, and may have found a fault that earlier versions have too. */
function isStoppedByHand({ state, isSelfHalted }: Rollout): boolean {
  return state === 'paused' || (state === 'halted' && !isSelfHalted)
}

/**
 * `offerPassed` returns the offer of the passed version for a machine that `decision` leaves waiting, if it may have it.
 *
 * @param states how many machines of the group are in each state
 */
export function offerPassed(
  question: Question,
  decision: Decision,
  states: ReadonlyMap<Machine['state'], number>,
): Decision | undefined {
  const { group, machine, tally, now } = question
  const { rollout, policy } = group
  if (rollout?.passed === undefined || !('reason' in decision) || isStoppedByHand(rollout)) return undefined
  if (!NOT_YET.has(decision.reason.code) && rollout.state !== 'halted') return undefined
  // Another offer would erase the machine's part in this roll-out, such as its failure.
  if (hasTurn(machine, rollout.version) || machine.sharedAt !== undefined) return undefined
  const found = eligibility({ ...rollout, version: rollout.passed }, question)
  if ('reason' in found) return undefined
  const offer = { ...found, passed: rollout.passed }
  const isAgain = machine.grant?.version === offer.offer && UNDER_WAY.has(machine.state)
  if (isAgain || question.waiting === offer.offer) return offer
  if (policy.window !== undefined && !isOpen(policy.window, now)) return undefined
  const underWay = [...UNDER_WAY].reduce((sum, state) => sum + (states.get(state) ?? 0), 0)
  return limitReason(group, { ...tally, underWay }) === undefined ? offer : undefined
}

/** `isTurnSoon` tells whether a machine only waits for others, and so should ask often while it may restart. */
export function isTurnSoon(decision: Decision, { rollout }: Group, machines: number): boolean {
  if (rollout?.state !== 'running' || machines > SOON_MACHINES_MAX) return false
  if ('offer' in decision) return decision.passed !== undefined
  return decision.reason.code === 'stage' || decision.reason.code === 'concurrent-limit'
}
