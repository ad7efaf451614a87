// The leader's decision for one job: docs/protocols/apps-rollout.md, "Timed jobs".

import { isRestarting } from '../../fleet/drain.ts'
import { isFailingOver } from '../failover/lease.ts'
import { FIRST_RUN_INDEX, instanceOf, unitName } from '../names.ts'
import type { Revision, Schedule, Service } from '../revision.ts'
import type { Step } from '../rollout/steps.ts'
import { type AppState, runUnits, type Unit } from '../rollout/view.ts'
import { afterAwaited, afterRun, type Scene } from './end.ts'
import { deployMark, withStart } from './orders.ts'
import { type JobRecord, NO_RECORD, RUNS_KEPT, without, withPassedOver, withPast } from './record.ts'
import { timeAfter, timesBetween } from './times.ts'
import { obstacleOf } from './waits.ts'

/** A time that is older than this counts as missed. */
const LATE_MS_MAX = 2 * 60_000
/** A run that a person has asked for is given up after this long. */
const ASKED_MS_MAX = 15 * 60_000
const NO_LEADER = 'etcd, or a machine to lead'
const OVERLAP = 'the run before was still in progress'

export type JobDecision =
  | { kind: 'write'; record: JobRecord }
  | { kind: 'forget' }
  | Step
  /** `until` is the next time, if that is what the job waits for. */
  | { kind: 'wait'; until?: number }

export interface JobScene extends Scene {
  appName: string
  name: string
  /** The cluster is a trial of `recover`, beside the real one. */
  isTrial: boolean
}

/** `Job` is a job of the revision that runs. */
interface Job {
  service: Service
  schedule: Schedule | undefined
}

const WAIT = { kind: 'wait' } as const

/** `nextForJob` decides the leader's next move. The first rule that fits applies. */
export function nextForJob(stored: JobRecord | undefined, scene: JobScene): JobDecision {
  const { app, appName, name, view } = scene
  const record = stored ?? NO_RECORD
  const units = runUnits(view, appName).filter(({ service }) => service === name)
  const job = app && jobIn(app.revisions.get(app.head.good || app.head.target), name)

  // 1. The record goes first: a unit is destroyed only when its end is on record.
  const changed =
    (record.run && (withdrawn(record, scene) ?? afterRun(record, scene))) ?? afterAwaited(record, scene)
  if (changed !== undefined) return write(changed)
  const stray = units.find(unit => unit.exists && unit.name !== record.run?.unit)
  if (stray !== undefined) return { kind: 'destroy', unit: stray.name }

  // 2. A job that has left the file may finish its run.
  if (app === undefined || job === undefined || app.head.phase === 'removing')
    return stored === undefined || record.run !== undefined ? WAIT : { kind: 'forget' }

  // 3. The leader that wrote the run may have died before or during the launch. A second launch is harmless, thanks to the claim.
  if (record.run?.state === 'starting' && view.units.get(record.run.unit)?.desiredState !== 'launched')
    return { kind: 'launch', unit: record.run.unit, text: job.service.unit }

  const next = recounted(record, job, app, scene) ?? advanced(record, job, app, units, scene)
  if (next !== undefined) return write(next)
  return record.due !== undefined && record.due > scene.now ? { ...WAIT, until: record.due } : WAIT
}

function write(record: JobRecord): JobDecision {
  return { kind: 'write', record }
}

function jobIn(revision: Revision | undefined, name: string): Job | undefined {
  const listed = revision?.jobs?.find(one => one.name === name)
  const service = revision?.services.find(one => one.name === name)
  return listed && service && { service, schedule: listed.schedule }
}

/** `withdrawn` takes back a run that no machine has claimed, if it must wait after all. It then starts anew. */
function withdrawn(record: JobRecord, { app, name, view }: JobScene): JobRecord | undefined {
  const { state, unit, time, askedAt } = record.run!
  if (state !== 'starting' || app === undefined) return undefined
  const machine = view.machines.get(view.units.get(unit)?.machineID ?? '')
  const isOutdated = jobIn(app.revisions.get(app.head.good), name)?.service.since !== instanceOf(unit)?.since
  const obstacle =
    obstacleOf(app, name, record, view) ??
    (machine && isRestarting(machine)
      ? `the restart of ${machine.name}`
      : isOutdated
        ? 'the roll-out'
        : undefined)
  if (obstacle === undefined) return undefined
  if (time === undefined) return { ...without(record, 'run'), askedAt: askedAt! }
  const rest = { ...without(record, 'run'), heldBy: obstacle }
  return rest.queued === undefined
    ? { ...rest, queued: time }
    : withPassedOver(rest, [time], 'missed', missedWhy(rest))
}

