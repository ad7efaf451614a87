// The blocks that machines may lease: those of the mesh's range, or of flannel's configuration.

import { UserError } from '#lib/errors.ts'
import { fieldsOf, isObject, jsonIn } from '#lib/object.ts'
import {
  addressOf,
  contains,
  isAddress,
  isUnicast,
  numberOf,
  overlap,
  type Span,
  spanOf,
} from '../core/address.ts'
import type { Fields } from '../core/fields.ts'
import { DEFAULTS } from '../core/settings.ts'
import type { Card, MainRoute } from '../kernel/read.ts'
import { isPort } from '../names/report.ts'

export const MESH_PREFIX = '/_orlop/mesh'
const MESH_BLOCK_LENGTH = 21
/** A smaller block has no address for a container beside that of the bridge. */
const BLOCK_LENGTH_MAX = 30
/** The ports of flannel's backends, which users' firewalls have open. */
const BACKEND_PORTS = new Map([
  ['udp', 8285],
  ['vxlan', 8472],
])
const WIREGUARD_PORT = 51_820
/** The interfaces of the mesh, of Docker and of CNI, which have parts of the pool by right. */
const OWN_CARD = /^(mesh0|docker0|br-[0-9a-f]{12}|docker_gwbridge|cni0)$/

export interface Pool {
  /** The directory in etcd that has `subnets`. */
  readonly prefix: string
  readonly network: string
  /** The prefix length of a block. */
  readonly length: number
  /** From the start of the first block to the end of the last. */
  readonly span: Span
  /** WireGuard's port for flannel without a secret. Null unless the pool is flannel's. */
  readonly flannelPort: number | null
}

/** `meshPool` returns the /21s of a range, but for the first. */
export function meshPool(range: string): Pool {
  const { first, last } = spanOf(range)
  const span = { first: first + sizeOf(MESH_BLOCK_LENGTH), last }
  return { prefix: MESH_PREFIX, network: range, length: MESH_BLOCK_LENGTH, span, flannelPort: null }
}

/** `flannelPool` reads the value of `PREFIX/config`. @throws UserError that names the key and the field */
export function flannelPool(text: string, prefix: string): Pool {
  const invalid = (field: string, advice: string) =>
    new UserError(`${prefix}/config: invalid ${field}`, advice)
  const value = jsonIn(text)
  if (!isObject(value)) throw invalid('JSON', 'write an object such as {"Network":"10.1.0.0/16"}')
  const config = lowerKeys(value)
  const network = networkIn(config.network)
  if (network === undefined)
    throw invalid('Network', 'write a unicast network from /8 to /28, such as 10.1.0.0/16')
  const networkLength = Number(network.split('/')[1])
  // As in flannel, 0 means unset, and a small network is cut into four.
  const length = config.subnetlen || Math.max(24, networkLength + 2)
  if (
    typeof length !== 'number' ||
    !Number.isInteger(length) ||
    length <= networkLength ||
    length > BLOCK_LENGTH_MAX
  )
    throw invalid('SubnetLen', `write a number from ${networkLength + 1} to ${BLOCK_LENGTH_MAX}`)
  const size = sizeOf(length)
  const whole = spanOf(network)
  const bound = (field: string, otherwise: number): number => {
    const address = config[field.toLowerCase()] ?? addressOf(otherwise)
    if (isAddress(address) && overlap(whole, spanOf(address)) && numberOf(address) % size === 0)
      return numberOf(address)
    throw invalid(field, `write the first address of a /${length} in ${network}`)
  }
  const first = bound('SubnetMin', whole.first + size)
  const last = bound('SubnetMax', whole.last + 1 - size) + size - 1
  if (last < first) throw invalid('SubnetMax', `write ${addressOf(first)} or a later address`)
  const { type = 'udp', port } = lowerKeys(fieldsOf(config.backend))
  if (typeof type !== 'string') throw invalid('Backend.Type', 'write a name such as "vxlan"')
  const flannelPort = port || (BACKEND_PORTS.get(type.toLowerCase()) ?? WIREGUARD_PORT)
  if (!isPort(flannelPort)) throw invalid('Backend.Port', 'write a number from 1 to 65535')
  return { prefix, network, length, span: { first, last }, flannelPort }
}

/** `hasBlock` says whether a valid network is one of the pool's blocks. */
export function hasBlock({ length, span }: Pool, block: string): boolean {
  const { first, last } = spanOf(block)
  return block.endsWith(`/${length}`) && span.first <= first && last <= span.last
}

