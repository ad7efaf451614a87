// The ports, routes and certificates that apps ask of the proxies: docs/protocols/apps-ingress.md.

import type { Maintenance } from '../head.ts'
import type { Guard, Port, ProxyChoices, Revision, Route } from '../revision.ts'
import type { AppState } from '../rollout/view.ts'
import type { Deploys } from './records.ts'
import { allRoutes, withGuard } from './rules.ts'
import { placeOf } from './spelling.ts'

export const LETS_ENCRYPT = 'https://acme-v02.api.letsencrypt.org/directory'
export const [HTTP_PORT, HTTPS_PORT] = [80, 443]
/** Load balancers and DNS ask for this path, with any host. The extension's script `stop` looks for it. */
export const HEALTH_PATH = '/.well-known/orlop/health'

type Way = Pick<Route, 'service' | 'target' | 'protocol'>

/** `Destination` is the service and port that a route or a published port leads to, with the choices of their app. */
export interface Destination extends Way, ProxyChoices {
  app: string
  /** Where the instances listen that are replacing those of `service`, if that is elsewhere. */
  successor?: Way
  /** Requests wait, because the app's home restarts. */
  isHeld?: boolean
  maintenance?: Maintenance
}

type Source = { pem: string } | { url: string; deploys?: Deploys }

export interface Wants {
  ports: (Port & Destination)[]
  routes: (Route & Destination)[]
  /** By each host with HTTPS, the user's own certificate or the authority to ask. */
  hosts: Map<string, Source>
}

/** `inUse` returns the apps that are not removed, and their revisions: first those that run, then those that are to. */
export function inUse(apps: Iterable<AppState>): { present: AppState[]; revisions: Revision[] } {
  const present = [...apps]
    .filter(({ head }) => head.phase !== 'removing' && head.phase !== 'removed')
    .sort((a, b) => (a.name < b.name ? -1 : 1))
  const revisions = (['good', 'target'] as const).flatMap(which =>
    present.flatMap(({ head, revisions }) => revisions.get(head[which]) ?? []),
  )
  return { present, revisions }
}

/** `wantsOf` merges the revisions in use. Where two ask for the same thing, the one that runs keeps it. */
export function wantsOf(apps: Iterable<AppState>): Wants {
  const { present, revisions } = inUse(apps)
  const byName = new Map(present.map(app => [app.name, app]))
  const ports = new Map<number, Wants['ports']>()
  const routes = new Map<string, Wants['routes'][number]>()
  const hosts: Wants['hosts'] = new Map()
  const guards = guardsOf(present)
  for (const revision of revisions) {
    const app = byName.get(revision.app)!
    const [rival, choices] = [rivalOf(app), proxyChoicesOf(app)]
    for (const port of revision.ports) {
      const others = ports.get(port.published) ?? []
      if (others.some(other => overlap(other.address, port.address))) continue
      const next = rival?.ports.find(
        one => one.published === port.published && overlap(one.address, port.address),
      )
      if (routes.size === 0 || !isWebPort(port))
        ports.set(port.published, [...others, { ...leading(port, revision, next, rival), ...choices }])
    }
    for (const own of allRoutes(revision)) {
      const guarded = guards.get(own.host)
      // Only an older appd, which does not see the guard, lets another app have a route there.
      if (routes.has(own.host + own.path) || (guarded !== undefined && guarded.app !== app.name)) continue
      const next = rival && allRoutes(rival).find(one => placeOf(one) === placeOf(own))
      const route = guarded === undefined ? own : withGuard(own, guarded.guard, next)
      const successor = route.redirect || next?.redirect ? undefined : next
      routes.set(route.host + route.path, { ...leading(route, revision, successor, rival), ...choices })
      if (route.isPlain) continue
      const source: Source = hosts.get(route.host) ?? sourceOf(revision, route.host)
      if ('url' in source) source.deploys = { ...source.deploys, [app.name]: app.head.last }
      hosts.set(route.host, source)
    }
  }
  // The order must not depend on the phase, or the end of a roll-out would reload the proxies.
  return {
    ports: sorted(ports).flatMap(([, some]) => some.toSorted((a, b) => (a.address < b.address ? -1 : 1))),
    routes: sorted(routes).map(([, route]) => route),
    hosts: new Map(sorted(hosts)),
  }
}

/**
 * `guardsOf` returns the guard of each host. A host has one while any revision whose instances may run guards it, so a
 * new guard holds from the start of a roll-out, and an old one until its end. Of two, the target's counts.
 */
function guardsOf(apps: readonly AppState[]): Map<string, { app: string; guard: Guard }> {
  const guards = new Map<string, { app: string; guard: Guard }>()
  for (const app of apps)
    for (const revision of [
      app.revisions.get(app.head.target),
      app.revisions.get(app.head.good),
      rivalOf(app),
    ])
      for (const { host, guard } of revision?.ruledRoutes ?? [])
        if (guard !== undefined && !guards.has(host)) guards.set(host, { app: app.name, guard })
  return guards
}

/** `proxyChoicesOf` returns those of the target: they depend on no container, and its new routes may need them. */
export function proxyChoicesOf({ head, revisions }: AppState): ProxyChoices {
  const { trustedProxies, hasAccessLog } = revisions.get(head.target)?.choices ?? {}
  return { ...(trustedProxies && { trustedProxies }), ...(hasAccessLog && { hasAccessLog }) }
}

/** `rivalOf` returns the revision whose instances may run beside those of `good`. */
function rivalOf({ head, revisions }: AppState): Revision | undefined {
  if (head.phase !== 'returning' && head.phase !== 'failed') return revisions.get(head.target)
  // The head does not name a roll-out that a user has turned back. Most are of the newest revision.
  return revisions.get(head.failure?.revision ?? head.last)
}

/** A service that the roll-out leaves alone keeps all its requests until the end. */
function leading<T extends Way>(way: T, own: Revision, next?: T, rival?: Revision): T & Destination {
  const kept = { ...way, app: own.app }
  if (next === undefined) return kept
  const { service, target, protocol } = next
  if (service === way.service && target === way.target && protocol === way.protocol) return kept
  const [before, after] = [own, rival].map(
    one => one?.services.find(({ name }) => name === way.service)?.since,
  )
  return before === after ? kept : { ...kept, successor: { service, target, ...(protocol && { protocol }) } }
}

function sorted<K, V>(map: Map<K, V>): [K, V][] {
  return [...map].sort(([a], [b]) => (a < b ? -1 : 1))
}

/** `sourceOf` says where a revision takes the certificate of a host from. */
export function sourceOf(
  { choices }: Pick<Revision, 'choices'>,
  host: string,
): { pem: string } | { url: string } {
  const { certificates = {}, acme = LETS_ENCRYPT } = choices
  return Object.hasOwn(certificates, host) ? { pem: certificates[host]! } : { url: acme }
}

/** `needsKnownChoices` tells whether the proxy of an earlier release would serve these ways other than they ask. */
export function needsKnownChoices(ways: readonly (ProxyChoices & Pick<Route, 'protocol'>)[]): boolean {
  return ways.some(way => way.trustedProxies !== undefined || way.hasAccessLog || way.protocol !== undefined)
}

/** `isWebPort` tells whether routes need this port. */
export function isWebPort({ published }: Pick<Port, 'published'>): boolean {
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
