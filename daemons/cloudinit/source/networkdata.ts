import { UserError } from '#lib/errors.ts'
import { fieldsOf } from '#lib/object.ts'
import { parsePlatformJson, type Warn } from '../metadata/json.ts'
import { addressFamily, maskBits, prefixBits } from './address.ts'
import {
  BOND_OPTIONS,
  bondLine,
  gatewayOf,
  given,
  hostOf,
  macOf,
  maskOf,
  wholeNumber,
} from './clouds/spellings.ts'
import type { Converted } from './netconf.ts'
import { type Interface, makeInterface, networkFiles, tellCards } from './networkd.ts'
import { shown } from './shown.ts'

/** The limit on each list: links, networks, routes and services. */
const ITEMS_MAX = 256
const FILE = 'network_data.json'
const VLAN_MAX = 4094

type Fields = Record<string, unknown>

/**
 * Turns OpenStack's `network_data.json` into files for systemd-networkd. Cards that take all from the network have
 * none: the image asks for addresses on every card. Invalid entries are reported, and the rest is applied.
 */
export function convertNetworkData(text: string, warn: Warn = () => undefined): Converted {
  try {
    return new Reading(parsePlatformJson(text, FILE, warn), warn).take()
  } catch (error) {
    // The caller puts the file's path before each problem.
    if (error instanceof UserError) return { files: [], problems: [error.message.replace(`${FILE}: `, '')] }
    throw error
  }
}

class Reading {
  readonly #document: Fields
  readonly #warn: Warn
  readonly #problems: string[] = []
  readonly #links = new Map<string, Interface>()
  readonly #names = new Set<string>()

  constructor(document: unknown, warn: Warn) {
    this.#warn = warn
    this.#document = fieldsOf(document)
  }

  take(): Converted {
    const links = this.#list(this.#document, 'links')
    // Bonds and VLANs name others, which may come behind them.
    for (const [link, place] of links) this.#link(link, place)
    for (const [link, place] of links) this.#join(link, place)
    for (const [network, place] of this.#list(this.#document, 'networks')) this.#network(network, place)
    const dns = this.#servers(this.#document, '')
    const made = [...this.#links.values()].filter(isOwn)
    for (const one of made) if (one.addresses.length > 0) one.dns.push(...dns)
    tellCards(made)
    return { files: made.flatMap(networkFiles), problems: this.#problems }
  }

  #link(link: Fields, place: string): void {
    const id = textOf(link.id)
    const type = textOf(link.type)
    const mac = macOf(link.ethernet_mac_address) ?? macOf(link.vlan_mac_address)
    if (id === '') {
      this.#problem(place, 'has no id')
      return
    }
    let made: Interface
    if (type === 'bond') made = this.#device('bond', 'bond', mac, this.#bondLines(link, place))
    else if (type === 'vlan') {
      const number = wholeNumber(link.vlan_id)
      if (number === undefined || number < 1 || number > VLAN_MAX) {
        this.#problem(place, `vlan_id must be a number up to ${VLAN_MAX}`)
        return
      }
      made = this.#device('vlan', `vlan${number}`, mac, [`Id=${number}`])
    } else if (mac === undefined) {
      this.#problem(place, 'has no ethernet_mac_address')
      return
    } else made = makeInterface(id, { mac })
    const mtu = wholeNumber(link.mtu)
    if (mtu !== undefined && mtu > 0) made.mtu = mtu
    this.#links.set(id, made)
  }

  #bondLines(link: Fields, place: string): string[] {
    return [...BOND_OPTIONS.keys()].flatMap(option => {
      const value = given(link[`bond_${option}`])
      const line = bondLine(option, value)
      if (value !== undefined && line === undefined)
        this.#warn(`${place}: bond_${option} '${shown(value)}' is not supported and is ignored`)
      return line ?? []
    })
  }

  /** A device under a name that no other has. */
  #device(kind: 'bond' | 'vlan', stem: string, mac: string | undefined, lines: string[]): Interface {
    let name = kind === 'bond' ? `${stem}0` : stem
    for (let number = 1; this.#names.has(name); number++)
      name = kind === 'bond' ? `${stem}${number}` : `${stem}-${number}`
    this.#names.add(name)
    const device = { kind, name, lines, mac }
    return Object.assign(makeInterface(name, { name }), { device })
  }

  #join(link: Fields, place: string): void {
    const device = this.#links.get(textOf(link.id))?.device
    if (device === undefined) return
    const parts = device.kind === 'vlan' ? [link.vlan_link] : arrayOf(link.bond_links)
    for (const id of parts) {
      const part = this.#links.get(textOf(id))
      if (part === undefined) this.#problem(place, `'${textOf(id)}' is not a known link`)
      else if (device.kind === 'vlan') part.vlans.push(device.name)
      else part.bond = device.name
    }
  }

