// An app whose routes answer 503 with a page: docs/protocols/apps-ingress.md, "Maintenance".

import { UserError } from '../../errors.ts'
import type { Head } from '../head.ts'
import type { AppState, FleetView } from '../rollout/view.ts'
import type { AppBody } from '../shapes.ts'
import { type IngressView, markOf, type ProxyReport } from './records.ts'
import { type Wants, wantsOf } from './wants.ts'

/** HAProxy keeps a whole answer in one buffer, which has twice this. */
export const PAGE_BYTES_MAX = 32 * 1024

/** `MaintenanceOrder` is the body of `POST /v1/apps/APP/maintenance`, which answers with an `AppBody`. */
export interface MaintenanceOrder {
  isOn: boolean
  page?: string
  /** `USER@HOST`. */
  by?: string
  /** It refuses what it would refuse, and changes nothing. */
  isDryRun?: boolean
}

/** `whyNoPage` returns what is wrong with a page, or undefined. */
export function whyNoPage(page: string): string | undefined {
  if (Buffer.byteLength(page) > PAGE_BYTES_MAX) return `is larger than ${PAGE_BYTES_MAX / 1024} kB`
  if (page.trim() === '') return 'is empty'
  return page.includes('\0') || !page.isWellFormed() ? 'is not text in UTF-8' : undefined
}

/** `headForMaintenance` switches it. Nothing stands in the way of `off`. @throws UserError */
export function headForMaintenance(
  app: AppState,
  { isOn, page, by = '' }: MaintenanceOrder,
  { view, proxies, now }: { view: FleetView; proxies: IngressView; now: number },
): Head {
  const { maintenance: old, ...head } = app.head
  if (!isOn) return head
  const { name } = app
  if (wantsOf([app]).routes.length === 0)
    throw new UserError(`${name} has no route that could show a page`, `fleetctl stop ${name} stops the app`)
  const why = page === undefined ? undefined : whyNoPage(page)
  if (why !== undefined) throw new UserError(`the page ${why}`)
  const older = namesOf(view, proxies, report => report.maintenance === undefined)
  if (older.length > 0)
    throw new UserError(
      `the proxy on ${older.join(', ')} would go on serving ${name}`,
      'update the machines first',
    )
  // A new page must not put off the warning.
  return { ...head, maintenance: { since: old?.since ?? now, by: old?.by ?? by, ...(page && { page }) } }
}

/** `withMaintenance` marks the routes of the apps that are in maintenance. */
export function withMaintenance(wants: Wants, apps: ReadonlyMap<string, AppState>): Wants {
  const routes = wants.routes.map(route => {
    const { maintenance } = apps.get(route.app)?.head ?? {}
    return maintenance === undefined ? route : { ...route, maintenance }
  })
  return { ...wants, routes }
}

/** `marksOf` returns what a proxy with these routes reports. */
export function marksOf({ routes }: Wants): Record<string, string> {
  const byApp = new Map(routes.map(({ app, maintenance }) => [app, maintenance]))
  return Object.fromEntries([...byApp].flatMap(([app, one]) => (one ? [[app, markOf(one.page ?? '')]] : [])))
}

/** `maintenanceOf` returns the fields of an app's status. They do not have the page. */
export function maintenanceOf(
  app: AppState,
  view: FleetView,
  proxies: IngressView | undefined,
): Pick<AppBody, 'maintenance' | 'laggingProxies'> {
  const { name, head } = app
  // An older appd leaves the field in the head of an app that it undeploys.
  const own = head.phase === 'removing' || head.phase === 'removed' ? undefined : head.maintenance
  const mark = own && markOf(own.page ?? '')
  const lags = ({ maintenance = {} }: ProxyReport): boolean =>
    (Object.hasOwn(maintenance, name) ? maintenance[name] : undefined) !== mark
  const lagging = proxies && wantsOf([app]).routes.length > 0 ? namesOf(view, proxies, lags) : []
  return {
    ...(own && { maintenance: { since: own.since, by: own.by, hasPage: own.page !== undefined } }),
    ...(lagging.length > 0 && { laggingProxies: lagging }),
  }
}

function namesOf(
  view: FleetView,
  { reports }: IngressView,
  counts: (report: ProxyReport) => boolean,
): string[] {
  return [...view.machines.values()]
    .filter(({ id }) => reports.get(id)?.isInstalled && counts(reports.get(id)!))
    .map(({ name }) => name)
    .sort()
}
