import type { Value } from '../../cloudconfig/document.ts'
import { View } from '../../cloudconfig/view.ts'
import type { Interface } from '../networkd.ts'
import { addDhcp, type NetworkReader } from './reader.ts'

const CARD_KEYS = ['type', 'name', 'mac_address', 'mtu', 'subnets', 'accept_ra']
/** `ipv4`, `ipv6` and `control` repeat what the type says. */
// biome-ignore format: short words need no line each
const SUBNET_KEYS = [
  'type', 'address', 'netmask', 'prefix', 'gateway', 'routes', 'dns_nameservers', 'dns_search',
  'ipv4', 'ipv6', 'control', 'broadcast',
]
const ROUTE_KEYS = ['network', 'destination', 'netmask', 'prefix', 'gateway', 'metric']
const DHCP4 = ['dhcp', 'dhcp4']
const DHCP6 = ['dhcp6', 'ipv6_dhcpv6-stateful']
const ROUTERS = ['ipv6_slaac', 'ipv6_dhcpv6-stateless']

/** Reads version 1 of network-config, which Proxmox and Hetzner write. */
export function readVersion1(document: Value, reader: NetworkReader): void {
  const entries = reader.items(reader.map(document, ['version', 'config']), 'config')
  const named = new Map<string, Interface>()
  const typeOf = (entry: Value) => new View(entry).word('type') ?? ''
  for (const entry of entries.filter(one => typeOf(one) !== 'nameserver')) {
    if (typeOf(entry) === 'physical') readCard(reader.map(entry, CARD_KEYS), named, reader)
    else if (typeOf(entry) !== 'loopback')
      reader.problem(entry.origin, `an entry of the type '${typeOf(entry)}' is not supported`)
  }
  for (const entry of entries.filter(one => typeOf(one) === 'nameserver')) {
    const servers = reader.map(entry, ['type', 'address', 'search', 'interface'])
    const name = servers.line('interface')
    const into = name === undefined ? reader.common : named.get(name)
    if (into === undefined) reader.problem(servers.at('interface'), `no interface is called '${name}'`)
    into?.dns.push(...reader.addresses(servers, 'address'))
    into?.domains.push(...reader.domains(servers, 'search'))
  }
}

function readCard(card: View, named: Map<string, Interface>, reader: NetworkReader): void {
  const name = card.line('name')
  const made = reader.card(name ?? `card${reader.interfaces.length}`, card, 'mac_address', name)
  if (made === undefined) return
  if (name !== undefined) named.set(name, made)
  reader.mtu(made, card)
  for (const subnet of reader.items(card, 'subnets'))
    readSubnet(reader.map(subnet, SUBNET_KEYS), made, reader)
  const acceptRouters = reader.flag(card, 'accept_ra')
  if (acceptRouters !== undefined) made.acceptRouters = acceptRouters
}

function readSubnet(subnet: View, made: Interface, reader: NetworkReader): void {
  const type = subnet.word('type') ?? ''
  if (DHCP4.includes(type)) addDhcp(made, 'ipv4')
  else if (DHCP6.includes(type)) addDhcp(made, 'ipv6')
  else if (ROUTERS.includes(type)) made.acceptRouters = true
  else if (type === 'static' || type === 'static6') {
    const text = subnet.line('address') ?? ''
    const netmask = netmaskOf(subnet) ?? (text.includes(':') ? '64' : undefined)
    const address = reader.prefix(text, netmask, subnet.at('address'))
    if (address === undefined) return
    made.addresses.push(address)
  } else if (type !== 'manual') {
    reader.problem(subnet.at('type'), `a subnet of the type '${type}' is not supported`)
    return
  }
  made.gateways.push(...reader.addresses(subnet, 'gateway'))
  made.dns.push(...reader.addresses(subnet, 'dns_nameservers'))
  made.domains.push(...reader.domains(subnet, 'dns_search'))
  for (const item of reader.items(subnet, 'routes')) {
    const route = reader.map(item, ROUTE_KEYS)
    const network = route.line('network') ?? route.line('destination') ?? ''
    reader.route(made, reader.prefix(network, netmaskOf(route), route.origin), route, 'gateway')
  }
}

function netmaskOf(holder: View): string | undefined {
  return holder.line('netmask') ?? holder.line('prefix')
}
