// An earlier release placed a service anywhere, although it needs a thing of one machine.

import type { Home } from '../head.ts'
import type { Revision } from '../revision.ts'
import { type AppState, type FleetView, unitsByService } from '../rollout/view.ts'
import { tiesOf } from '../translate/ties.ts'

/**
 * `spreadServices` returns, by service, the things that do not tie it to the home. It works where it runs, and the home
 * may lack them, so it is tied only if it runs there already.
 */
export function spreadServices(
  app: AppState | undefined,
  view: FleetView,
  home: Home | undefined,
): Map<string, string[]> {
  const services = app?.revisions.get(app.head.good)?.services ?? []
  const spread = new Map<string, string[]>()
  for (const service of services.filter(({ isAtHome, kind }) => !isAtHome && kind !== 'global')) {
    const things = tiesOf(service, services).map(({ thing }) => thing)
    if (things.length === 0) continue
    if (home === undefined || machinesOf(app!, service.name, view).some(({ id }) => id !== home.id))
      spread.set(service.name, things)
  }
  return spread
}

/** `spreadNotes` says which services may still start on a machine that lacks what they need, and how to end that. */
export function spreadNotes(app: AppState | undefined, { services }: Revision, view: FleetView): string[] {
  return services.flatMap(service => {
    if (app === undefined || service.isAtHome || service.kind === 'global') return []
    const things = tiesOf(service, services).map(({ thing }) => thing)
    if (things.length === 0) return []
    const machines = machinesOf(app, service.name, view)
    const wayOut =
      app.head.home === undefined && machines.length <= 1
        ? `To keep it on one, add --home ${machines[0]?.name ?? 'MACHINE'}`
        : 'Provide that on each, or undeploy the app and deploy it again to keep the service on the home'
    return `${service.name} needs ${things.join(', ')}, and runs on any machine, as it did so far. ${wayOut}`
  })
}

function machinesOf({ name }: AppState, service: string, view: FleetView): Home[] {
  const ids = (unitsByService(view, name).get(service) ?? []).flatMap(
    unit => view.units.get(unit.name)?.machineID || [],
  )
  return [...new Set(ids)].map(id => view.machines.get(id) ?? { id, name: id })
}
