import { compareVersions } from '../../release/version.ts'
import type { Reason, ReasonCode } from '../api.ts'
import type { Floors, Group, Machine, Rollout, Tally } from './model.ts'
import { orderable, UNDER_WAY } from './model.ts'
import { describeWindow, isOpen } from './window.ts'

/** The inputs for deciding whether a machine gets an offer now. */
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
  pin?: string
}

/** A version to offer, or why there is none. */
export type Decision = { offer: string } | { reason: Reason }

/** Releases that may have to be taken one after the other. */
const FLOORS_MAX = 64

/** Decides who gets which version, in the order in which `ReasonCode` has the reasons. */
export function decide(question: Question): Decision {
  const { group, machine, tally, now } = question
  const { rollout, policy } = group
  if (rollout === undefined) return no('current', 'no version is given out to this group yet')
  const { version } = rollout
  const stopped = stoppedReason(rollout)
  if (stopped !== undefined) return stopped
  const running = orderable(machine.version)
  if (compareVersions(running, version) >= 0) return no('current', `it runs version ${machine.version}`)
  if (question.pin !== undefined && !version.startsWith(question.pin))
    return no('current', `it is pinned to ${question.pin}, and version ${version} is given out`)
  const next = nextVersion(version, running, question.floors)
  if (machine.failed.includes(next ?? version))
    return no('failed-before', describeFailed(machine, next ?? version))
  if (next === undefined)
    return no(
      'floor',
      `version ${version} wants one between it and ${machine.version}, which this server lacks`,
    )
  const offer: Decision = { offer: next }
  // A machine that already has the offer gets it again, even if a limit has been reached since.
  const isAgain = machine.grant?.version === next && UNDER_WAY.has(machine.state)
  if (isAgain || question.isOnDemand) return offer
  if (policy.window !== undefined && !isOpen(policy.window, now))
    return no('window', `updates are given out ${describeWindow(policy.window)}`)
  // A machine keeps its turn after it installs an intermediate version (a floor).
  const hasTurn = machine.grant?.rollout === version || isInStage(machine.id, question.place, rollout, tally)
  if (!hasTurn) return no('stage', describeStage(rollout))
  return limitReason(group, tally) ?? offer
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
  const isUntried = tally.underWay + tally.good + tally.failed === 0
  return rollout.stage === 0 && isUntried && machineId === tally.first
}

function limitReason({ policy }: Group, tally: Tally): Decision | undefined {
  const { periodLimit, concurrentMax } = policy
  if (periodLimit !== undefined && tally.begun >= periodLimit.machines)
    return no(
      'period-limit',
      `${periodLimit.machines} machines may begin in ${periodLimit.minutes} minutes, and have`,
    )
  if (concurrentMax !== undefined && tally.underWay >= concurrentMax)
    return no('concurrent-limit', `${concurrentMax} machines may be on their way at once, and are`)
  return undefined
}

function describeStage({ stage, stages, version }: Rollout): string {
  const share = stages[stage]!.permyriad / 100
  return `version ${version} is in stage ${stage + 1} of ${stages.length}, for ${share} % of the machines; this one has its turn later`
}

function no(code: ReasonCode, text: string): Decision {
  return { reason: { code, text } }
}
