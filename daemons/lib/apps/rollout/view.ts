import type { UnitBody, UnitStateBody } from '../../fleet/shapes.ts'
import { matchesMetadata, type Requirements, readRequirements } from '../../fleet/unit/requirements.ts'
import type { Head, Home } from '../head.ts'
import { FIRST_RUN_INDEX, type Instance, instanceOf, unitName } from '../names.ts'
import type { ContainerReport, MachineReport } from '../reports.ts'
import type { Revision, Service } from '../revision.ts'
import type { InstanceBody } from '../shapes.ts'

/** `FleetView` is fleet's state at one moment. It has the units of apps only. */
export interface FleetView {
  units: ReadonlyMap<string, UnitBody>
  /** By unit. A destroyed unit has states until its machines have stopped it. */
  states: ReadonlyMap<string, readonly UnitStateBody[]>
  /** The machines that are up, by ID. */
  machines: ReadonlyMap<string, Home & { ip: string; metadata: Readonly<Record<string, string>> }>
  /** By machine ID. A machine of an older release has none. */
  containers?: ReadonlyMap<string, MachineReport>
  /** The machines that this one's mesh cannot reach. fleet may still count them as up. */
  unreachable?: ReadonlySet<string>
}

/** `AppState` is an app as etcd held it at one index. */
export interface AppState {
  name: string
  /** Of the head. */
  index: number
  head: Head
  revisions: ReadonlyMap<number, Revision>
}

export type State = InstanceBody['state']

/** `Unit` is an instance that fleet knows. If it does not exist, it is destroyed and a machine still reports it. */
export interface Unit extends Instance {
  name: string
  exists: boolean
}

/** A global unit has the first of these that any of its machines has. */
const WORST_FIRST: readonly State[] = ['failed', 'restarting', 'starting', 'waiting', 'passed']
/** Each decision and each status asks dozens of times about a unit. A view gets a new body when the unit changes. */
const REQUIREMENTS = new WeakMap<UnitBody, Requirements>()

/** `stateOn` reads one machine's report. An inactive unit may only be waiting for Docker, so it has not passed. */
export function stateOn({ systemdActiveState, systemdSubState = '', reason = '' }: UnitStateBody): State {
  if (systemdActiveState === 'active') return 'passed'
  if (systemdSubState.includes('auto-restart')) return 'restarting'
  return systemdActiveState === 'failed' || reason !== '' ? 'failed' : 'starting'
}

/** `reportsOf` returns the report of each machine that should run a unit, or undefined where there is none yet. */
export function reportsOf(view: FleetView, name: string): (UnitStateBody | undefined)[] {
  const unit = view.units.get(name)
  if (unit === undefined) return []
  if (!REQUIREMENTS.has(unit)) REQUIREMENTS.set(unit, readRequirements(name, unit.options ?? []))
  const { isGlobal, metadata } = REQUIREMENTS.get(unit)!
  const states = view.states.get(name) ?? []
  return [...view.machines.values()]
    .filter(machine =>
      isGlobal ? matchesMetadata(metadata, machine.metadata) : machine.id === unit.machineID,
    )
    .map(({ id }) => states.find(({ machineID }) => machineID === id))
}

/** `stateOf` sums up a unit. */
export function stateOf(view: FleetView, name: string): State {
  const desired = view.units.get(name)?.desiredState
  if (desired !== undefined && desired !== 'launched') return 'stopped'
  const states = reportsOf(view, name).map(report => (report === undefined ? 'waiting' : stateOn(report)))
  return WORST_FIRST.find(state => states.includes(state)) ?? 'waiting'
}

/** `containerOf` returns a machine's word about the container of a unit. */
export function containerOf(view: FleetView, unit: string, machineId = ''): ContainerReport | undefined {
  return view.containers?.get(machineId)?.get(unit)
}

/** `isUnhealthy` tells whether a unit's check fails on any of its machines. systemd still calls such a unit active. */
export function isUnhealthy(view: FleetView, unit: string): boolean {
  return reportsOf(view, unit).some(
    report => containerOf(view, unit, report?.machineID)?.unhealthy !== undefined,
  )
}

/** `isHealthy` tells whether a unit has passed, and has not turned unhealthy since. */
export function isHealthy(view: FleetView, unit: string): boolean {
  return stateOf(view, unit) === 'passed' && !isUnhealthy(view, unit)
}

/** `isServing` tells whether a unit has its names. Without a health check that is some seconds before it has passed. */
export function isServing(view: FleetView, unit: string): boolean {
  const serves = (report: UnitStateBody | undefined): boolean =>
    report?.systemdSubState === 'start-post' && containerOf(view, unit, report.machineID)?.isServing === true
  return isHealthy(view, unit) || (stateOf(view, unit) === 'starting' && reportsOf(view, unit).every(serves))
}

/** `hasEnded` tells whether a container has ended with 0, after which its unit stays active. */
export function hasEnded(report: UnitStateBody | undefined): boolean {
  return report?.systemdActiveState === 'active' && report.systemdSubState === 'exited'
}

/** `unitsByService` lists an app's instances, each service's in the order of their numbers. The runs of jobs are left out. */
export function unitsByService(view: FleetView, app: string): Map<string, Unit[]> {
  const instances = unitsOf(view, app).filter(({ index }) => index < FIRST_RUN_INDEX)
  return Map.groupBy(instances, ({ service }) => service)
}

/** `runUnits` lists the units of an app's jobs. No deploy ends them. */
export function runUnits(view: FleetView, app: string): Unit[] {
  return unitsOf(view, app).filter(({ index }) => index >= FIRST_RUN_INDEX)
}

/** `unitsOf` lists the units of an app's instances and runs. */
export function unitsOf(view: FleetView, app: string): Unit[] {
  const units: Unit[] = []
  for (const name of new Set([...view.units.keys(), ...view.states.keys()])) {
    const instance = name.startsWith(`${app}.`) ? instanceOf(name) : undefined
    const exists = view.units.has(name)
    if (instance !== undefined && (exists || view.states.get(name)?.length))
      units.push({ ...instance, name, exists })
  }
  return units.sort((a, b) => a.index - b.index || a.since - b.since)
}

/** `namesOf` returns the names of a service's units. */
export function namesOf(app: string, { name, since, count }: Service): string[] {
  return Array.from({ length: count }, (_, at) => unitName({ app, service: name, since, index: at + 1 }))
}

/** `versionOf` finds the service that a unit was made from. The target goes first, since a new route changes no unit. */
export function versionOf({ revisions, head }: AppState, unit: Instance): Service | undefined {
  for (const { services = [] } of [revisions.get(head.target) ?? { services: [] }, ...revisions.values()]) {
    const found = services.find(({ name, since }) => name === unit.service && since === unit.since)
    if (found !== undefined) return found
  }
  return undefined
}
