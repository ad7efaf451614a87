// The figures of routes, from the minutes of all proxies.

import { allRoutes } from '../ingress/rules.ts'
import { urlOf } from '../ingress/wants.ts'
import type { Route } from '../revision.ts'
import type { AppBody, AppsBody } from '../shapes.ts'
import type { Counts, Minute, RouteTraffic, SiteTraffic, TrafficBody } from './shapes.ts'

/** A stray error stays below the first, and a scanner's burst below the second. */
const FAILING = { errorsMin: 10, minutesMin: 3, shareMin: 1 / 2 }
/** The share is far below that of a failure, so that a route in between does not come and go. */
const RECOVERED = { requestsMin: 5, shareMax: 1 / 4 }

/** `counterOf` names what a route's requests are counted under. The name outlasts a change of the port. */
export function counterOf(app: string, { isPlain, redirect, service, guard, host }: Route): string {
  return [
    isPlain ? 'http' : 'https',
    redirect ? `${app}:redirect:${redirect.scheme ?? 'same'}:${redirect.host}` : `${app}.${service}`,
    ...(guard ? ['guard', host.replace(/^\*/, '_')] : []),
  ].join(':')
}

/** `routeTraffic` adds up what these machines have counted for the routes of an app. */
export function routeTraffic(
  app: string,
  routes: Parameters<typeof allRoutes>[0],
  sites: readonly SiteTraffic[],
): RouteTraffic[] {
  return [...Map.groupBy(allRoutes(routes), route => counterOf(app, route))].map(([counter, some]) => {
    const minutes = sites.flatMap(({ counters }) => counters[counter] ?? [])
    const { requests, errors, waitedMs } = sumOf(minutes)
    return {
      urls: some.map(urlOf).sort(),
      requests,
      errors,
      ...(requests > 0 && { latencyMs: Math.max(0, Math.round(waitedMs / requests)) }),
      ...(isFailing(minutes) && { isFailing: true }),
    }
  })
}

/** `withTraffic` gives an app its figures. An older appd has none. */
export function withTraffic(app: AppBody, body: TrafficBody | undefined): AppBody {
  return body && Object.hasOwn(body.apps, app.name) ? { ...app, traffic: body.apps[app.name]! } : app
}

/** `allWithTraffic` is `withTraffic` for a listing. */
export function allWithTraffic(listing: AppsBody, body: TrafficBody | undefined): AppsBody {
  return { ...listing, apps: listing.apps.map(app => withTraffic(app, body)) }
}

/** `sumOf` adds counts. */
export function sumOf(all: readonly Counts[]): Counts {
  const total = (field: keyof Counts): number => all.reduce((sum, one) => sum + one[field], 0)
  return { requests: total('requests'), errors: total('errors'), waitedMs: total('waitedMs') }
}

/**
 * Replays the hour, so that every machine comes to the same verdict without storing one. A minute without requests
 * says nothing, so a site with a visitor every few minutes is judged too.
 */
function isFailing(minutes: readonly Minute[]): boolean {
  const oldestFirst = [...Map.groupBy(minutes, ({ age }) => age)].sort(([a], [b]) => b - a)
  let [fails, bad, goodRequests] = [false, [] as Counts[], 0]
  for (const [, parts] of oldestFirst) {
    const minute = sumOf(parts)
    const share = minute.errors / minute.requests
    // Errors with a known cause must not raise a second alert when that cause is over.
    const isBad = share >= FAILING.shareMin && !parts.some(({ isExplained }) => isExplained)
    bad = isBad ? [...bad, minute] : []
    goodRequests = share <= RECOVERED.shareMax ? goodRequests + minute.requests : 0
    if (bad.length >= FAILING.minutesMin && sumOf(bad).errors >= FAILING.errorsMin) fails = true
    if (goodRequests >= RECOVERED.requestsMin) fails = false
  }
  return fails
}
