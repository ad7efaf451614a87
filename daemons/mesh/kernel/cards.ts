// What the mesh concludes from a machine's cards and routes.

import { type Card, DEFAULT_ROUTE, type MainRoute } from './read.ts'
import { LINK } from './table.ts'

/** WireGuard's headers over IPv6, as wg-quick counts them. */
const OVERHEAD_BYTES = 80
const MTU_MAX = 1420

/** `localAddresses` returns the addresses of all cards but the mesh's own. */
export function localAddresses(cards: readonly Card[]): string[] {
  return cards.flatMap(({ name, addresses }) =>
    name === LINK ? [] : addresses.map(text => text.split('/')[0]!),
  )
}

/** `defaultSource` returns the source address of the default route, if there is one. */
export function defaultSource(cards: readonly Card[], routes: readonly MainRoute[]): string | undefined {
  const route = routes.find(({ to }) => to === DEFAULT_ROUTE)
  return route?.source ?? localAddresses(cards.filter(({ name }) => name === route?.card))[0]
}

/**
 * `tunnelMtu` returns the MTU that fits the cards with these addresses or a default route. Others do not count: Docker's
 * bridges have the tunnel's MTU, and would lower it at each start.
 */
export function tunnelMtu(
  cards: readonly Card[],
  routes: readonly MainRoute[],
  addresses: readonly string[],
): number {
  const carries = (card: Card): boolean =>
    localAddresses([card]).some(address => addresses.includes(address)) ||
    routes.some(route => route.to === DEFAULT_ROUTE && route.card === card.name)
  return Math.min(MTU_MAX, ...cards.filter(carries).map(({ mtu }) => mtu - OVERHEAD_BYTES))
}
