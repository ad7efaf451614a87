// The ports, routes and certificates that apps ask of the proxies: docs/protocols/apps-ingress.md.

import type { Port, Revision, Route } from '../revision.ts'
import type { AppState } from '../rollout/view.ts'

export const LETS_ENCRYPT = 'https://acme-v02.api.letsencrypt.org/directory'
export const [HTTP_PORT, HTTPS_PORT] = [80, 443]

export interface Wants {
  ports: (Port & { app: string })[]
  routes: (Route & { app: string })[]
  /** By each host with HTTPS, the user's own certificate or the authority to ask. */
  hosts: Map<string, { pem: string } | { url: string }>
}

/** `wantsOf` merges the revisions in use. Where two ask for the same thing, the one that runs keeps it. */
export function wantsOf(apps: Iterable<AppState>): Wants {
  const present = [...apps]
    .filter(({ head }) => head.phase !== 'removing' && head.phase !== 'removed')
    .sort((a, b) => (a.name < b.name ? -1 : 1))
  const revisions = (['good', 'target'] as const).flatMap(which =>
    present.flatMap(({ head, revisions }) => revisions.get(head[which]) ?? []),
  )
  const ports = new Map<number, Wants['ports']>()
  const routes = new Map<string, Wants['routes'][number]>()
  const hosts: Wants['hosts'] = new Map()
  for (const revision of revisions) {
    const { app } = revision
    for (const port of revision.ports) {
      const others = ports.get(port.published) ?? []
      if (others.some(other => overlap(other.address, port.address))) continue
      if (routes.size === 0 || !isWebPort(port)) ports.set(port.published, [...others, { ...port, app }])
    }
    for (const route of revision.routes) {
      if (routes.has(route.host + route.path)) continue
      routes.set(route.host + route.path, { ...route, app })
      if (!route.isPlain && !hosts.has(route.host)) hosts.set(route.host, sourceOf(revision, route.host))
    }
  }
  // The order must not depend on the phase, or the end of a roll-out would reload the proxies.
  return {
    ports: sorted(ports).flatMap(([, some]) => some.toSorted((a, b) => (a.address < b.address ? -1 : 1))),
    routes: sorted(routes).map(([, route]) => route),
    hosts: new Map(sorted(hosts)),
  }
}

function sorted<K, V>(map: Map<K, V>): [K, V][] {
  return [...map].sort(([a], [b]) => (a < b ? -1 : 1))
}

/** `sourceOf` says where a revision takes the certificate of a host from. */
export function sourceOf({ choices }: Revision, host: string): { pem: string } | { url: string } {
  const { certificates = {}, acme = LETS_ENCRYPT } = choices
  return Object.hasOwn(certificates, host) ? { pem: certificates[host]! } : { url: acme }
}

/** `isWebPort` tells whether routes need this port. */
export function isWebPort({ published }: Port): boolean {
  return published === HTTP_PORT || published === HTTPS_PORT
}

/** `isWildcard` tells whether an address stands for all. */
export function isWildcard(address: string): boolean {
  return address === '' || address === '0.0.0.0' || address === '::'
}

/** `overlap` tells whether two listeners on one port would be in each other's way. */
export function overlap(a: string, b: string): boolean {
  if (a === b || a === '' || b === '') return true
  return a.includes(':') === b.includes(':') && (isWildcard(a) || isWildcard(b))
}

/** `urlOf` returns the address at which visitors reach a route. */
export function urlOf({ host, path, isPlain }: Route): string {
  return `${isPlain ? 'http' : 'https'}://${host}${path}`
}
