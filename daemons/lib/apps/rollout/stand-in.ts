// Serving in place of an unreachable machine: docs/protocols/apps-rollout.md, "Stand-ins".

import { unitName } from '../names.ts'
import type { Revision, Service } from '../revision.ts'
import { isAtWork, machineOf, mobilityOf, placesFor } from './relocate.ts'
import { type FleetView, isHealthy, namesOf } from './view.ts'

/** A stand-in has this number plus that of its instance, so that no count makes it an instance. */
const STAND_IN_BASE = 100

/**
 * `standInsOf` returns the stand-ins that a service needs, with their texts by name. The mesh notices a dead machine
 * long before its heartbeat expires. It may be wrong, so nothing is destroyed on its word: it only adds instances.
 */
export function standInsOf(good: Revision, service: Service, view: FleetView): Map<string, string> {
  const standIns = new Map<string, string>()
  // A stand-in's reservation could keep fleet from placing the instance itself.
  const isFree = service.stopsFirst === '' && !/^(Memory|CPU)Reservation=/m.test(service.unit)
  if (!isFree || mobilityOf(good, service).kind === 'stays') return standIns
  const units = namesOf(good.app, service)
  const isLost = (machineId: string): boolean => view.unreachable?.has(machineId) === true
  const nameAt = (at: number): string =>
    unitName({ app: good.app, service: service.name, since: service.since, index: STAND_IN_BASE + at + 1 })
  const needed = units.flatMap((unit, at) => {
    const isMissed = view.units.has(nameAt(at)) && !isHealthy(view, unit)
    return isAtWork(view, unit) && (isLost(machineOf(view, unit)) || isMissed) ? nameAt(at) : []
  })
  if (needed.length === 0) return standIns

  const places = placesFor(good.app, service, view).filter(id => !isLost(id))
  const taken = [...units, ...needed].map(unit => machineOf(view, unit))
  const loadOf = (id: string): number => taken.filter(other => other === id).length
  for (const name of needed) {
    const pinned = view.units.get(name)?.options?.find(option => option.name === 'MachineID')?.value
    // fleet still counts the unreachable machine as alive, and would choose it.
    const [place] = pinned === undefined ? places.toSorted((a, b) => loadOf(a) - loadOf(b)) : [pinned]
    if (place === undefined || isLost(place) || !view.machines.has(place)) continue
    if (pinned === undefined) taken.push(place)
    standIns.set(name, `${service.unit.replace(/^Spread=.*\n/m, '')}MachineID=${place}\nTemporary=true\n`)
  }
  return standIns
}
