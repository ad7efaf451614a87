// A server's report on its network, as values. The text is not trusted: addresses and numbers are checked here.
// Names and `Link.options` are not, so they never go into a file as they are.

import { addressFamily, hardwareAddress, prefixBits } from '../../../daemons/cloudinit/source/address.ts'
import { DOMAIN } from '../../../daemons/cloudinit/source/networkd.ts'

export interface Address {
  address: string
  bits: number
  family: 4 | 6
  /** The network of the other end of a point-to-point address. */
  peer: string | undefined
  /** It expires, so DHCP or a router gave it. */
  isDynamic: boolean
}

export interface Link {
  name: string
  /** `card`, `Wi-Fi`, or the kernel's word: `bond`, `vlan`, `bridge`, `tun`, `loopback` and so on. */
  kind: string
  isUp: boolean
  mac: string | undefined
  /** Undefined if the driver invents an address at each boot. */
  permanentMac: string | undefined
  driver: string
  mtu: number | undefined
  master: string
  parent: string
  options: Fields
  /** Without link-local and temporary ones, which a system makes by itself. */
  addresses: Address[]
}

export interface Route {
  family: 4 | 6
  /** `ADDRESS/BITS`. */
  destination: string
  bits: number
  /** Empty for a network that the link reaches directly. */
  gateway: string
  link: string
  table: string
  protocol: string
  metric: number | undefined
  source: string | undefined
  /** False with several next hops, a gateway of the other family or a `from`, and for a route that drops. */
  isPlain: boolean
}

/** A policy rule for IPv4 or IPv6, other than the kernel's own three. */
export interface Rule {
  table: string
  /** The sources whose ordinary packets it takes; undefined if it also asks for a mark, a destination or the like. */
  from: string | undefined
}

export interface Report {
  links: Link[]
  routes: Route[]
  rules: Rule[]
  nameServers: string[]
  domains: string[]
  /** The sections that could not be read, or only in part. */
  unreadable: string[]
}

type Fields = Readonly<Record<string, unknown>>

/** A server with more is a router. The bound keeps the work small, which grows by the square. */
const MAX_ENTRIES = 4096
const NET_ADDR_RANDOM = '1'
const LINK_LOCAL = /^(169\.254\.|fe80:)/i
const RULE_BASICS = ['priority', 'src', 'srclen', 'table', 'protocol', 'action']

/** `parseReport` leaves out an entry that is not valid, and names its section in `unreadable`. */
export function parseReport(sections: Readonly<Record<string, string>>): Report {
  const unreadable = new Set<string>()
  const read = <T>(name: string, parse: (entry: Fields) => T[]): T[] => {
    // A kernel without IPv6 or without policy routing fails these commands.
    if (!sections[name]?.trim() && name !== 'links' && name !== 'routes4') return []
    const attempt = <R>(step: () => R[]): R[] => {
      try {
        return step()
      } catch {
        unreadable.add(name)
        return []
      }
    }
    return attempt(() => list(JSON.parse(sections[name] ?? ''))).flatMap(entry => attempt(() => parse(entry)))
  }
  const cards = rows(sections.cards)
  const resolver = [...rows(sections.resolver), ...rows(sections.upstream)]
  const values = (key: RegExp) => [
    ...new Set(resolver.flatMap(([first = '', ...rest]) => (key.test(first) ? rest : []))),
  ]
  return {
    links: read('links', entry => parseLink(entry, cards)),
    routes: [
      ...read('routes4', entry => parseRoute(entry, 4)),
      ...read('routes6', entry => parseRoute(entry, 6)),
    ],
    rules: [...read('rules4', entry => parseRule(entry, 4)), ...read('rules6', entry => parseRule(entry, 6))],
    nameServers: values(/^nameserver$/)
      .map(server => server.replace(/%.*/, ''))
      .filter(server => addressFamily(server) !== 0),
    domains: values(/^(search|domain)$/).filter(domain => DOMAIN.test(domain)),
    unreadable: [...unreadable],
  }
}

