// The counts of instances that locksmith compares before and after a restart.

import type { AppState, FleetView } from '../rollout/view.ts'
import { statusOf } from '../status/status.ts'
import type { ServingBody } from './shapes.ts'

/** `servicesOf` counts the instances of all services but jobs. */
export function servicesOf(apps: Iterable<AppState>, view: FleetView): ServingBody['services'] {
  const present = [...apps].filter(({ head }) => head.phase !== 'removing')
  return Object.fromEntries(
    present.flatMap(app =>
      statusOf(app, view)
        .services.filter(({ kind }) => kind !== 'job')
        .map(({ name, ready, wanted, instances }) => {
          const stopped = instances.filter(({ unit, state }) => state === 'stopped' && view.units.has(unit))
          return [`${app.name}.${name}`, { ready, wanted: Math.max(0, wanted - stopped.length) }]
        }),
    ),
  )
}
