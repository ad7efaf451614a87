// These functions describe jobs and their runs for people.

import { clockText } from '../../text/words.ts'
import type { Job, Schedule } from '../revision.ts'
import type { AppState, FleetView } from '../rollout/view.ts'
import { spanText } from './end.ts'
import { type JobRecord, NO_RECORD, type Run } from './record.ts'
import type { JobBody } from './shapes.ts'
import { COUNTED_MAX } from './times.ts'
import { obstacleOf } from './waits.ts'

/** `JobsView` is a machine's copy of the jobs' records. */
export interface JobsView {
  recordOf(app: string, job: string): JobRecord | 'unreadable' | undefined
  isTrial: boolean
}

/** `jobState` returns the part of a job's body that comes from its record. */
export function jobState(
  app: AppState,
  job: Job,
  view: FleetView,
  jobs: JobsView | undefined,
): Omit<JobBody, 'image' | 'instances'> {
  const record = jobs?.recordOf(app.name, job.name) ?? NO_RECORD
  if (record === 'unreadable') return { ...job, isUnreadable: true, runs: [] }
  const { queued, due, taken, askedAt, failure, past, isPaused } = record
  const pausedBy = isPaused ? 'stop' : jobs?.isTrial && job.schedule ? 'trial' : undefined
  const next = pausedBy || record.skips ? undefined : (queued ?? due)
  const { token: _, ...run } = record.run ?? {}
  const waitsFor = record.run ? 'the run before to end' : obstacleOf(app, job.name, record, view)
  return {
    ...job,
    ...(next !== undefined && { next }),
    ...(taken !== undefined && { taken }),
    ...(askedAt !== undefined && { askedAt }),
    ...(pausedBy && { pausedBy }),
    ...(waitsFor && { waitsFor }),
    ...(failure && { failure }),
    runs: record.run ? [...past, run as Run] : past,
  }
}

/** `scheduleText` writes a schedule, with the settings that are not the default. */
export function scheduleText(schedule: Schedule | undefined): string {
  if (schedule === undefined) return 'by hand'
  const { cron, zone, concurrency, missedFires } = schedule
  return `${cron} ${zone}${concurrency === 'queue' ? ', queues' : ''}${missedFires === 'skip' ? ', skips missed times' : ''}`
}

/** `nextText` says when a job runs next, or why it does not. Times are in UTC. */
export function nextText({ next, pausedBy, waitsFor, isUnreadable, schedule }: JobBody, now: number): string {
  if (isUnreadable) return 'never: its record cannot be read'
  if (pausedBy !== undefined) return pausedBy === 'stop' ? 'stopped' : 'paused: the cluster is a trial'
  if (schedule === undefined) return '-'
  if (next === undefined) return `after ${waitsFor ?? 'a moment'}`
  const time = `${clockText(next, now)} UTC`
  if (next > now) return `${time}, in ${spanText(next - now)}`
  return waitsFor === undefined ? time : `${time}, waits for ${waitsFor}`
}

/** `runName` names a run by its time. */
export function runName({ time, askedAt, times }: Run, now: number): string {
  if (time === undefined) return `${clockText(askedAt!, now)} UTC by hand`
  return `${clockText(time, now)}${times ? ` to ${clockText(times.last, now)}` : ''} UTC`
}

/** `outcomeText` says how a run went, such as `failed on core-01 after 3 s: it exited with status 1`. */
export function outcomeText(
  { state, time, times, machine, startedAt, endedAt, why }: Run,
  now: number,
): string {
  const lateMs = (startedAt ?? 0) - (time ?? Number.POSITIVE_INFINITY)
  const span = startedAt === undefined ? '' : spanText((endedAt ?? now) - startedAt)
  return [
    state,
    times && ` ${times.count >= COUNTED_MAX ? `${COUNTED_MAX} or more` : times.count} times`,
    machine && ` on ${machine.name}`,
    span && state !== 'lost' && ` ${state === 'running' ? 'for' : 'after'} ${span}`,
    lateMs >= 60_000 && `, begun ${spanText(lateMs)} late`,
    why && `: ${why}`,
  ]
    .filter(Boolean)
    .join('')
}
