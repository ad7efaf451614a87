// The part of a plan about guarded hosts.

import { isDeepStrictEqual } from 'node:util'
import { portName, portWay, publishedOf } from '../access/published.ts'
import { isLoopback } from '../access/reach.ts'
import { wildcardOver } from '../ingress/hosts.ts'
import { allRoutes, circleFrom, openedHosts } from '../ingress/rules.ts'
import { placeOf } from '../ingress/spelling.ts'
import type { Revision, Route } from '../revision.ts'

/** `ruleClash` says why a route cannot stand beside those of other apps, if their rules or its own forbid it. */
export function ruleClash(
  route: Route,
  own: readonly Route[],
  others: readonly (Route & { app: string })[],
): string | undefined {
  for (const other of others) {
    if (isUnder(other, route))
      return `allow and users guard a whole host, and the app ${other.app} has the route ${placeOf(other)}. Choose another host`
    if (isUnder(route, other)) return `the app ${other.app} guards all of ${other.host}. Choose another host`
  }
  const circle = circleFrom(route, [...own, ...others])
  return circle.length === 0
    ? undefined
    : `with the redirects of other apps it leads in a circle: ${circle.join(' -> ')}. Redirect to another host`
}

/** An exact host wins over a wildcard, so another app could open a part of a guarded one. */
function isUnder(route: Route, { host, guard }: Route): boolean {
  if (guard === undefined) return false
  return route.host === host || (wildcardOver(route.host) === host && route.guard === undefined)
}

function bypassNotes(revision: Revision): string[] {
  const routes = allRoutes(revision)
  const guarded = routes.filter(({ guard }) => guard !== undefined)
  if (guarded.length === 0) return []
  const open = routes.filter(
    ({ guard, redirect, service }) => !guard && !redirect && guarded.some(one => one.service === service),
  )
  // Any service may be the one that a guarded proxy of the app passes its requests to.
  const ways = [
    ...outerPorts(revision).map(port => `${portName(port)} ${portWay(port)}`),
    ...open.map(route => `${placeOf(route)} -> ${route.service}:${route.target}`),
  ]
  const hosts = [...new Set(guarded.map(({ host }) => host))].join(', ')
  return ways.map(way => `${way} passes by the guard of ${hosts}`)
}

/** `guardNotes` names the ways into an app that pass by its guards, and what loses or gains one. */
export function guardNotes(old: Revision | undefined, next: Revision): string[] {
  if (old === undefined) return bypassNotes(next)
  const guarded = allRoutes(old).filter(({ guard }) => guard !== undefined)
  const had = outerPorts(old).map(portName)
  // A route replaces the publication of its port, which comes back when the entry leaves the file.
  const ports = outerPorts(next).filter(
    port => !had.includes(portName(port)) && guarded.some(({ service }) => service === port.service),
  )
  return [
    ...openedHosts(old, next).map(host => `${host} LOSES ITS GUARD, and is open to all`),
    ...ports.map(port => `${portName(port)} opens ${port.service} WITHOUT THE GUARD that it has now`),
    ...openedHosts(next, old).map(
      host =>
        `${host} is guarded from now on, unless the roll-out fails. After it, no rollback goes to a revision without the guard`,
    ),
    ...bypassNotes(next),
  ]
}

/** `formerGuardNotes` warns of a rollback that brings back passwords or addresses, which may have been taken out for a reason. */
export function formerGuardNotes(left: Revision | undefined, target: Revision): string[] {
  const guardAt = (host: string, revision: Revision) =>
    allRoutes(revision).find(route => route.host === host)?.guard
  const hosts = new Set(allRoutes(target).flatMap(({ host, guard }) => (guard === undefined ? [] : host)))
  return [...hosts]
    .filter(host => left !== undefined && !isDeepStrictEqual(guardAt(host, left), guardAt(host, target)))
    .map(host => `${host} GETS BACK THE PASSWORDS AND ADDRESSES of revision ${target.number}`)
}

function outerPorts(revision: Revision): ReturnType<typeof publishedOf> {
  return publishedOf(revision).filter(({ address }) => !isLoopback(address))
}
