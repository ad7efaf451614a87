import { addressFamily, hardwareAddress, netmaskBits, prefixBits } from './address.ts'
import { type Card, matchNumbered } from './cards.ts'
import { BOND_OPTIONS, bondLine } from './clouds/spellings.ts'
import { type Option, parseInterfaces, type Stanza } from './interfaces.ts'
import {
  filesWithNames,
  type Interface,
  isConnected,
  makeInterface,
  type NetworkFile,
  tellCards,
} from './networkd.ts'
import { shown } from './shown.ts'

/** `Converted` holds files for systemd-networkd, and the parts of the input that they cannot express. */
export interface Converted {
  files: NetworkFile[]
  /** `line N: …`, one line each. */
  problems: string[]
}

/** `NEEDLESS` lists the options that systemd-networkd works out by itself. */
const NEEDLESS = new Set(['broadcast', 'network', 'scope', 'auto'])
const VLAN_MAX = 4094
const WORD = /^[A-Za-z0-9+._-]{1,64}$/

/**
 * Turns a file /etc/network/interfaces, as OpenStack writes it for config drives, into files for systemd-networkd. It
 * reports invalid or unsupported lines and applies the rest: a machine with some of its addresses can be reached.
 *
 * @param cards of this machine: `ethN` without a hardware address is the Nth of them
 */
export function convertInterfaces(text: string, cards: readonly Card[] = []): Converted {
  const { stanzas, problems } = parseInterfaces(text)
  const interfaces = new Map<string, Interface>()
  const get = (name: string) => interfaces.getOrInsertComputed(name, () => makeInterface(name, { name }))
  const common = makeInterface('lo', {})
  for (const stanza of stanzas) {
    // Proxmox writes the name servers of all cards under the loopback.
    const options = stanza.options.filter(({ name }) => name.startsWith('dns-'))
    if (stanza.method !== 'loopback') new Reading(stanza, get, problems).take()
    else new Reading({ ...stanza, method: 'manual', options }, () => common, problems).take()
  }
  // A card whose address is invalid is left to DHCP.
  const statics = new Set(stanzas.filter(({ method }) => method === 'static').map(({ name }) => name))
  const made = [...interfaces.values()].filter(found => isConnected(found) || !statics.has(found.label))
  for (const found of made) {
    matchCards(found)
    matchNumbered(found, cards)
  }
  tellCards(made)
  return { files: filesWithNames(made, common), problems }
}

/** `matchCards` matches a card by its MAC address alone if that is known, since names differ between kernels. */
function matchCards(found: Interface): void {
  const { mac } = found.match
  if (mac === undefined) return
  if (found.device === undefined) found.match = { mac }
  else {
    found.device.mac = mac
    found.match = { name: found.device.name }
  }
}

/** The reading of one block into the interface it is about. */
class Reading {
  readonly #stanza: Stanza
  readonly #get: (name: string) => Interface
  readonly #problems: string[]
  readonly #made: Interface

  constructor(stanza: Stanza, get: (name: string) => Interface, problems: string[]) {
    this.#stanza = stanza
    this.#get = get
    this.#problems = problems
    this.#made = get(stanza.name)
  }

  take(): void {
    const { options } = this.#stanza
    this.#method()
    this.#address()
    this.#vlan()
    if (options.some(({ name }) => name.startsWith('bond-') && name !== 'bond-master')) this.#bond()
    for (const option of options) {
      const wrong = this.#option(option)
      if (wrong !== undefined) this.#problem(option.line, wrong)
    }
  }

