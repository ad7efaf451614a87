// Readers of what `ip -j -N`, `wg show LINK dump` and `nft -j` print. They skip what they do not know.

import { UserError } from '#lib/errors.ts'
import { fieldsOf, jsonIn } from '#lib/object.ts'
import { isAddress, networkOf } from '../core/address.ts'
import { isKey } from '../core/roster.ts'
import {
  END_RULE,
  MACHINES_RULE,
  MACHINES_TABLE,
  plainRule,
  type Route,
  SSH_RULE,
  SSH_TABLE,
  TUNNEL_RULE,
  TUNNEL_TABLE,
  type Tunnel,
  WIRE_RULE,
} from './config.ts'
import { DROPS, type Dropped } from './drops.ts'
import { LINK } from './table.ts'

/** A network interface. */
export interface Card {
  name: string
  mtu: number
  isUp: boolean
  /** IPv4, such as `10.0.0.5/24`. */
  addresses: string[]
}

/** A route of the main table. */
export interface MainRoute {
  /** With its prefix length. */
  to: string
  card: string
  source: string | undefined
  hasGateway?: boolean
}

export interface Device {
  /** The public key; `''` while there is none. */
  key: string
  port: number
  tunnels: (Tunnel & { /** Seconds since 1970; 0 for never. */ handshakeAt: number })[]
}

type Fields = Readonly<Record<string, unknown>>

export const DEFAULT_ROUTE = '0.0.0.0/0'

const NONE = '(none)'
const MAIN_TABLE = 254

/** `parseCards` reads `ip -j address`. */
export function parseCards(text: string): Card[] {
  return objectsIn(parse(text, 'ip address')).map(({ ifname, mtu, flags, addr_info }) => ({
    name: String(ifname),
    mtu: Number(mtu),
    isUp: Array.isArray(flags) && flags.includes('UP'),
    addresses: objectsIn(addr_info)
      .filter(({ local }) => isAddress(local))
      .map(({ local, prefixlen }) => `${local}/${Number(prefixlen)}`),
  }))
}

/** `parseRoutes` reads `ip -j -N -4 route show table all`, and returns the mesh's routes and the main table's. */
export function parseRoutes(text: string): { mesh: Route[]; main: MainRoute[] } {
  const mesh: Route[] = []
  const main: MainRoute[] = []
  for (const { dst, dev, prefsrc, table: written, ...more } of objectsIn(parse(text, 'ip route'))) {
    const to = dst === 'default' ? DEFAULT_ROUTE : networkOf(dst)
    if (to === undefined) continue
    const source = isAddress(prefsrc) ? prefsrc : undefined
    const table = Number(written ?? MAIN_TABLE)
    const hasGateway = 'gateway' in more || 'via' in more || 'nexthops' in more
    if (table === MAIN_TABLE) main.push({ to, card: typeof dev === 'string' ? dev : '', source, hasGateway })
    else if (dev === LINK && [MACHINES_TABLE, TUNNEL_TABLE, SSH_TABLE].includes(table))
      mesh.push({ to, table, source: source ?? '' })
  }
  return { mesh, main }
}

/** `parseRules` reads `ip -j -N -4 rule`, and returns the rules that the mesh may have made. */
export function parseRules(text: string): string[] {
  return objectsIn(parse(text, 'ip rule')).flatMap(rule => {
    if (rule.src !== 'all' || 'not' in rule) return []
    const side = 'sport' in rule ? 'sport' : 'dport'
    const protocol = /^(ipproto-)?6$|^tcp$/.test(String(rule.ipproto)) ? 'tcp' : 'udp'
    const words = [
      `pref ${rule.priority}`,
      'fwmark' in rule && `fwmark ${rule.fwmark}/${rule.fwmask}`,
      'iif' in rule && `iif ${rule.iif}`,
      'ipproto' in rule && `ipproto ${protocol === 'tcp' ? 6 : 17} ${side} ${rule[side]}`,
      'goto' in rule ? `goto ${rule.goto}` : 'nop' in rule ? 'nop' : `lookup ${rule.table}`,
    ]
    const text = words.filter(Boolean).join(' ')
    const plain = Number.isInteger(rule[side]) && plainRule(protocol, side, Number(rule[side]))
    return [plain, TUNNEL_RULE, SSH_RULE, WIRE_RULE, MACHINES_RULE, END_RULE].includes(text) ? [text] : []
  })
}

