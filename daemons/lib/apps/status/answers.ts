// A routed service without a health check is judged by its answers: docs/apps.md, "Health".

import type { Head } from '../head.ts'
import { allRoutes } from '../ingress/rules.ts'
import { placeOf } from '../ingress/spelling.ts'
import { urlOf } from '../ingress/wants.ts'
import type { Instance } from '../names.ts'
import type { BadAnswer } from '../reports.ts'
import type { Revision, Route, Service } from '../revision.ts'
import type { AppState } from '../rollout/view.ts'
import { shownLines } from './lines.ts'

/** An app may have hundreds of hosts, and must not get a request for each at once. */
const ROUTES_PER_SERVICE_MAX = 8
const WORDS_LENGTH_MAX = 160
/** A new version may answer with an error for this long, since some do until their caches or connections are ready. */
const ERROR_MS_MAX = 90_000
/** With 502, 503 and 504, or without an answer, it says itself that it is not ready, and gets longer. */
const UNAVAILABLE_MS_MAX = 5 * 60_000
const UNAVAILABLE = [502, 503, 504]
const ENTITIES: Record<string, string> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'", nbsp: ' ' }

/** `Answer` is what a service says to a GET of its route. Only an error has its `page`, as far as that was read. */
export type Answer =
  | { kind: 'good'; status: number }
  | { kind: 'error'; status: number; page: string }
  | { kind: 'none'; why: string }

/** `askedRoutes` returns the routes of a revision that lead to a service, but only the first few of each service. */
function askedRoutes(revision: Revision): Route[] {
  const served = allRoutes(revision).filter(({ redirect }) => redirect === undefined)
  return [...Map.groupBy(served, ({ service }) => service).values()].flatMap(routes =>
    routes.slice(0, ROUTES_PER_SERVICE_MAX),
  )
}

/** `routesToCompare` returns the routes of the good revision whose answers a roll-out has to know before it begins. */
export function routesToCompare(app: AppState): Route[] {
  const [good, target] = [app.revisions.get(app.head.good), app.revisions.get(app.head.target)]
  if (good === undefined || target === undefined) return []
  const judged = target.services.filter(service => isNewIn(good, service) && !hasHealthCheck(service))
  const places = askedRoutes(target)
    .filter(route => judged.some(({ name }) => name === route.service))
    .map(placeOf)
  return allRoutes(good).filter(route => route.redirect === undefined && places.includes(placeOf(route)))
}

/** `routesToShow` returns the routes whose errors a deploy tells at its end. No health check has spoken for them. */
export function routesToShow(revision: Revision): Route[] {
  const unchecked = revision.services.filter(service => !hasHealthCheck(service))
  return askedRoutes(revision).filter(route => unchecked.some(({ name }) => name === route.service))
}

/** `withAnswered` records in a head that these routes have answered well before its roll-out. */
export function withAnswered(head: Head, routes: readonly Route[]): Head {
  const { answered: _, ...rest } = head
  if (routes.length === 0) return rest
  return { ...rest, answered: { good: head.good, target: head.target, routes: routes.map(placeOf) } }
}

/**
 * `routesToPass` returns the routes that an instance must answer well before it gets visitors. There are none outside a
 * roll-out, in its rollback, and for a version of the good revision: nothing better could take its place.
 */
export function routesToPass({ head, revisions }: AppState, instance: Instance): Route[] {
  const { phase, answered } = head
  const [good, target] = [revisions.get(head.good), revisions.get(head.target)]
  if ((phase !== 'rolling' && phase !== 'watching') || good === undefined || target === undefined) return []
  // An older release leaves the record of an earlier roll-out in the head.
  if (answered?.good !== head.good || answered.target !== head.target) return []
  const service = target.services.find(one => one.name === instance.service && one.since === instance.since)
  if (service === undefined || !isNewIn(good, service) || !Array.isArray(answered.routes)) return []
  return askedRoutes(target).filter(
    route => route.service === service.name && answered.routes.includes(placeOf(route)),
  )
}

/** `patienceFor` returns how long a new version may give this answer before its roll-out fails. */
export function patienceFor(answer: Answer): number {
  return answer.kind === 'error' && !UNAVAILABLE.includes(answer.status) ? ERROR_MS_MAX : UNAVAILABLE_MS_MAX
}

/** `badAnswerOf` words an answer, and returns undefined for a good one. A page may show a password of the service. */
export function badAnswerOf(route: Route, answer: Answer, service?: Service): BadAnswer | undefined {
  if (answer.kind === 'good') return undefined
  if (answer.kind === 'none') return { text: `${urlOf(route)} gives no answer (${answer.why})`, words: '' }
  const instance = { app: '', service: route.service, since: 0, index: 0 }
  const [line = ''] = shownLines([wordsIn(answer.page)], instance, service)
  const words = line.length > WORDS_LENGTH_MAX ? `${line.slice(0, WORDS_LENGTH_MAX)}…` : line
  return { text: `${urlOf(route)} answers ${answer.status}`, words: words.toWellFormed() }
}

/** Returns a page's first heading, or else its text, or else its title. No pattern here reads a page more than once. */
function wordsIn(page: string): string {
  const markup = page.replace(/<(script|style|svg)\b.*?(<\/\1>|$)|<!--.*?(-->|$)/gis, ' ')
  const inside = (tag: string): string =>
    new RegExp(`<${tag}\\b[^<>]*>(.*?)(</${tag}>|$)`, 'is').exec(markup)?.[1] ?? ''
  const textOf = (part: string): string =>
    part
      .replace(/<[/!?a-z][^<>]*>/gi, ' ')
      .replace(/&(#x[\da-f]{1,5}|#\d{1,6}|[a-z]{2,4});/gi, (entity, name: string) =>
        name.startsWith('#') ? String.fromCodePoint(Number(`0${name.slice(1)}`)) : (ENTITIES[name] ?? entity),
      )
      .replace(/\s+/g, ' ')
      .trim()
  return textOf(inside('h1')) || textOf(inside('body')) || textOf(markup)
}

function isNewIn(good: Revision, { name, since }: Service): boolean {
  return !good.services.some(old => old.name === name && old.since === since)
}

function hasHealthCheck({ container, image }: Service): boolean {
  const [kind] = (container.Healthcheck as { Test?: string[] } | undefined)?.Test ?? []
  return kind === undefined ? image.facts?.hasHealthCheck === true : kind !== 'NONE'
}
