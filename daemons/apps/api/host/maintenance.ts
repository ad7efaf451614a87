import { headForMaintenance, type MaintenanceOrder } from '#lib/apps/ingress/maintenance.ts'
import { isAppName } from '#lib/apps/names.ts'
import type { AppState, FleetView } from '#lib/apps/rollout/view.ts'
import { statusOf } from '#lib/apps/status/status.ts'
import { printable } from '#lib/printable.ts'
import { Refusal } from '../refusal.ts'
import { change, type Parts } from './apps.ts'
import type { Route } from './server.ts'

const BY_LENGTH_MAX = 100

/** `maintenanceRoute` switches an app's maintenance. The proxies follow its head. */
export function maintenanceRoute(parts: Parts): Route {
  const { store, fleet, ingress } = parts
  return {
    method: 'POST',
    path: '/v1/apps/*/maintenance',
    async answer(exchange, name) {
      const { isOn, page, by = '', isDryRun } = ((await exchange.json()) ?? {}) as MaintenanceOrder
      if (
        typeof isOn !== 'boolean' ||
        typeof by !== 'string' ||
        !['string', 'undefined'].includes(typeof page)
      )
        throw new Refusal(400, 'the request has an invalid isOn, page or by')
      const order = { isOn, by: printable(by.slice(0, BY_LENGTH_MAX)), ...(page !== undefined && { page }) }
      const headOf = (app: AppState, view: FleetView) =>
        headForMaintenance(app, order, { view, proxies: ingress.view(), now: Date.now() })
      if (!isDryRun) return exchange.send(await change(parts, name, headOf))
      const [app, view] = [isAppName(name) ? await store.read(name) : undefined, await fleet.look()]
      if (app === undefined) throw new Refusal(404, 'there is no such app', 'fleetctl apps lists them')
      exchange.send(statusOf({ ...app, head: headOf(app, view) }, view))
    },
  }
}
