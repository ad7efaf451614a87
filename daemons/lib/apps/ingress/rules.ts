// Redirects, guards and wildcard hosts, and how a revision keeps them from older releases: docs/protocols/apps-ingress.md.

import { hash } from 'node:crypto'
import type { Head } from '../head.ts'
import type { Choices, Guard, Revision, Route } from '../revision.ts'
import { isWildcardHost, wildcardOver } from './hosts.ts'
import { placeOf, readFrom } from './spelling.ts'

/**
 * An older appd reads neither x-routes nor `ruledRoutes`. Its deploy would drop those routes, and publish the ports that
 * they replace. It refuses a remembered route that is no host, and quotes it: so this one stops it, and says why.
 */
const OLDER_APPD_STOP = '(this machine is too old for the x-routes of this app; update it)'

type Routed = Pick<Revision, 'routes' | 'ruledRoutes'>

/** `allRoutes` returns the routes of a revision, or of an app's status. */
export function allRoutes({ routes, ruledRoutes = [] }: Routed): Route[] {
  return [...routes, ...ruledRoutes]
}

/** `isRuled` tells whether an older proxy must not see a route: it would serve it open, or refuse the whole app. */
export function isRuled({ host, guard, redirect }: Route): boolean {
  return guard !== undefined || redirect !== undefined || isWildcardHost(host)
}

/** `storedRoutes` returns the fields in which a revision holds its routes, and the flags that have chosen some. */
export function storedRoutes(
  all: readonly Route[],
  choices: Choices,
  isInFile: boolean,
): Routed & Pick<Revision, 'choices'> {
  const [routes, ruledRoutes] = [all.filter(route => !isRuled(route)), all.filter(isRuled)]
  if (ruledRoutes.length === 0 && !isInFile) return { choices, routes }
  const flags = Object.entries(choices.routes)
  const ruled = flags.filter(([from]) => ruledRoutes.some(({ host }) => host === readFrom(from)?.host))
  const others = flags.filter(flag => !ruled.includes(flag))
  return {
    choices: {
      ...choices,
      routes: { ...Object.fromEntries(others), [OLDER_APPD_STOP]: 'x-routes' },
      ...(ruled.length > 0 && { ruledRoutes: Object.fromEntries(ruled) }),
    },
    routes,
    ...(ruledRoutes.length > 0 && { ruledRoutes }),
  }
}

/** `rememberedChoices` reverses what `storedRoutes` does to the flags. */
export function rememberedChoices({ ruledRoutes, ...choices }: Choices): Choices {
  const { [OLDER_APPD_STOP]: _, ...routes } = choices.routes
  return { ...choices, routes: { ...routes, ...ruledRoutes } }
}

/** `routesAt` returns the routes that get the requests for a host: its own, or else those of the wildcard over it. */
export function routesAt<T extends Route>(host: string, routes: readonly T[]): T[] {
  const own = routes.filter(route => route.host === host)
  return own.length > 0 ? own : routes.filter(route => route.host === wildcardOver(host))
}

/** `openedHosts` returns the hosts that `old` guards, and that `next` serves to everybody. */
export function openedHosts(old: Routed | undefined, next: Routed): string[] {
  const [before, after] = [old === undefined ? [] : allRoutes(old), allRoutes(next)]
  return [...new Set([...before, ...after].map(({ host }) => host))].filter(
    host =>
      routesAt(host, before).some(({ guard }) => guard !== undefined) &&
      routesAt(host, after).some(({ guard }) => guard === undefined),
  )
}

/**
 * `withoutOpenRevisions` drops the revisions that would lift a guard of the one that runs. No rollback may go to them,
 * and an older appd would not know that.
 */
export function withoutOpenRevisions({ phase, good }: Head, revisions: readonly Revision[]): Revision[] {
  const running = phase === 'running' ? revisions.find(({ number }) => number === good) : undefined
  if (running?.ruledRoutes === undefined) return [...revisions]
  return revisions.filter(one => openedHosts(running, one).length === 0)
}

/** `withGuardsOf` gives an earlier revision the guards of the running one. It returns `earlier` if that has them. */
export function withGuardsOf(running: Revision | undefined, earlier: Revision): Revision {
  const guarded = (running?.ruledRoutes ?? []).filter(({ guard }) => guard !== undefined)
  if (running === undefined || guarded.length === 0) return earlier
  const old = allRoutes(earlier)
  // A guarded host that only a wildcard served then needs routes of its own.
  const covered = [...new Set(guarded.map(({ host }) => host))].flatMap(host =>
    routesAt(host, old).flatMap(route => (route.host === host ? [] : { ...route, host })),
  )
  const routes = [...old, ...covered].map(route => {
    const [now] = routesAt(route.host, allRoutes(running))
    return now?.guard === undefined ? route : withGuard(route, now.guard, now)
  })
  if (JSON.stringify(routes) === JSON.stringify(old)) return earlier
  // They decide whose address `allow` sees.
  const { trustedProxies } = running.choices
  const { trustedProxies: _, ...choices } = rememberedChoices(earlier.choices)
  return {
    ...earlier,
    ...storedRoutes(routes, { ...choices, ...(trustedProxies && { trustedProxies }) }, true),
  }
}

/** `withGuard` gives a route the guard of another revision. Passwords that have HTTPS there keep it. */
export function withGuard(route: Route, guard: Guard, other: Route | undefined): Route {
  return {
    ...route,
    guard,
    isPlain: route.isPlain && !(guard.users !== undefined && other?.isPlain === false),
  }
}

/** `circleFrom` returns the hosts through which a redirect leads back to itself, or nothing if it does not. */
export function circleFrom(start: Route, routes: readonly Route[]): string[] {
  const passed: Route[] = []
  // A redirect keeps the path, so a circle is found from that one of its routes which has the longest.
  for (let route: Route | undefined = start; route?.redirect !== undefined;) {
    if (passed.includes(route)) return route === start ? [...passed, start].map(({ host }) => host) : []
    passed.push(route)
    route = routesAt(route.redirect.host, routes)
      .filter(({ path }) => `${start.path}/`.startsWith(path.replace(/\/?$/, '/')))
      .sort((a, b) => placeOf(b).length - placeOf(a).length)[0]
  }
  return []
}

/**
 * `loginHash` returns the hash of `NAME:PASSWORD` as a browser sends it, in base64. The proxy computes it for each
 * request, where bcrypt would take 57 ms of its thread.
 */
export function loginHash(login: string, salt: string): string {
  return hash('sha256', Buffer.from(login).toString('base64') + salt)
}

/** `withoutSecrets` returns a route for a status. A fast hash would give a weak password away. */
export function withoutSecrets(route: Route): Route {
  if (route.guard === undefined) return route
  const { logins: _, ...guard } = route.guard
  return { ...route, guard }
}

/** `guardText` says who gets in, such as `only from 192.0.2.0/24, with the password of ann`. */
export function guardText({ allow, users }: Guard): string {
  const parts = [allow && `from ${allow.join(' or ')}`, users && `with the password of ${users.join(' or ')}`]
  return `only ${parts.filter(Boolean).join(', ')}`
}

/** `rulesText` returns what follows a route's destination in a plan or a status; `''` for a route without rules. */
export function rulesText({ guard, isCompressed }: Route): string {
  return `${isCompressed ? ', compressed' : ''}${guard === undefined ? '' : `, ${guardText(guard)}`}`
}
