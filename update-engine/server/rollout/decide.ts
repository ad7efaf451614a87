import { compareVersions, VERSION } from '../../release/version.ts'
import type { Reason, ReasonCode } from '../api.ts'
import type { Floors, Group, Machine, Rollout, Tally } from './model.ts'
import { hasReached, hasTurn, orderable, UNDER_WAY } from './model.ts'
import { productOfGroup } from './product.ts'
import { describeWindow, isOpen } from './window.ts'

export interface Question {
  group: Group
  machine: Machine
  tally: Tally
  floors: Floors
  now: number
  /** The machine's place in the line for the version of the roll-out, from 0 to 9999. */
  place: number
  /** A user asked for the update, so window, stage and limits are ignored. */
  isOnDemand: boolean
  /** The machine only takes versions with this prefix. */
  pin?: string | undefined
  /** This version is installed on the machine, and waits for the restart. */
  waiting?: string | undefined
  /** Returns a sentence if a version cannot be given out to the group. */
  obstacle?: (version: string) => string | undefined
}

/** A version to offer, or why there is none. With `passed` the offer leads to that version, not to the roll-out's. */
export type Decision = { offer: string; isBack?: boolean; passed?: string } | { reason: Reason }

/** The longest chain of intermediate releases. */
const FLOORS_MAX = 64

/** Decides who gets which version, in the order in which `ReasonCode` has the reasons. */
export function decide(question: Question): Decision {
  const { group, machine, tally, now } = question
  const { rollout, policy } = group
  if (rollout === undefined) return no('current', 'no version is set for this group yet')
  const stopped = stoppedReason(rollout)
  if (stopped !== undefined) return stopped
  const offer = eligibility(rollout, question)
  if ('reason' in offer) return offer
  // An offer stands, even if the window has closed or a limit has been reached since.
  const isAgain = machine.grant?.version === offer.offer && UNDER_WAY.has(machine.state)
  if (isAgain || question.waiting === offer.offer || question.isOnDemand) return offer
  // The reports of such machines cannot be told apart, so they can neither prove a version nor fail it.
  if (machine.sharedAt !== undefined && rollout.state !== 'done') return { reason: sharedReason(machine) }
  if (policy.window !== undefined && !isOpen(policy.window, now))
    return no('window', `updates are offered ${describeWindow(policy.window)}`)
  const isItsTurn = hasTurn(machine, rollout.version) || isInStage(machine.id, question.place, rollout, tally)
  if (!isItsTurn) return no('stage', describeStage(rollout))
  return limitReason(group, tally) ?? offer
}

/** `eligibility` returns the version that a machine gets once it has its turn, or why its turn would be of no use. */
export function eligibility(
  rollout: Rollout,
  {
    machine,
    floors,
    pin,
    waiting,
    obstacle,
  }: Pick<Question, 'machine' | 'floors' | 'pin' | 'waiting' | 'obstacle'>,
): Decision {
  const { version } = rollout
  if (hasReached(machine.version, rollout)) return no('current', `it runs version ${machine.version}`)
  if (pin !== undefined && !isPinnedTo(version, pin, machine.group))
    return no('pinned', `it is pinned to ${pin}, and the group's version is ${version}`)
  const running = orderable(machine.version)
  const isBack = rollout.isBack === true && compareVersions(running, version) > 0
  const next = isBack ? version : nextVersion(version, running, floors)
  const left = machine.left?.find(one => one === version || one === next)
  if (left !== undefined) return { reason: leftReason(left) }
  // A failed version waits only where a person has installed it again.
  if (machine.failed.includes(next ?? version) && waiting !== (next ?? version))
    return no('failed-before', describeFailed(machine, next ?? version))
  if (next === undefined)
    return no(
      'floor',
      `updating from ${machine.version} to ${version} needs an intermediate release that this server lacks`,
    )
  const unavailable = obstacle?.(version)
  if (unavailable !== undefined) return no('unavailable', unavailable)
  if (next === version) return isBack ? { offer: next, isBack } : { offer: next }
  const between = obstacle?.(next)
  if (between !== undefined) return no('floor', `version ${version} needs ${next} first: ${between}`)
  if (pin !== undefined && !isPinnedTo(next, pin, machine.group))
    return no('pinned', `it is pinned to ${pin}, and version ${version} needs ${next} first`)
  return { offer: next }
}

