// The state of one job in etcd: docs/protocols/apps-rollout.md, "Timed jobs".

import { isObject } from '../../object.ts'
import type { Home } from '../head.ts'
import type { Schedule } from '../revision.ts'

const FORMAT = 1
/** So many runs are remembered, and as many stretches of times that had none. */
export const RUNS_KEPT = 5
const STATES = ['starting', 'running', 'succeeded', 'failed', 'lost', 'stopped', 'skipped', 'missed'] as const

/** `Run` is one run, or times that had none. All times are in milliseconds since 1970. */
export interface Run {
  /**
   * A run is `starting` until a machine has claimed it. `lost` means that nobody knows how it ended. A time is
   * `skipped` on purpose, and `missed` because the job could not run.
   */
  state: (typeof STATES)[number]
  /** The time of the schedule. A run that a person has asked for has `askedAt` instead. */
  time?: number
  askedAt?: number
  /** Set if the entry stands for several times, from `time` to `last`. A count from 1,000 on may be too low. */
  times?: { count: number; last: number }
  unit?: string
  machine?: Home
  launchedAt?: number
  startedAt?: number
  endedAt?: number
  /** The container's exit status, if it has failed. */
  status?: number
  /** Such as `it exited with status 1`. It has no words of the container. */
  why?: string
}

/** `JobRecord` is written only with the index at which it was read. */
export interface JobRecord {
  /** The schedule for which `due` was computed. */
  schedule?: Pick<Schedule, 'cron' | 'zone'>
  /** The first time that has not been taken. */
  due?: number
  /** The last time that was taken: it has run, waits in `queued`, or is accounted for in `past`. */
  taken?: number
  queued?: number
  /** A person has asked for a run, which has not been launched. */
  askedAt?: number
  isPaused?: true
  /** Set if it was stopped with its app: the `deployMark` of that time. Its pause then ends as that of the services. */
  pausedDuring?: string
  /** The times until `at`, or until the job can run again, are skipped. */
  skips?: { why: string; at?: number }
  /** Why `due` has passed without a run. */
  heldBy?: string
  /** It counts the units that were launched. */
  launches: number
  /** The run in progress. `token` is that of the `appctl` that has claimed it. */
  run?: Run & { unit: string; launchedAt: number; token?: string }
  /** The machine of a lost run, which may still go on there. */
  awaited?: { machine: Home; until: number }
  /** The oldest first. */
  past: Run[]
  /** The last run that failed or was lost, until one succeeds. `lines` are its last. */
  failure?: Run & { lines?: string[] }
}

export const NO_RECORD: JobRecord = { launches: 0, past: [] }

/** `encodeRecord` returns the value of a job's key. */
export function encodeRecord(record: JobRecord): string {
  return JSON.stringify({ format: FORMAT, ...record })
}

/** `decodeRecord` returns undefined for a value that is damaged, or of a newer release. */
export function decodeRecord(text: string): JobRecord | undefined {
  try {
    const { format, ...record } = JSON.parse(text) as JobRecord & { format: unknown }
    const { launches, due = 0, taken = 0, queued = 0, askedAt = 0, run, failure, past, awaited } = record
    const isValid =
      format === FORMAT &&
      [launches, due, taken, queued, askedAt, awaited?.until ?? 0].every(Number.isFinite) &&
      [...past, ...[run, failure].filter(one => one !== undefined)].every(isRun) &&
      (run === undefined || (typeof run.unit === 'string' && Number.isFinite(run.launchedAt)))
    return isValid ? record : undefined
  } catch {
    return undefined
  }
}

function isRun(run: Run): boolean {
  return isObject(run) && STATES.includes(run.state) && Number.isFinite(run.time ?? run.askedAt)
}

/** `without` returns a record that lacks these fields. */
export function without(
  record: JobRecord,
  ...fields: Exclude<keyof JobRecord, 'launches' | 'past'>[]
): JobRecord {
  const rest = { ...record }
  for (const field of fields) delete rest[field]
  return rest
}

/** `withEnd` moves the run in progress into the past. */
export function withEnd(record: JobRecord, end: Partial<Run> & Pick<Run, 'state'>, now: number): JobRecord {
  const { token: _, ...begun } = record.run!
  const run = { endedAt: now, ...begun, ...end }
  const rest = withPast(without(record, 'run'), run)
  if (run.state === 'succeeded') return without(rest, 'failure')
  return run.state === 'stopped' ? rest : { ...rest, failure: run }
}

/** `withPassedOver` accounts for times that get no run. Those that follow others of their kind share an entry. */
export function withPassedOver(
  record: JobRecord,
  times: readonly number[],
  state: 'skipped' | 'missed',
  why: string,
): JobRecord {
  const [first] = times
  if (first === undefined) return record
  const newest = record.past.at(-1)
  const joins = newest?.state === state && newest.why === why && (newest.time ?? first) < first
  const count = times.length + (joins ? (newest.times?.count ?? 1) : 0)
  return withPast(joins ? { ...record, past: record.past.slice(0, -1) } : record, {
    state,
    time: joins ? newest.time! : first,
    ...(count > 1 && { times: { count, last: times.at(-1)! } }),
    why,
  })
}

/** `withPast` adds an entry, and forgets the oldest of its kind. */
export function withPast(record: JobRecord, entry: Run): JobRecord {
  const all = [...record.past, entry].sort((a, b) => (a.time ?? a.askedAt!) - (b.time ?? b.askedAt!))
  const kinds = Map.groupBy(all, ({ unit }) => unit === undefined)
  const kept = kinds.values().flatMap(entries => entries.slice(-RUNS_KEPT))
  const isKept = new Set([...kept, entry])
  return { ...record, past: all.filter(one => isKept.has(one)) }
}
