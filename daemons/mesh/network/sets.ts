// The contents of the firewall's sets for containers.

import { fieldsIn, fieldsOf } from '#lib/object.ts'
import { contains, isAddress, isNetwork, spanOf } from '../core/address.ts'
import type { View } from '../core/types.ts'
import type { Containers } from '../kernel/firewall.ts'
import type { Listing } from '../names/docker.ts'
import { trustedOf } from '../names/local.ts'
import { type Machine, placesOf } from '../names/machines.ts'
import { decodeReport, isNetworkName, type Report } from '../names/report.ts'
import { classesOf, type Endpoint, endpointsOf } from './classes.ts'
import type { Holding } from './holding.ts'
import { collide } from './lease.ts'

const SEEN_BLOCKS_MAX = 1_024
/** An interface that the firewall does not count as inside by itself. */
const NAMED_BRIDGE = /^(?!(lo|mesh0|docker0|cni0)$|br-)[\w.-]{1,15}$/

/** `Seen` is what this boot has learnt of other machines. It outlives meshd, so that a restart cuts off no container. */
export interface Seen {
  /** Also blocks that are gone: their packets must not leave by the default route. The newest are last. */
  readonly blocks: readonly string[]
  /** The last `networks` of each machine, by its key. */
  readonly networks: Readonly<Record<string, Report['networks']>>
  /** Likewise their containers, in the networks in which this machine has a labelled one. */
  readonly endpoints?: Readonly<Record<string, readonly Endpoint[]>>
}

export const NOTHING_SEEN: Seen = { blocks: [], networks: {} }

/** `decodeSeen` reads what `JSON.stringify` wrote. A damaged file counts as empty. */
export function decodeSeen(text: string): Seen {
  const { blocks, networks, endpoints } = fieldsIn(text)
  try {
    const entries = Object.entries(fieldsOf(networks))
    return {
      blocks: Array.isArray(blocks) ? blocks.filter(isNetwork) : [],
      networks: Object.fromEntries(
        entries.map(([key, networks]) => [key, decodeReport({ networks }).networks]),
      ),
      ...(endpoints !== undefined && { endpoints: decodeEndpoints(endpoints) }),
    }
  } catch {
    return NOTHING_SEEN
  }
}

function decodeEndpoints(value: unknown): Record<string, Endpoint[]> {
  const isEndpoint = (item: unknown): item is Endpoint => {
    const { network, address, composeNetworks = [] } = fieldsOf(item)
    return isNetworkName(network) && isAddress(address) && Array.isArray(composeNetworks)
  }
  const entries = Object.entries(fieldsOf(value))
  return Object.fromEntries(
    entries.map(([key, list]) => [key, Array.isArray(list) ? list.filter(isEndpoint) : []]),
  )
}

/** `withBlocks` adds blocks to those that were seen, and drops any that has a machine's address by now. */
export function withBlocks(
  seen: readonly string[],
  blocks: readonly string[],
  addresses: readonly string[],
): string[] {
  const present = new Set(blocks)
  const gone = seen.filter(
    block => !present.has(block) && !addresses.some(address => collide(block, address)),
  )
  return [...gone, ...present].slice(-SEEN_BLOCKS_MAX)
}

/**
 * `see` adds a view. A machine that has not answered this meshd yet keeps what it told the last one.
 *
 * @param filtered the Docker networks whose containers are to be kept
 */
export function see(
  seen: Seen,
  { self, peers }: Pick<View, 'self' | 'peers'>,
  machines: readonly Machine[],
  filtered: ReadonlySet<string> = new Set(),
): Seen {
  const silent = new Set(peers.filter(({ report }) => report.networks === undefined).map(({ key }) => key))
  const others = machines.filter(({ key }) => key !== self.key)
  const networks = others.map(({ key, report }) => [
    key,
    silent.has(key) ? (seen.networks[key] ?? {}) : report.networks,
  ])
  const endpoints = others
    .map(
      one =>
        [
          one.key,
          silent.has(one.key) ? (seen.endpoints?.[one.key] ?? []) : endpointsOf(one, filtered),
        ] as const,
    )
    .filter(([, list]) => list.length > 0)
  const blocks = machines.flatMap(({ block }) => block ?? [])
  const addresses = [self, ...peers].flatMap(({ addresses }) => addresses)
  return {
    blocks: withBlocks(seen.blocks, blocks, addresses),
    networks: Object.fromEntries(networks),
    ...(endpoints.length > 0 && { endpoints: Object.fromEntries(endpoints) }),
  }
}

/**
 * `containerSets` lets containers reach one another if their networks have the same name.
 *
 * @param machines this machine first; without a secret there are none
 */
export function containerSets(
  holding: Holding | undefined,
  machines: readonly Machine[],
  seen: Seen,
  listing: Listing,
): Containers {
  const [self, ...others] = machines
  // A machine that has lost its block to another must not send from it.
  const block = self === undefined || self.block === holding?.block ? holding?.block : undefined
  const flannel = holding !== undefined && holding.flannelPort !== null ? holding.network : undefined
  const pairs: [string, string][] = flannel !== undefined && block !== undefined ? [[flannel, block]] : []
  const ours = new Map(sharedIn(block ?? null, self?.report.networks ?? {}))
  for (const other of others) {
    if (flannel !== undefined && other.block !== null && collide(flannel, other.block)) continue
    const crossing = crossingAddresses(other)
    for (const [name, theirs] of sharedIn(other.block, seen.networks[other.key] ?? {})) {
      const subnet = ours.get(name)
      if (subnet === undefined) continue
      const sources = [theirs, ...(crossing.get(name) ?? []).filter(address => !contains(theirs, address))]
      for (const source of sources) pairs.push([source, subnet])
    }
  }
  const masquerade = holding?.masquerades ? holding.network : undefined
  return {
    range: seen.blocks,
    block,
    pairs,
    trusted: trustedOf(listing),
    masquerade,
    bridges: bridgesOf(listing, block),
    ...(listing.labelled && { classes: classesOf(listing, Object.values(seen.endpoints ?? {}).flat()) }),
  }
}

/**
 * A container in several networks sends to other machines from the address of its default route, whichever network it
 * means. So this returns, by network, all addresses of such members.
 */
function crossingAddresses({ report, block }: Machine): Map<string, string[]> {
  const crossing = new Map<string, string[]>()
  for (const instance of report.instances.filter(({ others }) => others !== undefined)) {
    const places = placesOf(instance, block)
    for (const [network] of places) {
      if (!crossing.has(network)) crossing.set(network, [])
      crossing.get(network)!.push(...places.map(([, address]) => address))
    }
  }
  return crossing
}

/** Returns the interfaces of the networks in a block that were given a name of their own. */
function bridgesOf({ networks }: Listing, block: string | undefined): string[] {
  return networks.flatMap(({ subnet, bridge = '' }) =>
    block !== undefined && contains(block, subnet) && NAMED_BRIDGE.test(bridge) ? [bridge] : [],
  )
}

/** A machine speaks only for its own block. Subnets that overlap would make nft refuse the whole set. */
function sharedIn(block: string | null, networks: Report['networks']): [string, string][] {
  const inside = Object.entries(networks).filter(([, subnet]) => block !== null && contains(block, subnet))
  let end = -1
  return inside
    .sort(([, a], [, b]) => spanOf(a).first - spanOf(b).first)
    .filter(([, subnet]) => {
      const { first, last } = spanOf(subnet)
      if (first <= end) return false
      end = last
      return true
    })
}
