// The rules of appd that fleetctl needs too.

import type { AlertsChange } from '#lib/alerts/shapes.ts'
import { changed, hookOf, NO_SETTINGS } from './alerts/settings.ts'

/** `alertHosts` checks a change as appd does, and returns its hosts: the rest of a URL is secret. @throws UserError */
export function alertHosts(change: AlertsChange): { to: string[]; ping: string | undefined } {
  const { to, ping } = changed(NO_SETTINGS, change, 0)
  return { to: to.map(url => hookOf(url).host), ping: ping === '' ? undefined : hookOf(ping).host }
}
