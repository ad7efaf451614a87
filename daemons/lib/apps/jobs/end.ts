// These rules decide the end of a run.

import { isFailingOver } from '../failover/lease.ts'
import type { Head } from '../head.ts'
import { instanceOf } from '../names.ts'
import { exitText } from '../reports.ts'
import { type AppState, containerOf, type FleetView, hasEnded, stateOn, versionOf } from '../rollout/view.ts'
import { timeoutOf } from '../rollout/work.ts'
import { type JobRecord, withEnd, without } from './record.ts'

/** A run is stopped after this long, unless its label `orlop.timeout` says otherwise. */
export const RUN_MS_MAX = 24 * 3_600_000
/** The machine of a lost run may only be cut off. The next run waits for it this long. */
export const AWAITED_MS_MAX = 15 * 60_000
/** A run fails if fleet finds no machine for this long. */
const UNPLACED_MS_MAX = 15 * 60_000
/** A claim reaches the leader before fleet's state does. After this long, a difference between them is real. */
const LAG_MS_MAX = 60_000
/** A machine reports the exit status a moment after the unit has failed, and never if its appd was down. */
const STATUS_MS_MAX = 10_000
/** The status that `timeout` and Compose give. */
const TIMED_OUT = 124

export interface Scene {
  /** Undefined if the app has been undeployed. */
  app: AppState | undefined
  view: FleetView
  /** By the wall clock. */
  now: number
}

/** `afterRun` returns the record once the run in progress has ended or changed, and undefined while it goes on. */
export function afterRun(record: JobRecord, scene: Scene): JobRecord | undefined {
  const { app, view, now } = scene
  const run = record.run!
  const version = app && versionOf(app, instanceOf(run.unit)!)
  const end = (state: 'failed' | 'stopped', why: string, status?: number): JobRecord =>
    withEnd(record, { state, why, ...(status !== undefined && { status }) }, now)
  const unit = view.units.get(run.unit)
  const machineId = run.machine?.id ?? unit?.machineID
  const report = view.states.get(run.unit)?.find(({ machineID }) => machineID === machineId)

  // 1. The unit of a run stays active after an exit with 0, so a new leader still sees that.
  if (run.machine !== undefined && hasEnded(report)) return withEnd(record, { state: 'succeeded' }, now)

  // 2. A machine that is gone says nothing about its run.
  if (run.machine !== undefined && !view.machines.has(run.machine.id))
    return lost(record, `${run.machine.name} became unreachable`, now)

  // 3. The roll-out takes the unit away, so that nothing writes to data that is being replaced or deleted.
  const cause = stopCause(app?.head, version?.isAtHome !== false)
  if (cause !== undefined) return end('stopped', cause)

  // 4. A failure before the claim has started nothing.
  if (report !== undefined && stateOn(report) === 'failed') {
    if (run.machine !== undefined) return failed(record, scene)
    const { id = '', name = '' } = view.machines.get(report.machineID ?? '') ?? {}
    const why = `it could not start${report.reason ? `: ${report.reason}` : ''}`
    return withEnd(record, { state: 'failed', why, machine: { id, name } }, now)
  }

  // 5. Every wait has a bound.
  const limitMs = (run.startedAt !== undefined && version && timeoutOf(version)) || RUN_MS_MAX
  const spentMs = now - (run.startedAt ?? run.launchedAt)
  if (spentMs >= limitMs) return end('failed', `it was stopped after ${spanText(limitMs)}`, TIMED_OUT)
  if (run.machine === undefined)
    return !machineId && spentMs >= UNPLACED_MS_MAX
      ? end('failed', `it found no machine${unit?.reason ? `: ${unit.reason}` : ''}`)
      : undefined

  // 6. Somebody has destroyed or stopped the unit, or fleet has moved it while no leader was watching.
  const isThere = unit?.machineID === run.machine.id && report?.systemdActiveState !== 'inactive'
  return isThere || spentMs < LAG_MS_MAX
    ? undefined
    : lost(record, `its unit has left ${run.machine.name}`, now)
}

function stopCause(head: Head | undefined, isAtHome: boolean): string | undefined {
  if (head === undefined || head.phase === 'removing' || head.phase === 'removed')
    return 'the app was removed'
  const { kind, step } = head.transfer ?? {}
  if (step !== 'save' && step !== 'swap') return undefined
  if (kind === 'move') return isAtHome ? 'the app was moved' : undefined
  return isFailingOver(head) ? 'the app failed over' : 'the app was restored'
}

function lost(record: JobRecord, why: string, now: number): JobRecord {
  const awaited = { machine: record.run!.machine!, until: now + AWAITED_MS_MAX }
  return { ...withEnd(record, { state: 'lost', why }, now), awaited }
}

function failed(record: JobRecord, { view, now }: Scene): JobRecord | undefined {
  const run = record.run!
  const exit = containerOf(view, run.unit, run.machine!.id)?.lastExit
  // Docker's events have whole seconds. An older exit is of an earlier run in this unit.
  if (exit !== undefined && exit.status !== 0 && exit.at > run.startedAt! - 1_000)
    return withEnd(record, { state: 'failed', why: `it ${exitText(exit)}`, status: exit.status }, now)
  if (run.endedAt === undefined) return { ...record, run: { ...run, endedAt: now } }
  if (now - run.endedAt < STATUS_MS_MAX) return undefined
  return withEnd(record, { state: 'failed', why: 'its unit failed' }, now)
}

/** `afterAwaited` ends the wait for the machine of a lost run, or returns undefined if nothing changes. */
export function afterAwaited(record: JobRecord, { view, now }: Scene): JobRecord | undefined {
  const { awaited } = record
  if (awaited === undefined) return undefined
  if (now >= awaited.until) return without(record, 'awaited')
  // A machine that is back reports its units only after a moment. From then on those are waited for.
  const until = now + LAG_MS_MAX
  const isBack = view.machines.has(awaited.machine.id) && until < awaited.until
  return isBack ? { ...record, awaited: { ...awaited, until } } : undefined
}

/** `spanText` writes a length of time for people. */
export function spanText(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1000))
  if (seconds < 120) return `${seconds} s`
  if (seconds < 2 * 3600) return `${Math.round(seconds / 60)} min`
  return seconds <= 48 * 3600 ? `${Math.round(seconds / 3600)} hours` : `${Math.round(seconds / 86_400)} days`
}