/** `parseDevice` reads `wg show LINK dump`. Its first word is the private key, so no error may quote the text. */
export function parseDevice(text: string): Device {
  const [[, key = '', port] = [], ...peers] = text.split('\n').map(line => line.split('\t'))
  const tunnels = peers
    .filter(([key]) => isKey(key))
    .map(([key = '', , endpoint = NONE, allowed = NONE, handshake, , , keepalive]) => ({
      key,
      allowedIps: allowed === NONE ? [] : allowed.split(',').sort(),
      endpoint: endpoint === NONE ? undefined : endpoint,
      keepaliveSeconds: Number(keepalive) || 0,
      handshakeAt: Number(handshake) || 0,
    }))
  return { key: isKey(key) ? key : '', port: Number(port) || 0, tunnels }
}

/** `countRules` reads `nft -j list table`, and returns the number of rules in each chain. */
export function countRules(text: string): Map<string, number> {
  const counts = new Map<string, number>()
  for (const { chain, rule } of nftObjects(text)) {
    const name = fieldsOf(chain ?? rule)[chain === undefined ? 'chain' : 'name']
    if (typeof name === 'string') counts.set(name, (counts.get(name) ?? 0) + (chain === undefined ? 1 : 0))
  }
  return counts
}

/** `parseAddressSet` reads `nft -j list set` of a set of addresses, with or without timeouts. */
export function parseAddressSet(text: string): string[] {
  return nftObjects(text)
    .flatMap(({ set }) => [fieldsOf(set).elem].flat())
    .map(element => fieldsOf(fieldsOf(element).elem).val ?? element)
    .filter(isAddress)
    .sort()
}

/** `parseDropped` reads `nft -j list counters`. */
export function parseDropped(text: string): Dropped {
  const counters = nftObjects(text).map(({ counter }) => fieldsOf(counter))
  const packetsOf = (name: string): number => Number(counters.find(one => one.name === name)?.packets ?? 0)
  return Object.fromEntries(Object.keys(DROPS).map(name => [name, packetsOf(name)])) as Dropped
}

/** `Refused` counts the packets that the firewall has dropped at a port, which is written as in the policy. */
export interface Refused {
  port: string
  packets: number
}

/** `parseRefused` reads `nft -j list set` of a set of protocols and ports with counters. */
export function parseRefused(text: string): Refused[] {
  const elements = nftObjects(text).flatMap(({ set }) => objectsIn(fieldsOf(set).elem))
  return elements
    .flatMap(({ elem }) => {
      const { val, counter } = fieldsOf(elem)
      const [protocol, port] = [fieldsOf(val).concat].flat()
      // nft names a protocol only if /etc/protocols exists.
      const suffix = { 6: '', tcp: '', 17: '/udp', udp: '/udp', 132: '/sctp', sctp: '/sctp' }[
        String(protocol)
      ]
      return suffix === undefined
        ? []
        : { port: `${port}${suffix}`, packets: Number(fieldsOf(counter).packets) }
    })
    .sort((one, other) => other.packets - one.packets)
}

function nftObjects(text: string): Fields[] {
  return objectsIn(fieldsOf(parse(text, 'nft')).nftables)
}

function parse(text: string, program: string): unknown {
  const value = jsonIn(text)
  if (value === undefined) throw new UserError(`${program} printed invalid JSON`)
  return value
}

function objectsIn(value: unknown): Fields[] {
  return Array.isArray(value) ? value.map(fieldsOf) : []
}
