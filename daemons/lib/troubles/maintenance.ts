import type { AppBody } from '../apps/shapes.ts'
import type { Trouble } from './shapes.ts'

/** Maintenance that lasts this long may have been forgotten. */
const USUAL_MS_MAX = 3_600_000

/** `maintenanceTroubles` warns of maintenance that lasts, and of a proxy that does not follow its switch. */
export function maintenanceTroubles({ name, maintenance, laggingProxies }: AppBody, now: number): Trouble[] {
  const troubles: Trouble[] = []
  if (maintenance !== undefined && now - maintenance.since >= USUAL_MS_MAX)
    troubles.push({
      key: `maintenance ${name}`,
      level: 'warn',
      what: `${name} has been in maintenance for over an hour`,
      why: 'Its visitors get a page with the status 503',
      since: maintenance.since,
      command: `fleetctl maintenance ${name} off`,
      alert: { kind: 'urgent' },
    })
  if (laggingProxies !== undefined)
    troubles.push({
      key: `maintenance proxies ${name}`,
      level: 'warn',
      what: `${name}: the proxy on ${laggingProxies.join(', ')} has not ${maintenance ? 'begun' : 'ended'} the maintenance`,
      why: 'That machine may run an earlier release, or its appd may be down',
      command: `fleetctl apps ${name}`,
    })
  return troubles
}
