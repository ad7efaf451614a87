// The rules of x-routes that concern more than one route: a guard covers its whole host, and redirects must end.

import { isDeepStrictEqual } from 'node:util'
import { wildcardOver } from '../ingress/hosts.ts'
import { allRoutes, circleFrom, routesAt } from '../ingress/rules.ts'
import { flagValue, placeOf } from '../ingress/spelling.ts'
import type { Guard, Route } from '../revision.ts'
import type { Context } from './draft.ts'
import type { RouteEntry } from './route-entries.ts'

/** `withRules` gives each route the guard of its host, and each redirect its scheme. */
export function withRules(context: Context, entries: readonly RouteEntry[], bare: readonly Route[]): Route[] {
  const guards = guardsOf(context, entries)
  const isInFile = (host: string): boolean => entries.some(({ from }) => from.host === host)
  const routes = bare.map(route => {
    const { host, redirect } = route
    // Only the file can take a host out from under a guarded wildcard.
    const guard = guards.get(isInFile(host) ? host : (wildcardOver(host) ?? host))
    // Behind a balancer that ends TLS, visitors of an http:// route have HTTPS. So they keep what they have.
    const isPlain = redirect && routesAt(redirect.host, bare).some(({ isPlain }) => isPlain)
    return {
      ...route,
      ...(guard && { guard }),
      ...(redirect && !isPlain && { redirect: { scheme: 'https' as const, ...redirect } }),
    }
  })
  for (const route of routes) {
    const own = entries.find(({ from }) => placeOf(from) === placeOf(route))
    const circle = circleFrom(route, routes)
    if (circle.length > 0)
      context.report.refuse(
        `${own!.place}, redirect`,
        `it leads in a circle: ${circle.join(' -> ')}`,
        'Give one of them a service, by to',
      )
    if (route.guard !== undefined) checkGuard(context, route, own?.place ?? `--route ${placeOf(route)}`)
    else if (!isInFile(route.host)) checkFormerGuard(context, route)
    else if (guards.has(wildcardOver(route.host) ?? ''))
      context.report.note(
        `${route.host} is open to all: it has an entry of its own, so the guard of ${wildcardOver(route.host)} does not cover it`,
      )
  }
  return routes
}

function guardsOf({ report }: Context, entries: readonly RouteEntry[]): Map<string, Guard> {
  const guards = new Map<string, Guard>()
  for (const { from, guard, place } of entries) {
    if (guard === undefined) continue
    const field = `${place}, ${guard.allow === undefined ? 'users' : 'allow'}`
    const others = entries.filter(other => other.from.host === from.host)
    if (!isDeepStrictEqual(guards.get(from.host) ?? guard, guard))
      report.refuse(field, `an earlier entry guards ${from.host} in another way`, 'Guard a host in one entry')
    // Whoever writes this expects the rest of the host to stay open.
    else if (from.path !== '' && others.some(other => other.from.path === '' && other.guard === undefined))
      report.refuse(
        field,
        `it would guard all of ${from.host}, because a path has too many spellings`,
        `Give ${from.path} a host of its own, or guard the entry without a path`,
      )
    else guards.set(from.host, guard)
  }
  return guards
}

function checkGuard({ input, report }: Context, { guard, isPlain }: Route, place: string): void {
  const { trustedProxies = [] } = input.choices
  if (guard?.users !== undefined && isPlain && trustedProxies.length === 0)
    report.refuse(
      `${place}, users`,
      'on http:// everybody on the way can read the passwords',
      'Take http:// out, or name the balancer that ends TLS by --trusted-proxy',
    )
  const everybody = trustedProxies.find(network => network.endsWith('/0'))
  if (guard?.allow !== undefined && everybody !== undefined)
    report.refuse(
      `${place}, allow`,
      `--trusted-proxy ${everybody} lets everybody claim an allowed address`,
      'Trust only the addresses of your balancer',
    )
}

/** A remembered flag outlives its entry, as when a colleague deploys an older file. That must not open the host. */
function checkFormerGuard({ input: { running }, report }: Context, route: Route): void {
  if (!routesAt(route.host, running ? allRoutes(running) : []).some(({ guard }) => guard !== undefined))
    return
  report.refuse(
    `--route ${placeOf(route)}`,
    `${route.host} is guarded, and x-routes no longer has it`,
    `Put its entry back, without allow and users if it is to be open, or remove the route with --route ${flagValue(placeOf(route))}`,
  )
}