/** `recounted` lets a schedule count from now: a new one, and one that was paused or whose data was restored. */
function recounted(
  record: JobRecord,
  { schedule }: Job,
  { head }: AppState,
  scene: JobScene,
): JobRecord | undefined {
  const { now, isTrial } = scene
  // After a failover the night's run is still wanted. A person who restores has chosen the data that there should be.
  const isRestore = head.transfer?.kind === 'restore' && !isFailingOver(head)
  if (isTrial || isRestore) {
    const isNoted = record.skips !== undefined && record.skips.at === undefined
    const why = isTrial ? 'the cluster was a trial' : 'the app was restored'
    return isNoted ? undefined : { ...record, skips: { why } }
  }
  // A deploy starts the services of a stopped app, and nobody would notice that its nightly work stays stopped.
  if (head.phase === 'running' && (record.pausedDuring ?? deployMark(head)) !== deployMark(head))
    return withStart(record, now)
  const isSame = record.schedule?.cron === schedule?.cron && record.schedule?.zone === schedule?.zone
  if (head.phase !== 'running' || record.isPaused || (isSame && record.skips === undefined)) return undefined

  const { why = 'the schedule has changed', at = now } = record.skips ?? {}
  const from = isSame ? at : now
  const { times, rest } = take(record, from)
  const fresh = without(withPassedOver(rest, times, 'skipped', why), 'skips', 'heldBy', 'schedule', 'due')
  if (schedule === undefined) return fresh
  // The clock of another leader may have been ahead of this one's.
  const due = timeAfter(schedule, Math.max(from, fresh.taken ?? from))
  return {
    ...fresh,
    schedule: { cron: schedule.cron, zone: schedule.zone },
    ...(due !== undefined && { due }),
  }
}

/** `advanced` takes the times that have come, and begins a run if one is wanted and can start. */
function advanced(
  record: JobRecord,
  job: Job,
  app: AppState,
  units: readonly Unit[],
  { name, view, now }: JobScene,
): JobRecord | undefined {
  const { run, askedAt, queued, due = Number.POSITIVE_INFINITY } = record
  const schedule = record.isPaused || record.skips ? undefined : job.schedule
  const hasTime = schedule !== undefined && (due <= now || queued !== undefined)
  if (!hasTime && askedAt === undefined) return undefined

  if (run !== undefined && schedule !== undefined && due <= now) {
    const { times, rest } = take(record, now)
    const waits = schedule.concurrency === 'queue'
    const passed = withPassedOver(rest, waits ? times.slice(0, -1) : times, 'skipped', OVERLAP)
    return waits ? { ...passed, queued: times.at(-1)! } : passed
  }
  const isStopping = units.some(unit =>
    view.states.get(unit.name)?.some(one => view.machines.has(one.machineID ?? '')),
  )
  const obstacle = run || isStopping ? 'the run before to end' : obstacleOf(app, name, record, view)
  if (obstacle !== undefined) {
    if (askedAt !== undefined && now - askedAt >= ASKED_MS_MAX)
      return withPast(without(record, 'askedAt'), {
        state: 'missed',
        askedAt,
        why: `it waited too long for ${obstacle}`,
      })
    // The first obstacle is the cause, and others follow from it. The unit of the last run goes within seconds.
    if (!hasTime || run || isStopping || record.heldBy !== undefined) return undefined
    return { ...record, heldBy: now - (queued ?? due) > LATE_MS_MAX ? NO_LEADER : obstacle }
  }
  if (!hasTime) return begun(without(record, 'askedAt'), { askedAt: askedAt! }, app.name, job, now)

  // However many times have passed, only the newest can get a run.
  const { times, rest } = take(record, now)
  const time = times.at(-1)!
  const mayBeLate = schedule.missedFires === 'one' || (time === queued && schedule.concurrency === 'queue')
  const runs = mayBeLate || now - time <= LATE_MS_MAX
  const passed = withPassedOver(
    without(rest, 'heldBy'),
    runs ? times.slice(0, -1) : times,
    'missed',
    missedWhy(record),
  )
  return runs ? begun(passed, { time }, app.name, job, now) : passed
}

function missedWhy({ heldBy = NO_LEADER }: JobRecord): string {
  return `it waited for ${heldBy}`
}

/** `take` returns the queued time and those that have come, and the record with `due` beyond them. */
function take(record: JobRecord, until: number): { times: number[]; rest: JobRecord } {
  const { queued, schedule, due } = record
  const come = schedule && due !== undefined ? timesBetween(schedule, due, until) : []
  const [times, rest] = [queued === undefined ? come : [queued, ...come], without(record, 'queued')]
  const taken = come.at(-1)
  if (taken === undefined) return { times, rest }
  const next = timeAfter(schedule!, taken)
  return { times, rest: { ...without(rest, 'due'), taken, ...(next !== undefined && { due: next }) } }
}

/** The units take turns, so that a late report of one run is not read as the next one's, and logs have few of them. */
function begun(
  record: JobRecord,
  cause: { time: number } | { askedAt: number },
  app: string,
  { service: { name, since } }: Job,
  now: number,
): JobRecord {
  const unit = unitName({ app, service: name, since, index: FIRST_RUN_INDEX + (record.launches % RUNS_KEPT) })
  return {
    ...record,
    launches: record.launches + 1,
    run: { state: 'starting', ...cause, unit, launchedAt: now },
  }
}
