// Cards, bonds and VLANs: which of them can be made again under Orlop, and how. Nothing depends on their old names.

import { addressFamily } from '../../../daemons/cloudinit/source/address.ts'
import {
  type Interface,
  makeInterface,
  type NetworkFile,
} from '../../../daemons/cloudinit/source/networkd.ts'
import { type Link, whole } from './report.ts'

/** Azure pairs a card of this driver with a virtual function that has the same address, and that comes and goes. */
const HYPER_V = 'hv_netvsc'
const DEFAULT_MTU = 1500
/** A name that is safe in a path and in a command. */
export const PLAIN_NAME = /^\w[\w.-]{0,14}$/

/** The key of `ip`, that of networkd, the valid values, and the default, which is left out. */
const BOND_WORDS = [
  ['mode', 'Mode', /^(balance-(rr|xor|tlb|alb)|active-backup|broadcast|802\.3ad)$/, ''],
  ['xmit_hash_policy', 'TransmitHashPolicy', /^(layer2|(layer|encap)(2\+3|3\+4))$/, 'layer2'],
  ['ad_lacp_rate', 'LACPTransmitRate', /^(slow|fast)$/, 'slow'],
  ['ad_select', 'AdSelect', /^(stable|bandwidth|count)$/, 'stable'],
  ['fail_over_mac', 'FailOverMACPolicy', /^(none|active|follow)$/, 'none'],
] as const
const BOND_NUMBERS = [
  ['miimon', 'MIIMonitorSec', 'ms'],
  ['updelay', 'UpDelaySec', 'ms'],
  ['downdelay', 'DownDelaySec', 'ms'],
  ['arp_interval', 'ARPIntervalSec', 'ms'],
  ['min_links', 'MinLinks', ''],
] as const

/** `stackOf` returns a link and all that it stands on. The virtual function of a card is the driver's business. */
export function stackOf(top: Link, links: readonly Link[]): Link[] {
  const stack = new Set([top])
  for (const { name, kind, parent } of stack) {
    if (kind === 'card' || kind === 'veth') continue
    for (const link of links) if (link.master === name || link.name === parent) stack.add(link)
  }
  return [...stack]
}

/** `obstacleOf` says why a link cannot be made again, in words that follow its name. */
export function obstacleOf(link: Link, links: readonly Link[]): string | undefined {
  const { name, kind, options, permanentMac } = link
  if (!['card', 'bond', 'vlan'].includes(kind)) return `is a ${kind} device`
  if (!PLAIN_NAME.test(name)) return 'has an unusual name'
  if (link.master !== '' && !links.some(other => other.name === link.master && other.kind === 'bond')) {
    return `is a part of ${link.master}`
  }
  if (kind !== 'card' && !stackOf(link, links).some(lower => lower.kind === 'card'))
    return 'has no physical interface'
  if (kind === 'vlan') return (whole(options.id) ?? Infinity) < 4095 ? undefined : 'has no valid VLAN id'
  if (kind === 'bond') {
    const odd = BOND_WORDS.find(([key, , valid, usual]) => {
      const value = options[key] ?? usual
      return typeof value !== 'string' || !valid.test(value)
    })
    return odd && `is a bond with an unknown ${odd[0]}`
  }
  if (permanentMac === undefined) return 'has no permanent hardware address'
  const isTwin = (other: Link) =>
    other !== link &&
    other.kind === 'card' &&
    other.permanentMac === permanentMac &&
    !(link.driver === HYPER_V && other.driver !== HYPER_V)
  return links.some(isTwin) ? 'shares its hardware address with another interface' : undefined
}

/** `describeDevice` returns a link without its addresses. Neither it nor any of `kept` may have an obstacle. */
export function describeDevice(link: Link, kept: readonly Link[]): Interface {
  const { kind, mac, mtu, options, permanentMac = '' } = link
  const name = newName(link, kept)
  const found = makeInterface(name, kind === 'card' ? { permanentMac } : { name })
  const bond = kept.find(other => other.name === link.master)
  found.vlans = kept
    .filter(other => other.kind === 'vlan' && other.parent === link.name)
    .map(vlan => newName(vlan, kept))
  if (bond !== undefined) found.bond = newName(bond, kept)
  if (mtu !== undefined && mtu !== DEFAULT_MTU) found.mtu = mtu
  if (kind === 'bond') found.device = { kind, name, mac, lines: bondLines(options) }
  else if (kind === 'vlan') {
    const inherits = kept.some(other => other.name === link.parent && other.mac === mac)
    const lines = [`Id=${options.id}`, ...(options.protocol === '802.1ad' ? ['Protocol=802.1ad'] : [])]
    found.device = { kind, name, mac: inherits ? undefined : mac, lines }
    // networkd would give the VLAN the MTU of what it is on.
    if (mtu !== undefined) found.mtu = mtu
  } else {
    if (link.driver === HYPER_V) found.match.driver = HYPER_V
    // The provider's switch may admit only the address that the old system has set.
    if (bond === undefined && mac !== undefined && mac !== permanentMac) found.mac = mac
  }
  return found
}

function newName(link: Link, kept: readonly Link[]): string {
  if (link.kind === 'card') return `card-${link.permanentMac?.replaceAll(':', '')}`
  const place = kept
    .filter(other => other.kind === link.kind && other.options.id === link.options.id)
    .indexOf(link)
  return link.kind === 'bond' ? `bond${place}` : `vlan${link.options.id}${place === 0 ? '' : `-${place}`}`
}

function bondLines(options: Link['options']): string[] {
  const targets: unknown[] = Array.isArray(options.arp_ip_target) ? options.arp_ip_target : []
  return [
    ...BOND_WORDS.flatMap(([key, name, , usual]) =>
      (options[key] ?? usual) === usual ? [] : [`${name}=${options[key]}`],
    ),
    ...BOND_NUMBERS.flatMap(([key, name, unit]) =>
      whole(options[key]) ? [`${name}=${options[key]}${unit}`] : [],
    ),
    ...targets
      .filter(to => typeof to === 'string' && addressFamily(to) === 4)
      .map(to => `ARPIPTargets=${to}`),
  ]
}

/**
 * The file that keeps the image's DHCP off the cards that the old system did not use: a lease there could bring a
 * route and name servers, and would open the machine to a network that nobody chose. It names each card, so that one
 * that is added or replaced later still gets DHCP.
 */
export function unusedCardsFile(links: readonly Link[], kept: readonly Link[]): NetworkFile[] {
  const unused = links.filter(
    link => link.kind === 'card' && (!kept.includes(link) || link.driver === HYPER_V),
  )
  const macs = [...new Set(unused.flatMap(link => link.permanentMac ?? []))]
  if (macs.length === 0) return []
  const lines = [
    '# Cards that the former system left alone, unless an earlier file matches. They would use DHCP.',
    '[Match]',
    ...macs.map(mac => `PermanentMACAddress=${mac}`),
    '',
    '[Link]',
    'Unmanaged=yes',
  ]
  return [{ name: '80-unused.network', content: `${lines.join('\n')}\n` }]
}
