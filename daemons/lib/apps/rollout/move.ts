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

type Move = { kind: 'act'; steps: Step[] } | { kind: 'wait' } | { kind: 'finished' }

/** `nextMove` decides the next step of a service's rolling update. The first rule that fits applies. */
export function nextMove(app: AppState, service: Service, units: readonly Unit[], view: FleetView): Move {
  const { done = [], phase } = app.head
  const names = namesOf(app.name, service).filter(name => !done.includes(name))
  const present = units.filter(({ exists }) => exists)
  const old = present.filter(({ since }) => since !== service.since)
  const made = names.filter(name => view.units.has(name))
  const launches = names
    .filter(name => !view.units.has(name))
    .map((unit): Step => ({ kind: 'launch', unit, text: service.unit }))

  // 1. An old unit that is not active serves nobody, so it needs no replacement first.
  const inactive = old.filter(({ name }) => stateOf(view, name) !== 'passed')
  if (inactive.length > 0) return { kind: 'act', steps: destroying(inactive) }

  // 2. Stop-first: two versions must not share data or a port, whichever of them says so.
  if (old.some(unit => service.stopsFirst !== '' || stopsFirst(app, unit)))
    return { kind: 'act', steps: destroying(old) }

  // 3. The last step must have taken effect: a destroyed unit may still be stopping, and a new one may still fail.
  // A rollback ignores health checks, since its version may have been unhealthy before the roll-out.
  const isReady = (name: string): boolean =>
    phase === 'returning' ? stateOf(view, name) === 'passed' : isHealthy(view, name)
  if (present.length < units.length || !made.every(isReady)) return { kind: 'wait' }

  // 4. Start-first, one at a time: an old unit goes only if the count is met without it, and an unhealthy one goes first.
  const worst = old.find(({ name }) => isUnhealthy(view, name)) ?? old.at(-1)
  if (worst !== undefined) {
    const hasSurplus = old.length + made.length > names.length
    return { kind: 'act', steps: hasSurplus ? destroying([worst]) : launches.slice(0, 1) }
  }

  // 5. Scale up before down: a unit beyond the count may be the spare, which serves until the missing ones are healthy.
  const beyond = present.filter(({ since, index }) => since === service.since && index > service.count)
  const steps = launches.length > 0 ? launches : destroying(beyond)
  return steps.length > 0 ? { kind: 'act', steps } : { kind: 'finished' }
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
