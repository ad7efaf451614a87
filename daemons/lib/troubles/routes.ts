// The trouble of an app whose routes mostly answer 5xx.

import type { AppBody, ServiceBody } from '../apps/shapes.ts'
import { urlsText } from '../apps/traffic/text.ts'
import type { Trouble } from './shapes.ts'

/** `routeTroubles` returns at most one trouble, since the routes of an app mostly fail for one reason. */
export function routeTroubles(app: AppBody): Trouble[] {
  const { name, traffic, maintenance } = app
  const failing = traffic?.routes.filter(({ isFailing }) => isFailing) ?? []
  if (failing.length === 0) return []
  const urls = failing.flatMap(route => route.urls)
  const isEffect = maintenance !== undefined || explainsErrors(app)
  const total = (field: 'requests' | 'errors'): number => failing.reduce((sum, one) => sum + one[field], 0)
  return [
    {
      key: `routes ${name}`,
      level: 'bad',
      what: `${name}: ${urlsText(urls)} mostly ${urls.length === 1 ? 'answers' : 'answer'} 5xx`,
      why: `${total('errors')} of ${total('requests')} requests have failed in the last hour`,
      command: `fleetctl logs ${name}`,
      alert: { source: `routes ${name}`, ...(isEffect && { kind: 'effect' }) },
    },
  ]
}

/**
 * `explainsErrors` tells whether a service that is down accounts for the errors of a route to `routed`. Whoever stops
 * another service, such as the database, gets no alert about that, and may not know that visitors need it.
 */
export function explainsErrors({ services }: AppBody, routed?: string): boolean {
  return services.some(one => isDown(one) && (one.name === routed || !isStopped(one)))
}

/** `isStopped` tells whether a person has stopped all the instances that a service lacks. */
export function isStopped({ ready, wanted, instances }: ServiceBody): boolean {
  return ready + instances.filter(({ state }) => state === 'stopped').length >= wanted
}

function isDown({ kind, ready, wanted }: ServiceBody): boolean {
  return kind !== 'job' && ready === 0 && wanted > 0
}
