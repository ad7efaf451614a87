// The changes of a job's record that do not come from the leader: a machine's claim, and a person's commands.

import { UserError } from '../../errors.ts'
import type { Head, Home } from '../head.ts'
import type { Job } from '../revision.ts'
import { type JobRecord, type Run, withEnd, without, withPassedOver, withPast } from './record.ts'

/** A `taken` that is further ahead than this is not skew, but a clock that was wrong. */
export const SKEW_MS_MAX = 3_600_000
const STOPPED = 'the job was stopped'

export interface Claimant {
  unit: string
  machine: Home
  /** One `appctl` has one token, so it may repeat a call whose answer was lost. A new start of the unit has another. */
  token: string
}

export type ClaimVerdict =
  | { kind: 'granted'; record: JobRecord; run: Run }
  /** With a record, the refusal itself is news. */
  | { kind: 'refused'; why: string; record?: JobRecord }

/** `judgeClaim` lets one start of a unit have the run. That is why a time runs at most once. */
export function judgeClaim(record: JobRecord, { unit, machine, token }: Claimant, now: number): ClaimVerdict {
  const { run } = record
  if (run?.unit !== unit) return { kind: 'refused', why: 'no run waits for this unit' }
  if (run.token === undefined) {
    const claimed = { ...run, state: 'running', machine, token, startedAt: now } as const
    return { kind: 'granted', record: { ...record, run: claimed }, run: claimed }
  }
  if (run.token === token) return { kind: 'granted', record, run }
  const why = `this run has begun on ${run.machine?.name} already, and is not repeated`
  if (run.machine?.id !== machine.id) return { kind: 'refused', why }
  // A machine can restart before fleet has missed it. The unit's failure would then look like the job's own.
  const end = { state: 'lost', why: `${machine.name} or the unit restarted` } as const
  return { kind: 'refused', why, record: withEnd(record, end, now) }
}

/** `requireManual` refuses to run a job by hand if its file forbids that. @throws UserError */
export function requireManual(job: Job | undefined): void {
  if (job?.forbidsManual)
    throw new UserError(`${job.name} cannot be run by hand`, 'take triggers.manual: false out, and deploy')
}

/** `withAsked` adds a run that a person wants. @throws UserError */
export function withAsked(record: JobRecord, name: string, now: number): JobRecord {
  if (record.askedAt !== undefined) throw new UserError(`a run of ${name} is waiting already`, 'wait for it')
  return { ...record, askedAt: now }
}

/** `withStop` pauses a job, and ends its runs. The leader destroys the unit that is then left over. */
export function withStop(record: JobRecord, now: number, withApp?: Head): JobRecord {
  const { run, queued, askedAt } = record
  let next = without(record, 'queued', 'askedAt', 'heldBy', 'pausedDuring')
  if (run !== undefined) next = withEnd(next, { state: 'stopped', why: STOPPED }, now)
  if (queued !== undefined) next = withPassedOver(next, [queued], 'skipped', STOPPED)
  if (askedAt !== undefined) next = withPast(next, { state: 'skipped', askedAt, why: STOPPED })
  // A job that was stopped by its name stays so, also after a stop of the whole app.
  const endsByDeploy = withApp !== undefined && (!record.isPaused || record.pausedDuring !== undefined)
  return { ...next, isPaused: true, ...(endsByDeploy && { pausedDuring: deployMark(withApp) }) }
}

/** `deployMark` changes with each deploy, rollback to another revision, restore and move. */
export function deployMark({ good, last, generation = 0 }: Head): string {
  return `${good} ${last} ${generation}`
}

/** `withStart` ends a pause. It also frees a job that a wrong clock has sent into the future. */
export function withStart(record: JobRecord, now: number): JobRecord {
  if ((record.taken ?? 0) > now + SKEW_MS_MAX)
    return without(record, 'isPaused', 'pausedDuring', 'taken', 'due', 'queued', 'schedule')
  return record.isPaused
    ? { ...without(record, 'isPaused', 'pausedDuring'), skips: { why: STOPPED, at: now } }
    : record
}
