// Requests wait while an app's home restarts: docs/protocols/apps-rollout.md, "Planned restarts".

import { isRestarting } from '../../fleet/drain.ts'
import type { Destination, Wants } from '../ingress/wants.ts'
import type { Revision, Service } from '../revision.ts'
import { type AppState, type FleetView, namesOf, stateOf } from '../rollout/view.ts'

const FORMAT = 1

/** `Absence` names the services, as `APP.SERVICE`, that ran on a home when it began to restart. */
export type Absence = readonly string[]

/** `encodeAbsence` returns the value of a machine's key. */
export function encodeAbsence(services: Absence): string {
  return JSON.stringify({ format: FORMAT, services })
}

/** `decodeAbsence` returns undefined for a value that is damaged, or of a newer release. */
export function decodeAbsence(text: string): Absence | undefined {
  try {
    const { format, services } = JSON.parse(text)
    return format === FORMAT && services.every((one: unknown) => typeof one === 'string')
      ? services
      : undefined
  } catch {
    return undefined
  }
}

/** `runningAtHome` lists the services that run on a machine because it is their app's home. */
export function runningAtHome(machineId: string, apps: Iterable<AppState>, view: FleetView): Absence {
  return [...apps].flatMap(app =>
    atHomeOf(app, machineId)
      .filter(service => namesOf(app.name, service).some(unit => stateOf(view, unit) === 'passed'))
      .map(({ name }) => `${app.name}.${name}`),
  )
}

/** `stillAway` returns those services of an absence that have not passed again. */
export function stillAway(
  machineId: string,
  absence: Absence,
  apps: Iterable<AppState>,
  view: FleetView,
): Absence {
  const machine = view.machines.get(machineId)
  const isGone = machine === undefined || isRestarting(machine)
  const isStarting = (unit: string): boolean =>
    view.units.has(unit) && !['passed', 'stopped'].includes(stateOf(view, unit))
  return [...apps].flatMap(app =>
    atHomeOf(app, machineId)
      .filter(service => isGone || namesOf(app.name, service).some(isStarting))
      .map(({ name }) => `${app.name}.${name}`)
      .filter(key => absence.includes(key)),
  )
}

/** `heldServices` names the services whose requests must wait, as `APP.SERVICE`. */
export function heldServices(
  absences: ReadonlyMap<string, Absence>,
  apps: readonly AppState[],
  view: FleetView,
): string[] {
  const away = [...absences].flatMap(([id, absence]) => stillAway(id, absence, apps, view))
  return apps.flatMap(app => {
    const good = app.revisions.get(app.head.good)
    const isAffected = good?.services.some(({ name }) => away.includes(`${app.name}.${name}`))
    return isAffected ? dependentsOfHome(good!).map(name => `${app.name}.${name}`) : []
  })
}

/** `withHolds` marks the ports and routes of held services. */
export function withHolds(wants: Wants, held: readonly string[]): Wants {
  const marked = <T extends Destination>(way: T): T =>
    held.includes(`${way.app}.${way.service}`) ? { ...way, isHeld: true } : way
  return { ...wants, ports: wants.ports.map(marked), routes: wants.routes.map(marked) }
}

function atHomeOf({ head, revisions }: AppState, machineId: string): Service[] {
  if (head.home?.id !== machineId || head.phase === 'removing') return []
  return (
    revisions.get(head.good)?.services.filter(({ isAtHome, kind }) => isAtHome && kind === 'service') ?? []
  )
}

/** If no `depends_on` leads to the home, the file does not say which services need the data, and all may. */
function dependentsOfHome({ services }: Revision): string[] {
  const found = new Set(services.filter(({ isAtHome }) => isAtHome).map(({ name }) => name))
  const atHome = found.size
  for (const name of found) for (const one of services) if (one.dependsOn.includes(name)) found.add(one.name)
  return found.size > atHome ? [...found] : services.map(({ name }) => name)
}