  #method(): void {
    const { family, method, line } = this.#stanza
    const made = this.#made
    if (method === 'dhcp') {
      const other = family === 'inet' ? 'ipv6' : 'ipv4'
      made.dhcp = made.dhcp === other ? 'yes' : family === 'inet' ? 'ipv4' : 'ipv6'
    } else if (method === 'auto' && family === 'inet6') made.acceptRouters = true
    else if (method !== 'static' && method !== 'manual')
      this.#problem(line, `method '${method}' of ${family} is not supported`)
  }

  #address(): void {
    const { family, method, line } = this.#stanza
    const address = this.#value('address')
    if (address === undefined) {
      if (method === 'static') this.#problem(line, `'${this.#stanza.name}' is static, and has no address`)
      return
    }
    const [host = '', ownBits] = address.split('/')
    const wanted = family === 'inet' ? 4 : 6
    const netmask = ownBits ?? this.#value('netmask') ?? (wanted === 6 ? '64' : undefined)
    const bits = netmask === undefined ? undefined : netmaskBits(netmask, wanted)
    if (addressFamily(host) !== wanted) this.#problem(line, `'${address}' is not an address of ${family}`)
    else if (bits === undefined) this.#problem(line, `'${address}' has no netmask, or a wrong one`)
    else this.#made.addresses.push(`${host}/${bits}`)
  }

  /** A VLAN is one by its options or by its name: `eth0.100`, `vlan100`. */
  #vlan(): void {
    const { name, line } = this.#stanza
    const [, parent, number] = /^(.+)\.(\d{1,4})$/.exec(name) ?? []
    const raw = this.#value('vlan-raw-device') ?? parent
    const id = this.#value('vlan-id') ?? number ?? /^vlan(\d{1,4})$/.exec(name)?.[1]
    if (raw === undefined || this.#made.device !== undefined) return
    if (id === undefined || !/^\d{1,4}$/.test(id) || Number(id) > VLAN_MAX || !WORD.test(raw)) {
      this.#problem(line, `'${name}' must have a number up to ${VLAN_MAX} and the name of an interface`)
      return
    }
    this.#made.device = { kind: 'vlan', name, lines: [`Id=${Number(id)}`] }
    this.#get(raw).vlans.push(name)
  }

  #bond(): void {
    const { name, options } = this.#stanza
    const device = this.#made.device ?? { kind: 'bond' as const, name, lines: [] }
    this.#made.device = device
    for (const option of options) {
      const known = bondOptionOf(option.name)
      if (known === undefined) continue
      const line = bondLine(known, option.value)
      if (line === undefined) this.#problem(option.line, `${option.name} '${option.value}' is not supported`)
      else device.lines.push(line)
    }
  }

  /** Applies one line of the block, or returns an error message. */
  #option({ name, value }: Option): string | undefined {
    const made = this.#made
    switch (name) {
      case 'address':
      case 'netmask':
      case 'vlan-id':
      case 'vlan-raw-device':
        return undefined
      case 'gateway':
        return takeAddresses(value, made.gateways)
      case 'dns-nameservers':
      case 'dns-nameserver':
        return takeAddresses(value, made.dns)
      case 'dns-search':
      case 'dns-domain':
        made.domains.push(...value.split(' ').filter(word => WORD.test(word) && !made.domains.includes(word)))
        return undefined
      case 'hwaddress': {
        const mac = hardwareAddress(value.replace(/^ether /, ''))
        if (mac !== undefined) made.match.mac = mac
        return mac === undefined ? `hwaddress '${value}' is not a MAC address` : undefined
      }
      case 'mtu':
        if (!/^\d{2,5}$/.test(value)) return `mtu '${value}' is not a number`
        made.mtu = Number(value)
        return undefined
      case 'bond-slaves':
        return this.#slaves(value)
      case 'bond-master':
        if (!WORD.test(value)) return `bond-master '${value}' is not a valid name`
        made.bond = value
        return undefined
      case 'up':
      case 'post-up':
        return takeRoute(value, made)
      case 'down':
      case 'pre-down':
      case 'post-down':
        // Deleting a route needs no command, because routes disappear with their interface.
        return /\broute\b.*\bdel\b/.test(value) ? undefined : `'${name} ${value}' is not supported`
      default:
        return NEEDLESS.has(name) || bondOptionOf(name) !== undefined
          ? undefined
          : `'${name}' is not supported`
    }
  }

  #slaves(value: string): string | undefined {
    if (value === 'none') return undefined
    const names = value.split(' ')
    const wrong = names.find(name => !WORD.test(name))
    if (wrong !== undefined) return `bond-slaves '${wrong}' is not a valid name`
    for (const name of names) this.#get(name).bond = this.#stanza.name
    return undefined
  }

  #value(name: string): string | undefined {
    return this.#stanza.options.find(option => option.name === name)?.value
  }

  #problem(line: number, text: string): void {
    this.#problems.push(`line ${line}: ${shown(text)}`)
  }
}

/** `takeAddresses` adds blank-separated addresses to `into`, and reports the first invalid one. */
function takeAddresses(value: string, into: string[]): string | undefined {
  const addresses = value.split(' ')
  for (const address of addresses)
    if (addressFamily(address) !== 0 && !into.includes(address)) into.push(address)
  const wrong = addresses.find(address => addressFamily(address) === 0)
  return wrong === undefined ? undefined : `'${wrong}' is not an IP address`
}

/** Routes are commands in this file: those of route(8) and ip-route(8) are understood. */
function takeRoute(command: string, made: Interface): string | undefined {
  const text = command.replace(/\s*\|\|\s*true$/, '').replace(/^(\/usr)?\/s?bin\//, '')
  const [, net, mask, gateway = ''] =
    /^route add (?:-net )?(\S+) netmask (\S+) gw (\S+)$/.exec(text) ??
    /^ip (?:-[46] )?route add (\S+?)(?:\/(\d+))? via (\S+)(?: dev \S+)?$/.exec(text) ??
    []
  const family = addressFamily(gateway)
  const bits = family === 0 || mask === undefined ? undefined : netmaskBits(mask, family)
  const destination = `${net}/${bits}`
  if (bits === undefined || prefixBits(destination) === undefined)
    return `'${command}' is a command that is not supported`
  if (bits === 0) made.gateways.push(gateway)
  else made.routes.push({ destination, gateway })
  return undefined
}

/** `bondOptionOf` returns the kernel's name for an option such as `bond-lacp-rate`, if it is one that we know. */
function bondOptionOf(name: string): string | undefined {
  return [...BOND_OPTIONS.keys()].find(option => name === `bond-${option.replaceAll('_', '-')}`)
}
