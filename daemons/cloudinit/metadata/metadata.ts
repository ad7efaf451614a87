import { UserError } from '#lib/errors.ts'
import { isObject } from '#lib/object.ts'
import { nearest } from '#lib/text/nearest.ts'
import type { Origin, Step } from '../plan/plan.ts'
import type { Substitutes } from '../plan/report.ts'
import { addressFamily } from '../source/address.ts'
import { shown } from '../source/shown.ts'
import { parsePlatformJson, type Warn } from './json.ts'

/** `Metadata` holds the platform's information about a machine, apart from user data. */
export interface Metadata {
  hostname?: string
  /** Lines of authorized_keys for `core`. */
  keys: string[]
  substitutes: Substitutes
  network: NetworkCard[]
  /**
   * Present when its etcd has to join a cluster that was founded without it, or with another disk: all members as in
   * `--initial-cluster`, this machine by its hostname.
   */
  etcdRejoin?: string
  /** The channel of its updates. */
  updateGroup?: string
}

export interface NetworkCard {
  /** The MAC address that identifies the card, such as `02:00:00:00:00:01`. */
  mac: string
  /** With the bits of the netmask, such as `172.17.8.101/24`. */
  address: string
  gateway?: string | undefined
  dns: string[]
  /** Domains that short names are looked up in. */
  domains: string[]
  ntp: string[]
}

const ORIGIN: Origin = { path: 'metadata', line: 0, column: 0 }
/** The original's name for the set of keys that the platform provides. */
const KEY_SET = 'coreos-cloudinit'
/** Sorts before the image's file that enables DHCP. */
const UNIT_NUMBER = '10'
const HOSTNAME = /^[A-Za-z0-9]([A-Za-z0-9.-]{0,62}[A-Za-z0-9])?$/
const DOMAIN = /^~?[A-Za-z0-9]([A-Za-z0-9.-]{0,252})$/
const MAC = /^[0-9a-f]{2}(:[0-9a-f]{2}){5}$/i
/** Members with their URLs; nothing that would end the quotes around them in a unit. */
const MEMBERS = /^[\w.-]+=https?:\/\/[\w.:[\]-]+(,[\w.-]+=https?:\/\/[\w.:[\]-]+)*$/
const GROUP = /^[A-Za-z0-9._-]{1,64}$/
const KNOWN = new Set([
  'hostname',
  'ssh_keys',
  'private_ipv4',
  'public_ipv4',
  'private_ipv6',
  'public_ipv6',
  'network',
  'etcd_rejoin',
  'update_group',
])
const CARD_KEYS = ['mac', 'address', 'gateway', 'dns', 'domains', 'ntp']

export const NO_METADATA: Metadata = { keys: [], substitutes: {}, network: [] }

/**
 * Reads the metadata that QEMU's firmware hands over (`opt/io.orlop/metadata`): JSON with the keys `hostname`,
 * `ssh_keys`, `private_ipv4`, `public_ipv4`, `private_ipv6`, `public_ipv6`, `network` (a list of cards with `mac`,
 * `address`, `gateway`, `dns`, `domains`, `ntp`), `etcd_rejoin` (members of a cluster to join) and `update_group`, each of which may be left out.
 *
 * @param warn takes a line for each key that is repeated, empty, or unknown to a card
 * @throws UserError naming the key that is wrong
 */
export function parseMetadata(text: string, warn: Warn = () => undefined): Metadata {
  const object = record(parsePlatformJson(text, 'metadata', warn), 'metadata')
  for (const [key, value] of Object.entries(object)) {
    if (!KNOWN.has(key)) throw new UserError(`metadata: unknown key '${shown(key)}'${hint(key, KNOWN)}`)
    if (value === '') warn(`metadata: ${key} is empty and is ignored`)
  }
  const substitutes: Substitutes = {}
  for (const key of ['private_ipv4', 'public_ipv4', 'private_ipv6', 'public_ipv6'] as const) {
    const address = optional(object[key], key)
    if (address === undefined) continue
    if (addressFamily(address) !== (key.endsWith('4') ? 4 : 6))
      throw new UserError(`metadata: ${key} '${address}' is not an IP address`)
    substitutes[key] = address
  }
  const hostname = matching(object.hostname, 'hostname', HOSTNAME)
  const updateGroup = matching(object.update_group, 'update_group', GROUP)
  const etcdRejoin = matching(object.etcd_rejoin, 'etcd_rejoin', MEMBERS)
  return {
    ...(hostname === undefined ? {} : { hostname }),
    keys: list(object.ssh_keys, 'ssh_keys').map(key => line(key, 'ssh_keys')),
    substitutes,
    network: list(object.network, 'network').map(card => readCard(card, warn)),
    ...(etcdRejoin === undefined ? {} : { etcdRejoin }),
    ...(updateGroup === undefined ? {} : { updateGroup }),
  }
}

/**
 * `joinMetadata` merges the platform's metadata (`machine`) with those from the source of the user data (`place`). The
 * platform decides the machine's identity, and the source adds to it.
 */
export function joinMetadata(machine: Metadata, place: Metadata): Metadata {
  return {
    ...place,
    ...machine,
    keys: [...new Set([...machine.keys, ...place.keys])],
    substitutes: { ...place.substitutes, ...machine.substitutes },
    network: machine.network.length > 0 ? machine.network : place.network,
  }
}

