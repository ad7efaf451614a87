import type { Machine } from '#lib/fleet/model.ts'
import { globalsOf } from '#lib/fleet/placing/able.ts'
import { Station } from '#lib/fleet/placing/station.ts'
import type { Job } from '#lib/fleet/registry/job.ts'

/** `Desired` holds the state that a unit should have on a machine. */
export interface Desired {
  job: Job
  state: 'loaded' | 'launched'
}

/** `DesiredUnits` lists the units that a machine should run, and those it must leave alone. */
export interface DesiredUnits {
  units: ReadonlyMap<string, Desired>
  /** These are neither started nor stopped: units that cannot be read, and those that may be placed here again. */
  kept: ReadonlySet<string>
}

/** The registry as far as an agent needs it. */
export interface AgentView {
  jobs: Iterable<Job>
  broken: Iterable<{ name: string }>
  machine: Machine
  /** The machine's heartbeat has just come back, so the engine may have taken its units away, and be about to return them. */
  hasReturned?: boolean
}

/**
 * `desiredUnits` returns the units that a machine should run: those placed on it, and the global ones, chosen by the
 * same rule as in the engine.
 */
export function desiredUnits({ jobs, broken, machine, hasReturned }: AgentView): DesiredUnits {
  const wanted = [...jobs].filter(({ desired }) => desired !== 'inactive')
  const station = new Station(machine, globalsOf(wanted))
  for (const job of wanted) if (!job.requirements.isGlobal && job.target === machine.id) station.add(job)
  const units = new Map<string, Desired>()
  for (const job of wanted) {
    if (station.has(job.name) && job.desired !== 'inactive') units.set(job.name, { job, state: job.desired })
  }
  const isAwaited = (job: Job): boolean =>
    job.desired === 'launched' &&
    job.target === undefined &&
    !job.requirements.isGlobal &&
    station.obstacleTo(job) === undefined
  const kept = [...broken, ...(hasReturned ? wanted.filter(isAwaited) : [])]
  return { units, kept: new Set(kept.map(({ name }) => name)) }
}