/** Orlop's machines read a pin without a final dot as one version: `1.1.1` does not take 1.1.10. */
function isPinnedTo(version: string, pin: string, group: string): boolean {
  return productOfGroup(group) === 'orlop' && VERSION.test(pin) ? version === pin : version.startsWith(pin)
}

/** The reason of a machine on which a person left `version`. */
export function leftReason(version: string): Reason {
  const text = `version ${version} was left by hand on this machine; update_engine_client -update -retry installs it again`
  return { code: 'left', text }
}

/** The reason of machines that have the same ID. */
export function sharedReason({ id }: Machine): Reason {
  const text = `several machines have the machine ID ${id}, and update last; give each its own /etc/machine-id`
  return { code: 'shared-id', text }
}

/** `reasonOf` returns what is shown for a waiting machine that would get this decision if it asked now. */
export function reasonOf(decision: Decision): Reason {
  if ('reason' in decision) return decision.reason
  return { code: 'stage', text: `it will be offered version ${decision.offer} at its next check` }
}

function describeFailed({ lastFailure }: Machine, version: string): string {
  const more = lastFailure?.version === version ? `: it ${lastFailure.text}` : ''
  return `version ${version} has failed on this machine${more}`
}

function stoppedReason(rollout: Rollout): Decision | undefined {
  const { state, version } = rollout
  const why = rollout.why === undefined ? '' : `: ${rollout.why}`
  if (state === 'paused') return no('paused', `the roll-out of ${version} is paused${why}`)
  if (state === 'halted') return no('halted', `the roll-out of ${version} was halted${why}`)
  return undefined
}

/**
 * The version on the way to `version` that a machine may take now. Undefined when one is missing in between.
 */
export function nextVersion(version: string, running: string, floors: Floors): string | undefined {
  let next = version
  for (let count = 0; count < FLOORS_MAX; count++) {
    const floor = floors.get(next)
    if (floor === undefined || compareVersions(running, floor) >= 0) return next
    if (!floors.has(floor) || compareVersions(floor, next) >= 0) return undefined
    next = floor
  }
  return undefined
}

/** `isInStage` tells whether a machine has its turn in the stage that runs. */
export function isInStage(machineId: string, place: number, rollout: Rollout, tally: Tally): boolean {
  const { permyriad } = rollout.stages[rollout.stage]!
  if (permyriad >= 10_000 || place < permyriad) return true
  // A small group may have nobody in the first stage: then one machine goes ahead of all.
  return machineId === tally.first && isUntried(tally)
}

/** `isUntried` tells whether no machine has proved the version, and none is about to. */
export function isUntried({ underWay, good }: Pick<Tally, 'underWay' | 'good'>): boolean {
  return underWay + good === 0
}

/** `limitReason` says which limit of the group keeps another machine from beginning, if one does. */
export function limitReason({ policy }: Group, tally: Tally): Decision | undefined {
  const { periodLimit, concurrentMax } = policy
  if (periodLimit !== undefined && tally.begun >= periodLimit.machines)
    return no(
      'period-limit',
      `the limit of ${periodLimit.machines} updates in ${periodLimit.minutes} minutes has been reached`,
    )
  if (concurrentMax !== undefined && tally.underWay >= concurrentMax)
    return no('concurrent-limit', `the limit of ${concurrentMax} concurrent updates has been reached`)
  return undefined
}

function describeStage({ stage, stages, version }: Rollout): string {
  const share = stages[stage]!.permyriad / 100
  return `version ${version} is in stage ${stage + 1} of ${stages.length}, for ${share} % of the machines; this machine is in a later stage`
}

function no(code: ReasonCode, text: string): Decision {
  return { reason: { code, text } }
}