/** `metadataSteps` returns the steps that follow from metadata alone. User data comes later and may override them. */
export function metadataSteps(metadata: Metadata): Step[] {
  const steps: Step[] = []
  const { hostname, keys, substitutes, network, etcdRejoin, updateGroup } = metadata
  if (hostname !== undefined) steps.push({ kind: 'hostname', name: hostname, origin: ORIGIN })
  if (keys.length > 0) steps.push({ kind: 'keys', user: 'core', set: KEY_SET, keys, origin: ORIGIN })
  const values = Object.entries(substitutes).map(([name, value]) => ({
    name: `COREOS_${name.toUpperCase()}`,
    value,
  }))
  if (values.length > 0) steps.push({ kind: 'settings', path: '/etc/environment', values, origin: ORIGIN })
  if (updateGroup !== undefined)
    steps.push({
      kind: 'settings',
      path: '/etc/coreos/update.conf',
      template: '/usr/share/coreos/update.conf',
      values: [{ name: 'GROUP', value: updateGroup }],
      origin: ORIGIN,
    })
  for (const [index, card] of network.entries())
    steps.push({
      kind: 'unit',
      name: `${UNIT_NUMBER}-metadata-${index}.network`,
      runtime: true,
      content: networkUnit(card),
      dropIns: [],
      origin: ORIGIN,
    })
  if (etcdRejoin !== undefined)
    steps.push({
      kind: 'unit',
      name: 'etcd.service',
      runtime: true,
      // This drop-in sorts last, so that it overrides the outdated bootstrap settings in the user data.
      dropIns: [{ name: '90-rejoin.conf', content: rejoinUnit(etcdRejoin, hostname) }],
      origin: ORIGIN,
    })
  return steps
}

function rejoinUnit(members: string, name: string | undefined): string {
  const settings = [...(name === undefined ? [] : [`ETCD_NAME=${name}`]), `ETCD_INITIAL_CLUSTER=${members}`]
  return [
    '[Service]',
    'Environment=ETCD_REJOIN=true',
    ...settings.map(setting => `Environment="${setting}"`),
    'UnsetEnvironment=ETCD_DISCOVERY ETCD_DISCOVERY_SRV ETCD_INITIAL_CLUSTER_STATE',
    '',
  ].join('\n')
}

function networkUnit({ mac, address, gateway, dns, domains, ntp }: NetworkCard): string {
  const line = (key: string, values: readonly string[]) =>
    values.length > 0 ? [`${key}=${values.join(' ')}`] : []
  return [
    '[Match]',
    `MACAddress=${mac}`,
    '',
    '[Network]',
    `Address=${address}`,
    ...(gateway === undefined ? [] : [`Gateway=${gateway}`]),
    ...dns.map(server => `DNS=${server}`),
    ...line('Domains', domains),
    ...line('NTP', ntp),
    'LLMNR=no',
    '',
  ].join('\n')
}

function hint(key: string, known: Iterable<string>): string {
  const meant = nearest(key, known)
  return meant === undefined ? '' : `; did you mean '${meant}'?`
}

function readCard(value: unknown, warn: Warn): NetworkCard {
  const card = record(value, 'network')
  for (const key of Object.keys(card))
    if (!CARD_KEYS.includes(key))
      warn(`metadata: network: unknown key '${shown(key)}' is ignored${hint(key, CARD_KEYS)}`)
    else if (card[key] === '') warn(`metadata: network: ${key} is empty and is ignored`)
  const mac = matching(card.mac, 'network: mac', MAC)
  const address = optional(card.address, 'network: address')
  const [host = '', bits = ''] = address?.split('/') ?? []
  const bitsMax = addressFamily(host) === 4 ? 32 : 128
  if (mac === undefined) throw new UserError('metadata: network: mac is missing')
  if (addressFamily(host) === 0 || !/^\d{1,3}$/.test(bits) || Number(bits) > bitsMax)
    throw new UserError(`metadata: network: address '${address ?? ''}' must be ADDRESS/BITS`)
  const addresses = (key: string) =>
    list(card[key], `network: ${key}`).map(one => {
      if (typeof one === 'string' && addressFamily(one) !== 0) return one
      throw new UserError(`metadata: network: ${key}: ${JSON.stringify(one)} is not an IP address`)
    })
  const gateway = optional(card.gateway, 'network: gateway')
  if (gateway !== undefined && addressFamily(gateway) === 0)
    throw new UserError(`metadata: network: gateway '${gateway}' is not an IP address`)
  const domains = list(card.domains, 'network: domains').map(
    domain => matching(domain, 'network: domains', DOMAIN) ?? '',
  )
  const [dns, ntp] = [addresses('dns'), addresses('ntp')]
  return { mac: mac.toLowerCase(), address: address!, gateway, dns, domains, ntp }
}

function record(value: unknown, what: string): Record<string, unknown> {
  if (isObject(value)) return value
  throw new UserError(`${what}: must be an object`)
}

function list(value: unknown, key: string): unknown[] {
  if (value === undefined) return []
  if (Array.isArray(value)) return value
  throw new UserError(`metadata: ${key} must be a list`)
}

function optional(value: unknown, key: string): string | undefined {
  if (value === undefined || value === '') return undefined
  if (typeof value === 'string') return value
  throw new UserError(`metadata: ${key} must be a string`)
}

function matching(value: unknown, key: string, pattern: RegExp): string | undefined {
  const text = optional(value, key)
  if (text === undefined || pattern.test(text)) return text
  throw new UserError(`metadata: ${key} '${shown(text)}' is invalid`)
}

function line(value: unknown, key: string): string {
  if (typeof value === 'string' && /^[^\n\r\0]+$/.test(value)) return value
  throw new UserError(`metadata: ${key} must be lines of text`)
}
