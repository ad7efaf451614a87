// The figures of routes, for people.

import { counted } from '../../text/words.ts'
import type { AppTraffic, RouteTraffic } from './shapes.ts'

/** `urlsText` returns the first of the routes that are counted together, and how many others there are. */
export function urlsText([first, ...others]: readonly string[]): string {
  return others.length === 0 ? `${first}` : `${first} and ${others.length} more`
}

/** `errorsText` returns such as `12 (3 %)`. The share is never rounded to none or to all. */
export function errorsText({ requests, errors }: RouteTraffic): string {
  if (errors === 0) return '0'
  const percent = Math.floor((100 * errors) / requests)
  return `${errors} (${percent === 0 ? '<1' : percent} %)`
}

/** `latencyText` returns such as `85 ms` or `1.2 s`. */
export function latencyText({ latencyMs }: RouteTraffic): string {
  if (latencyMs === undefined) return '-'
  return latencyMs < 1000 ? `${latencyMs} ms` : `${(latencyMs / 1000).toFixed(1)} s`
}

/** `trafficText` has all figures of a route. */
export function trafficText(route: RouteTraffic): string {
  if (route.requests === 0) return 'no requests in the last hour'
  return `${counted(route.requests, 'request')} in the last hour · 5xx: ${errorsText(route)} · latency: ${latencyText(route)}`
}

/** `uncountedLines` names the machines whose requests the figures lack. */
export function uncountedLines({ silent, older }: AppTraffic): string[] {
  return [
    ...(silent ? [`requests through ${silent.join(', ')} are missing: appd does not answer there`] : []),
    ...(older ? [`requests through ${older.join(', ')} are missing until an update`] : []),
  ]
}