  #network(network: Fields, place: string): void {
    const made = this.#links.get(textOf(network.link))
    if (made === undefined) {
      this.#problem(place, `link '${textOf(network.link)}' is not there`)
      return
    }
    const type = textOf(network.type)
    if (/^ipv4_dhcp|^ipv6_dhcp(v6-stateful)?$/.test(type)) {
      const family = type.startsWith('ipv4') ? 'ipv4' : 'ipv6'
      made.dhcp = made.dhcp === 'no' || made.dhcp === family ? family : 'yes'
    } else if (type.startsWith('ipv6_')) made.acceptRouters = true
    else if (type === 'ipv4' || type === 'ipv6') this.#static(made, network, type === 'ipv4' ? 4 : 6, place)
    else this.#problem(place, `type '${type}' is not supported`)
    made.dns.push(...this.#servers(network, `${place}.`))
  }

  #static(made: Interface, network: Fields, family: 4 | 6, place: string): void {
    const host = hostOf(network.ip_address) ?? ''
    const bits = maskBits(maskOf(network.ip_address, network.netmask) ?? '', family)
    if (addressFamily(host) !== family || bits === undefined) {
      this.#problem(
        place,
        `ip_address '${host}' is not an address of ${family === 4 ? 'ipv4' : 'ipv6'}, or has no netmask`,
      )
      return
    }
    made.addresses.push(`${host}/${bits}`)
    const gateway = gatewayOf(network.gateway) ?? ''
    if (addressFamily(gateway) !== 0) made.gateways.push(gateway)
    for (const [route, at] of this.#list(network, 'routes', `${place}.`)) {
      const to = `${hostOf(route.network)}/${maskBits(maskOf(route.network, route.netmask) ?? '', family)}`
      const by = gatewayOf(route.gateway) ?? ''
      if (addressFamily(hostOf(route.gateway) ?? '') !== family || prefixBits(to) === undefined)
        this.#problem(at, 'is not a valid route')
      else if (by === '' || !to.endsWith('/0')) made.routes.push({ destination: to, gateway: by })
      else if (!made.gateways.includes(by)) made.gateways.push(by)
    }
  }

  #servers(from: Fields, path: string): string[] {
    const services = this.#list(from, 'services', path).filter(([{ type }]) => type === 'dns')
    const named = [...services.map(([{ address }]) => address), ...arrayOf(from.dns_nameservers)]
    return [...new Set(named.map(textOf))].filter(address => addressFamily(address) !== 0)
  }

  #list(from: Fields, key: string, path = ''): [item: Fields, place: string][] {
    const items = arrayOf(from[key])
    if (items.length > ITEMS_MAX) this.#problem(`${path}${key}`, `has more than ${ITEMS_MAX} entries`)
    return items.slice(0, ITEMS_MAX).map((item, index) => [fieldsOf(item), `${path}${key}[${index}]`])
  }

  #problem(place: string, text: string): void {
    this.#problems.push(shown(`${place}: ${text}`))
  }
}

/** `isOwn` tells whether it needs more than the image does for every card by itself. */
function isOwn({ addresses, device, bond, vlans }: Interface): boolean {
  return addresses.length > 0 || device !== undefined || bond !== undefined || vlans.length > 0
}

function arrayOf(value: unknown): unknown[] {
  return Array.isArray(value) ? value : []
}

function textOf(value: unknown): string {
  return given(value) ?? ''
}
