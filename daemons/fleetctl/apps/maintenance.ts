// fleetctl's lines about maintenance.

import { portName } from '#lib/apps/access/published.ts'
import { allRoutes } from '#lib/apps/ingress/rules.ts'
import { urlOf } from '#lib/apps/ingress/wants.ts'
import type { AppBody } from '#lib/apps/shapes.ts'
import { clockText } from '#lib/text/words.ts'

/** `maintenancePlan` shows a switch. `page` names the user's file, and is `''` for none. */
export function maintenancePlan(app: AppBody, isOn: boolean, page: string): string[] {
  const { name, published = [] } = app
  const what = isOn ? `is to answer 503, with ${page || "Orlop's own page"}` : 'is to be served again'
  const ports = [...new Set(published.map(portName))]
  return [
    `${name}:`,
    ...allRoutes(app)
      .filter(({ redirect }) => redirect === undefined)
      .map(route => `  ~ ${urlOf(route)} ${what}`),
    ...(isOn && ports.length > 0 ? [`note: what is published stays open: ${ports.join(', ')}`] : []),
  ]
}

/** `maintenanceLines` tells of an app's maintenance, and of the proxies that do not follow it. */
export function maintenanceLines({ name, maintenance, laggingProxies }: AppBody, now: number): string[] {
  const lines: string[] = []
  if (maintenance !== undefined) {
    const { since, by } = maintenance
    const begun = `since ${clockText(since, now)} UTC${by && `, by ${by}`}`
    lines.push(`MAINTENANCE ${begun}: the routes answer 503 until fleetctl maintenance ${name} off`)
  }
  if (laggingProxies !== undefined)
    lines.push(
      `the proxy on ${laggingProxies.join(', ')} has not ${maintenance ? 'begun' : 'ended'} the maintenance`,
    )
  return lines
}
