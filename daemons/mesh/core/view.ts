// What the kernel and the names get to see of the state.

import { numberOf, overlap, type Span, spanOf } from './address.ts'
import type { State } from './state.ts'
import {
  type Guard,
  isUp,
  type Member,
  type MemberView,
  type PeerView,
  type Roster,
  type Saved,
  type Settings,
  type View,
} from './types.ts'

type Place = Omit<MemberView, 'report'>

const NO_REPORT = {}
/** Views change with every container, rosters seldom. */
const PLACES = new WeakMap<Roster, readonly Place[]>()

/** `viewOf` takes a snapshot. */
export function viewOf(state: State): View {
  const { roster, own } = state
  const guard = guardOf(state.settings, { key: own.key, roster })
  const places = placesOf(roster)
  const others = places.filter(place => place.key !== own.key)
  const peers = others.map(({ key, name, machine, address, addresses, block, claimed }): PeerView => {
    const peer = state.peers.get(key)
    return {
      key,
      name,
      machine,
      address,
      addresses,
      block,
      claimed,
      report: peer?.report ?? NO_REPORT,
      state: peer?.state ?? 'guest',
      endpoint: state.endpoints.get(key) ?? null,
      routed: guard.closed || peer === undefined || isUp(peer.state) || peer.trialUntilMs !== undefined,
    }
  })
  return { ...guard, self: { ...places.find(place => place.key === own.key)!, report: state.report }, peers }
}

/** `guardOf` works without the daemon, so that the firewall can stand before the network does. */
export function guardOf(
  settings: Pick<Settings, 'guard' | 'allow'>,
  saved: Pick<Saved, 'key' | 'roster'> | undefined,
): Guard {
  const places = saved === undefined ? [] : placesOf(saved.roster)
  const members: string[] = []
  for (const place of places) if (place.key !== saved?.key) members.push(...place.addresses)
  return {
    closed: settings.guard === 'now' || saved?.roster.closed === true,
    allowed: [...new Set([...settings.allow, ...(saved?.roster.allowed.list ?? [])])],
    members,
    own: places.find(place => place.key === saved?.key)?.addresses ?? [],
  }
}

/** `placesOf` settles which member gets which address and block. All machines with one roster settle it alike. */
export function placesOf(roster: Roster): readonly Place[] {
  const places = PLACES.get(roster) ?? settle(roster.members)
  PLACES.set(roster, places)
  return places
}

function settle(members: readonly Member[]): Place[] {
  const all = members.flatMap(member => member.addresses)
  const claims = Map.groupBy(all, address => address)
  const taken: Span[] = all.map(spanOf)
  const ordered = members.map(member => ({ member, number: numberOf(member.addresses[0]!) }))
  ordered.sort((one, other) => one.number - other.number)
  return ordered.map(({ member: { key, name, machine, addresses, block } }) => {
    const span = block === null ? undefined : spanOf(block)
    const isFree = span !== undefined && !taken.some(other => overlap(span, other))
    if (isFree) taken.push(span)
    return {
      key,
      name,
      machine,
      address: addresses[0]!,
      addresses: addresses.filter((address, index) => index === 0 || claims.get(address)!.length === 1),
      block: isFree ? block : null,
      claimed: block,
    }
  })
}
