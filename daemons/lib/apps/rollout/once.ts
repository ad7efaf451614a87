// Services that run once: docs/apps.md, "Work that runs once".

import type { Revision, Service } from '../revision.ts'
import { type FleetView, hasEnded, namesOf, reportsOf } from './view.ts'

/** `neverRestarts` tells whether a service has `restart: no`. */
export function neverRestarts({ unit }: Service): boolean {
  return /^Restart=no$/m.test(unit)
}

/** `isOneOff` tells whether an end with 0 is what a service is for. A port or a check says that it should serve. */
export function isOneOff(service: Service): boolean {
  const { Test = ['NONE'] } = (service.container?.Healthcheck ?? {}) as { Test?: string[] }
  return (
    service.kind === 'service' &&
    (neverRestarts(service) || (Test[0] === 'NONE' && !service.readyPorts?.length))
  )
}

/** `endedUnits` names the units of one-off services whose containers have ended with 0. */
export function endedUnits({ app, services }: Revision, view: FleetView): string[] {
  return services
    .filter(isOneOff)
    .flatMap(service => namesOf(app, service))
    .filter(unit => reportsOf(view, unit).some(hasEnded))
}

/** `doneWith` returns the field `done` of a head. It forgets the units that a revision lacks. */
export function doneWith({ app, services }: Revision, units: readonly string[]): { done?: string[] } {
  const done = services.flatMap(service => namesOf(app, service)).filter(unit => units.includes(unit))
  return done.length === 0 ? {} : { done }
}
