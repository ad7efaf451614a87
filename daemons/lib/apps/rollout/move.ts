// docs/protocols/apps-rollout.md, "Moving a service"

import type { Service } from '../revision.ts'
import { destroying, type Step } from './steps.ts'
import {
  type AppState,
  type FleetView,
  isHealthy,
  isUnhealthy,
  namesOf,
  stateOf,
  type Unit,
  versionOf,
} from './view.ts'

/** `stopsFirst` tells whether a unit must be gone before another version of its service starts. */
export function stopsFirst(app: AppState, unit: Unit): boolean {
  return (versionOf(app, unit)?.stopsFirst ?? 'its revision is gone') !== ''
}

/** `move` returns the next steps towards a service's version: none to wait, and undefined when it is finished. */
export function move(
  app: AppState,
  service: Service,
  units: readonly Unit[],
  view: FleetView,
): Step[] | undefined {
  const { done = [], phase } = app.head
  const names = namesOf(app.name, service).filter(name => !done.includes(name))
  const present = units.filter(({ exists }) => exists)
  const old = present.filter(({ since }) => since !== service.since)
  const made = names.filter(name => view.units.has(name))
  const launches = names
    .filter(name => !view.units.has(name))
    .map((unit): Step => ({ kind: 'launch', unit, text: service.unit }))

  const unwell = old.filter(({ name }) => stateOf(view, name) !== 'passed')
  if (unwell.length > 0) return destroying(unwell)
  if (old.some(unit => service.stopsFirst !== '' || stopsFirst(app, unit))) return destroying(old)
  const beyond = present.filter(({ since, index }) => since === service.since && index > service.count)
  // The way back must also end at a version that was unhealthy before the roll-out.
  const isReady = (name: string): boolean =>
    phase === 'returning' ? stateOf(view, name) === 'passed' : isHealthy(view, name)
  if (present.length < units.length || !made.every(isReady)) return []
  const worst = old.find(({ name }) => isUnhealthy(view, name)) ?? old.at(-1)
  if (worst !== undefined)
    return old.length + made.length > names.length ? destroying([worst]) : launches.slice(0, 1)
  // One beyond the count may be the spare, which serves until the missing ones have passed.
  const steps = launches.length > 0 ? launches : destroying(beyond)
  return steps.length > 0 ? steps : undefined
}