/** `freeBlocks` gives the blocks that overlap nothing taken, from the lowest. It jumps over what is taken. */
export function* freeBlocks({ length, span }: Pool, taken: readonly string[]): Generator<string> {
  const size = sizeOf(length)
  const end = { first: span.last + 1, last: span.last + 1 }
  let at = span.first
  for (const { first, last } of [...taken.map(spanOf), end].sort((a, b) => a.first - b.first)) {
    for (; at + size <= Math.min(first, end.first); at += size) yield `${addressOf(at)}/${length}`
    at = Math.max(at, Math.ceil((last + 1) / size) * size)
  }
}

/** `LocalNetworks` holds what this machine reaches without the mesh. */
export interface LocalNetworks {
  readonly cards: readonly Card[]
  readonly routes: readonly MainRoute[]
  /** The block that the machine has. What lies within it is Docker's, whatever its interface is called. */
  readonly held: string | undefined
}

/**
 * `checkOverlap` refuses a pool whose blocks would hide a network of this machine. Only the blocks count, so
 * `SubnetMin` and `SubnetMax` can make a wide `Network` fit.
 *
 * @throws UserError that names both
 */
export function checkOverlap(pool: Pool, local: LocalNetworks): void {
  const [use] = usesOf(pool, local)
  if (use !== undefined)
    throw new UserError(`the range ${pool.network} overlaps ${use.words}`, adviceFor(pool, 'another'))
}

/**
 * `networksToAvoid` returns the networks of this machine that a new block must not overlap. Nobody chose the default
 * range, so it makes room for them. Another range is refused, since its owner knows a better one.
 *
 * @throws UserError that names both, if the range is refused or has no block left
 */
export function networksToAvoid(pool: Pool, local: LocalNetworks): Use[] {
  const uses = usesOf(pool, local)
  const isDefault = pool.flannelPort === null && pool.network === DEFAULTS.range
  const networks = uses.map(({ network }) => network)
  if (!isDefault || freeBlocks(pool, networks).next().done) checkOverlap(pool, local)
  return uses
}

interface Use {
  readonly network: string
  /** Such as `the address 10.0.0.5/8 of eth1`. */
  readonly words: string
}

function usesOf(pool: Pool, { cards, routes, held }: LocalNetworks): Use[] {
  // A route to a gateway for all of 10.0.0.0/8 says no more about the range than the default route does.
  const isSummary = ({ to, hasGateway }: MainRoute): boolean =>
    hasGateway === true && to !== pool.network && contains(to, pool.network)
  const uses = [
    ...cards.flatMap(({ name, addresses }) => addresses.map(cidr => ({ kind: 'address', cidr, card: name }))),
    // A VPN replaces the default route by its two halves.
    ...routes
      .filter(route => !/\/[01]$/.test(route.to) && !isSummary(route))
      .map(({ to, card }) => ({ kind: 'route', cidr: to, card })),
  ]
  return uses.flatMap(({ kind, cidr, card }) => {
    const network = masked(cidr)
    const isHeld = held !== undefined && contains(held, network)
    if (OWN_CARD.test(card) || isHeld || !overlap(pool.span, spanOf(network))) return []
    return [{ network, words: `the ${kind} ${cidr}${card && ` of ${card}`}` }]
  })
}

/** `adviceFor` says where the user sets a pool's range. */
export function adviceFor({ prefix, flannelPort }: Pool, kind: 'another' | 'a larger'): string {
  return `set ${kind} ${flannelPort === null ? 'coreos.mesh.range on all machines' : `Network in ${prefix}/config`}`
}

/** flannel is written in Go, which reads the keys of JSON in any case. */
function lowerKeys(fields: Fields): Fields {
  return Object.fromEntries(Object.entries(fields).map(([key, value]) => [key.toLowerCase(), value]))
}

function networkIn(value: unknown): string | undefined {
  if (typeof value !== 'string' || !isAddress(/^(.*)\/([89]|1\d|2[0-8])$/.exec(value)?.[1])) return undefined
  return isUnicast(masked(value)) ? masked(value) : undefined
}

/** `masked` clears the host bits of `ADDRESS/LENGTH`. */
function masked(cidr: string): string {
  const [address, length] = cidr.split('/')
  const number = numberOf(address!)
  return `${addressOf(number - (number % sizeOf(Number(length))))}/${length}`
}

function sizeOf(length: number): number {
  return 2 ** (32 - length)
}