function parseLink(entry: Fields, cards: string[][]): Link[] {
  const name = text(entry.ifname)
  if (name === '') throw new Error('a link has no name')
  const info = fields(entry.linkinfo)
  const [, driver = '', assigned, medium, byEthtool] = cards.find(([first]) => first === name) ?? []
  const mac = hardwareAddress(text(entry.address))
  // `permaddr` is there only if it differs from `address`, and only since Linux 5.5.
  const permanentMac = [entry.permaddr, fields(info.info_slave_data).perm_hwaddr, byEthtool]
    .map(value => hardwareAddress(text(value)))
    .find(value => value !== undefined && value !== '00:00:00:00:00:00')
  const hardware = entry.link_type === 'ether' ? 'card' : text(entry.link_type)
  const link: Link = {
    name,
    kind: medium === 'wireless' ? 'Wi-Fi' : text(info.info_kind) || hardware,
    isUp: Array.isArray(entry.flags) && entry.flags.includes('UP'),
    mac,
    permanentMac: permanentMac ?? (assigned === NET_ADDR_RANDOM ? undefined : mac),
    driver,
    mtu: whole(entry.mtu),
    master: text(entry.master),
    parent: text(entry.link),
    options: fields(info.info_data),
    addresses: list(entry.addr_info ?? []).flatMap(parseAddress),
  }
  return [link]
}

function parseAddress(entry: Fields): Address[] {
  if (entry.scope === 'host' || entry.temporary || entry.dadfailed || LINK_LOCAL.test(text(entry.local)))
    return []
  const address = ip(entry.local)
  const family = addressFamily(address) === 4 ? 4 : 6
  // With a peer, `address` and `prefixlen` describe the other end.
  const network = prefix(`${ip(entry.address ?? address)}/${whole(entry.prefixlen)}`, family)
  const peer = entry.address === undefined ? undefined : network
  const bits = bitsOf(peer === undefined ? network : prefix(address, family))
  return [{ address, bits, family, peer, isDynamic: entry.dynamic === true }]
}

function parseRoute(entry: Fields, family: 4 | 6): Route[] {
  const table = text(entry.table) || 'main'
  if (table === 'local') return []
  const destination = prefix(text(entry.dst), family)
  const source = entry.prefsrc === undefined ? undefined : ip(entry.prefsrc, family)
  // dhcpcd gives a card that got no lease a link-local address, and a default route with it.
  if (LINK_LOCAL.test(source ?? '') || destination === 'fe80::/64') return []
  const hops = list(entry.nexthops ?? [entry])
  return hops.map(hop => ({
    family,
    destination,
    bits: bitsOf(destination),
    gateway: hop.gateway === undefined ? '' : ip(hop.gateway, family),
    link: text(hop.dev),
    table,
    protocol: text(entry.protocol),
    metric: whole(entry.metric),
    source,
    isPlain:
      hops.length === 1 && [hop.via, hop.encap, entry.from, entry.type].every(key => key === undefined),
  }))
}

function parseRule(entry: Fields, family: 4 | 6): Rule[] {
  const table = text(entry.table)
  if (['local', 'main', 'default'].includes(table)) return []
  // wg-quick's rule takes all that has `not` its mark.
  if ('not' in entry) return [{ table, from: prefix('all', family) }]
  const isBasic = Object.keys(entry).every(
    key => RULE_BASICS.includes(key) || (key === 'iif' && entry.iif === 'lo'),
  )
  const from = text(entry.src) + (entry.srclen === undefined ? '' : `/${whole(entry.srclen)}`)
  return [{ table, from: isBasic ? prefix(from, family) : undefined }]
}

/** `prefix` returns `ADDRESS/BITS` for a network as `ip` prints it, and throws for anything else. */
function prefix(value: string, family: 4 | 6): string {
  if (value === 'default' || value === 'all') return family === 4 ? '0.0.0.0/0' : '::/0'
  const full = value.includes('/') ? value : `${value}/${family === 4 ? 32 : 128}`
  return `${ip(full.split('/')[0], family)}/${bitsOf(full)}`
}

function bitsOf(network: string): number {
  const bits = prefixBits(network)
  if (bits === undefined) throw new Error('not a network')
  return bits
}

function ip(value: unknown, family?: 4 | 6): string {
  const found = addressFamily(text(value))
  if (found === 0 || found !== (family ?? found)) throw new Error('not an address')
  return text(value)
}

/** `ip -j` prints `{}` for some entries that it leaves out. */
function list(value: unknown): Fields[] {
  if (!Array.isArray(value) || value.length > MAX_ENTRIES) throw new Error('not a list of a usable size')
  return value.map(fields).filter(entry => Object.keys(entry).length > 0)
}

function rows(section = ''): string[][] {
  return section.split('\n', MAX_ENTRIES).map(line =>
    line
      .replace(/[#;].*/, '')
      .trim()
      .split(/\s+/, 32),
  )
}

function fields(value: unknown): Fields {
  return typeof value === 'object' && value !== null ? (value as Fields) : {}
}

function text(value: unknown): string {
  return typeof value === 'string' ? value : ''
}

/** `whole` returns a number that fits 32 bits without a sign, and undefined for anything else. */
export function whole(value: unknown): number | undefined {
  return typeof value === 'number' && value >>> 0 === value ? value : undefined
}
