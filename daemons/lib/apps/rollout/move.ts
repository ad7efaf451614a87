// docs/protocols/apps-rollout.md, "Moving a service"

import { isDrained } from '../../fleet/drain.ts'
import type { Service } from '../revision.ts'
import { destroying, type Step } from './steps.ts'
import {
  type AppState,
  containerOf,
  type FleetView,
  isHealthy,
  isServing,
  isUnhealthy,
  namesOf,
  reportsOf,
  stateOf,
  type Unit,
  versionOf,
} from './view.ts'

/** Replacements overlap in three stages: one starts, one has yet to stay up, and the old instance of one stops. */
const STAGES_MAX = 3

/** `stopsFirst` tells whether a unit must be gone before another version of its service starts. */
export function stopsFirst(app: AppState, unit: Unit): boolean {
  return (versionOf(app, unit)?.stopsFirst ?? 'its revision is gone') !== ''
}

type Move = { kind: 'act'; steps: Step[] } | { kind: 'wait' } | { kind: 'finished' }

/** `ServiceUnits` sorts the units of a service. */
interface ServiceUnits {
  old: Unit[]
  /** Destroyed, and still reported by a machine. */
  stopping: Unit[]
  /** The new units that exist, and those of them that an old one may go for. */
  made: string[]
  ready: string[]
  launches: Step[]
}

/** `nextMove` decides the next step of a service's rolling update. The first rule that fits applies. */
export function nextMove(app: AppState, service: Service, units: readonly Unit[], view: FleetView): Move {
  const { done = [], phase } = app.head
  const names = namesOf(app.name, service).filter(name => !done.includes(name))
  const present = units.filter(({ exists }) => exists)
  const stopping = units.filter(({ exists }) => !exists)
  const old = present.filter(({ since }) => since !== service.since)
  const made = names.filter(name => view.units.has(name))
  // A rollback ignores health checks, since its version may have been unhealthy before the roll-out.
  const ready = made.filter(name =>
    phase === 'returning' ? stateOf(view, name) === 'passed' : isHealthy(view, name),
  )
  const launches = names
    .filter(name => !view.units.has(name))
    .map((unit): Step => ({ kind: 'launch', unit, text: service.unit }))

  // 1. An old unit that is not active serves nobody, so it needs no replacement first.
  const inactive = old.filter(({ name }) => stateOf(view, name) !== 'passed')
  if (inactive.length > 0) return { kind: 'act', steps: destroying(inactive) }

  // 2. Stop-first: two versions must not share data or a port, whichever of them says so.
  const isExclusive = (unit: Unit): boolean => service.stopsFirst !== '' || stopsFirst(app, unit)
  if (old.some(isExclusive)) return { kind: 'act', steps: destroying(old) }

  // 3. Replace the old units by and by.
  if (old.length > 0 && !stopping.some(isExclusive)) {
    const steps = replacing(service, names.length, { old, stopping, made, ready, launches }, view)
    return steps.length > 0 ? { kind: 'act', steps } : { kind: 'wait' }
  }

  // 4. The last step must have taken effect: a destroyed unit may still be stopping, and a new one may still fail.
  if (stopping.length > 0 || ready.length < made.length) return { kind: 'wait' }

  // 5. Scale up before down: a unit beyond the count may be the spare, which serves until the missing ones are healthy.
  const beyond = present.filter(({ since, index }) => since === service.since && index > service.count)
  const steps = launches.length > 0 ? launches : destroying(beyond)
  return steps.length > 0 ? { kind: 'act', steps } : { kind: 'finished' }
}

/** `replacing` launches new units as the last ones begin to serve, and destroys old ones as the new have passed. */
function replacing(service: Service, count: number, sorted: ServiceUnits, view: FleetView): Step[] {
  const { old, stopping, made, ready, launches } = sorted
  const pending = made.filter(name => !ready.includes(name))
  if (pending.some(name => isInTrouble(view, name))) return []
  const { parallelism = 1, stopsEach = false } = service

  const floor = stopsEach ? count - parallelism : count
  const leaving = worstOf(old, made, old.length + ready.length - floor, view)

  const starting = pending.filter(name => !isServing(view, name))
  const ceiling = stopsEach ? count : count + parallelism * stagesOf(service, view)
  const room = Math.min(parallelism - starting.length, ceiling - old.length - made.length - stopping.length)
  // The report of a unit that still stops could be taken for that of its namesake.
  const free = launches.filter(({ unit }) => !stopping.some(({ name }) => name === unit))
  return [...free.slice(0, Math.max(0, room)), ...destroying(leaving)]
}

/** An overlap must not need more memory of any machine. fleet frees a reservation before its unit has stopped. */
function stagesOf({ isAtHome, reservedBytes, unit }: Service, view: FleetView): number {
  const isTied = isAtHome || reservedBytes !== undefined || /^MachineMetadata=/m.test(unit)
  const usable = [...view.machines.values()].filter(one => !isDrained(one))
  return isTied ? 1 : Math.max(1, Math.min(STAGES_MAX, usable.length))
}

/** A new unit that has exited or turned unhealthy holds the roll-out up until it is well, or has failed it. */
function isInTrouble(view: FleetView, unit: string): boolean {
  const hasExited = reportsOf(view, unit).some(
    report => containerOf(view, unit, report?.machineID)?.lastExit !== undefined,
  )
  return hasExited || isUnhealthy(view, unit) || !['waiting', 'starting'].includes(stateOf(view, unit))
}

/** `worstOf` picks old units: those that serve nobody, and then from the machine with the most instances. */
function worstOf(old: readonly Unit[], made: readonly string[], count: number, view: FleetView): Unit[] {
  const machineOf = (name: string): string => view.units.get(name)?.machineID ?? ''
  const [left, picked] = [old.toReversed(), [] as Unit[]]
  while (picked.length < count && left.length > 0) {
    const crowds = Map.groupBy([...made, ...left.map(({ name }) => name)], machineOf)
    const needOf = ({ name }: Unit): number =>
      view.unreachable?.has(machineOf(name)) || isUnhealthy(view, name)
        ? Number.MIN_SAFE_INTEGER
        : -crowds.get(machineOf(name))!.length
    const worst = left.reduce((a, b) => (needOf(b) < needOf(a) ? b : a))
    picked.push(...left.splice(left.indexOf(worst), 1))
  }
  return picked
}

/** `move` is the former form of `nextMove`: it returns no steps to wait, and undefined when the service is finished. */
export function move(
  app: AppState,
  service: Service,
  units: readonly Unit[],
  view: FleetView,
): Step[] | undefined {
  const next = nextMove(app, service, units, view)
  if (next.kind === 'finished') return undefined
  return next.kind === 'act' ? next.steps : []
}
