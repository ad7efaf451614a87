// The ports, routes and certificates that apps ask of the proxies: docs/protocols/apps-ingress.md.

import type { Port, Revision, Route } from '../revision.ts'
import type { AppState } from '../rollout/view.ts'

export const LETS_ENCRYPT = 'https://acme-v02.api.letsencrypt.org/directory'
export const [HTTP_PORT, HTTPS_PORT] = [80, 443]

/** `Destination` is the service and port that a route or a published port leads to. */
export interface Destination {
  app: string
  service: string
  target: number
  /** Where the instances listen that are replacing those of `service`, if that is elsewhere. */
  successor?: { service: string; target: number }
}

export interface Wants {
  ports: (Port & Destination)[]
  routes: (Route & Destination)[]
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
  const rivals = new Map(present.map(app => [app.name, rivalOf(app)]))
  const ports = new Map<number, Wants['ports']>()
  const routes = new Map<string, Wants['routes'][number]>()
  const hosts: Wants['hosts'] = new Map()
  for (const revision of revisions) {
    const rival = rivals.get(revision.app)
    for (const port of revision.ports) {
      const others = ports.get(port.published) ?? []
      if (others.some(other => overlap(other.address, port.address))) continue
      const next = rival?.ports.find(
        one => one.published === port.published && overlap(one.address, port.address),
      )
      if (routes.size === 0 || !isWebPort(port))
        ports.set(port.published, [...others, leading(port, revision, next, rival)])
    }
    for (const route of revision.routes) {
      if (routes.has(route.host + route.path)) continue
      const next = rival?.routes.find(one => one.host === route.host && one.path === route.path)
      routes.set(route.host + route.path, leading(route, revision, next, rival))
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

/** `rivalOf` returns the revision whose instances may run beside those of `good`. */
function rivalOf({ head, revisions }: AppState): Revision | undefined {
  if (head.phase !== 'returning' && head.phase !== 'failed') return revisions.get(head.target)
  // The head does not name a roll-out that a user has turned back. Most are of the newest revision.
  return revisions.get(head.failure?.revision ?? head.last)
}

/** A service that the roll-out leaves alone keeps all its requests until the end. */
function leading<T extends Pick<Destination, 'service' | 'target'>>(
  way: T,
  own: Revision,
  next?: T,
  rival?: Revision,
): T & Destination {
  const kept = { ...way, app: own.app }
  if (next === undefined || (next.service === way.service && next.target === way.target)) return kept
  const [before, after] = [own, rival].map(
    one => one?.services.find(({ name }) => name === way.service)?.since,
  )
  return before === after ? kept : { ...kept, successor: { service: next.service, target: next.target } }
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
