import type { Job } from '#lib/fleet/registry/job.ts'
import { hasInstall } from '#lib/fleet/unit/file.ts'
import type { Desired, DesiredUnits } from './desired.ts'

/** `Held` records a unit that the agent has loaded or launched. */
export interface Held {
  name: string
  /** The hash of the text that systemd was given. */
  hash: string
  /** Between the load of a new text and the restart: the hash of the text that still runs. */
  runningHash?: string | undefined
  state: 'loaded' | 'launched'
  hasInstall: boolean
  isGlobal: boolean
  /** The restart demand that was fulfilled last, or that its start came after; `''` for none. */
  restart: string
}

/**
 * A `Step` is one thing to do. The agent does the steps in the order of this table (docs/protocols/fleet.md, "Agent").
 */
export type Step =
  | { type: 'unload'; name: string }
  | { type: 'load'; name: string; text: string; held: Held }
  | { type: 'reload' }
  | { type: 'stop'; name: string }
  | { type: 'start'; name: string; restart: string }
  | { type: 'restart'; name: string; restart: string }

/**
 * `stepsTo` is a pure function that returns the steps from the held units to the desired ones. A unit that is already
 * held as desired gets no step, so the agent leaves it alone when it fails in systemd.
 */
export function stepsTo(desired: DesiredUnits, held: ReadonlyMap<string, Held>, machineId: string): Step[] {
  const unloads: Step[] = []
  const loads: Step[] = []
  const runs: Step[] = []
  for (const name of [...held.keys()].sort()) {
    if (!desired.units.has(name) && !desired.kept.has(name)) unloads.push({ type: 'unload', name })
  }
  for (const name of [...desired.units.keys()].sort()) {
    const wanted = desired.units.get(name)!
    const present = held.get(name)
    if (present === undefined) loads.push(loadStep(wanted.job, 'loaded', ''))
    else if (present.hash !== wanted.job.hash) {
      // An [Install] section has created links elsewhere, which can only be removed by the unit's name.
      if (present.hasInstall) unloads.push({ type: 'unload', name })
      const state = present.hasInstall ? 'loaded' : present.state
      loads.push(loadStep(wanted.job, state, present.restart))
      if (state === 'launched' && wanted.state === 'launched') {
        runs.push({ type: 'restart', name, restart: demandOf(wanted.job, machineId, present.restart) })
        continue
      }
      if (present.hasInstall) {
        runs.push(...runSteps(wanted, undefined, machineId))
        continue
      }
    }
    runs.push(...runSteps(wanted, present, machineId))
  }
  const reload: Step[] = unloads.length + loads.length > 0 ? [{ type: 'reload' }] : []
  const stops = runs.filter(step => step.type === 'stop')
  return [...unloads, ...loads, ...reload, ...stops, ...runs.filter(step => step.type !== 'stop')]
}

function runSteps({ job, state }: Desired, present: Held | undefined, machineId: string): Step[] {
  const { name } = job
  const handled = present?.restart ?? ''
  const demand = demandOf(job, machineId, handled)
  if (state === 'loaded') return present?.state === 'launched' ? [{ type: 'stop', name }] : []
  if (present?.state !== 'launched') return [{ type: 'start', name, restart: demand }]
  return demand === handled ? [] : [{ type: 'restart', name, restart: demand }]
}

/** `demandOf` returns the restart demand that applies to this machine, or else the one it has fulfilled. */
function demandOf({ restart }: Job, machineId: string, handled: string): string {
  if (restart === undefined) return handled
  return restart.machines === undefined || restart.machines.includes(machineId) ? restart.id : handled
}

function loadStep(job: Job, state: Held['state'], restart: string): Step {
  const { name, hash, text, options, requirements } = job
  const held = {
    name,
    hash,
    state,
    hasInstall: hasInstall(options),
    isGlobal: requirements.isGlobal,
    restart,
  }
  return { type: 'load', name, text, held }
}
