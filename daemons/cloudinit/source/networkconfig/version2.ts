import type { Entry, Value } from '../../cloudconfig/document.ts'
import type { View } from '../../cloudconfig/view.ts'
import type { Interface } from '../networkd.ts'
import { addDhcp, type NetworkReader, textOf } from './reader.ts'

const DEVICES = ['bonds', 'bridges', 'vlans']
/** `renderer` and `optional` change nothing here: no boot waits for a particular card. */
// biome-ignore format: short words need no line each
const CARD_KEYS = [
  'match', 'dhcp4', 'dhcp6', 'accept_ra', 'addresses', 'gateway4', 'gateway6', 'routes', 'nameservers',
  'mtu', 'renderer', 'optional',
]
/** A route without a gateway has the scope `link` by itself, and `on-link` follows from the addresses. */
const ROUTE_KEYS = ['to', 'via', 'metric', 'on_link', 'scope']

/** Reads version 2 of network-config, which is a part of netplan's format. */
export function readVersion2(document: Value, reader: NetworkReader): void {
  const top = reader.map(document, ['version', 'renderer', 'ethernets', ...DEVICES])
  for (const key of DEVICES)
    if (reader.entries(top.value(key)).length > 0)
      reader.problem(top.at(key), `${key} are not supported: write .netdev and .network units`)
  for (const entry of reader.entries(top.value('ethernets'))) readCard(entry, reader)
}

function readCard({ name: id, value }: Entry, reader: NetworkReader): void {
  const card = reader.map(value, CARD_KEYS)
  const match = card.has('match') ? reader.map(card.value('match'), ['macaddress', 'name']) : undefined
  const made =
    match === undefined
      ? reader.card(id, card, '', id)
      : reader.card(id, match, 'macaddress', match.line('name'))
  if (made === undefined) return
  reader.mtu(made, card)
  if (reader.flag(card, 'dhcp4')) addDhcp(made, 'ipv4')
  if (reader.flag(card, 'dhcp6')) addDhcp(made, 'ipv6')
  const acceptRouters = reader.flag(card, 'accept_ra')
  if (acceptRouters !== undefined) made.acceptRouters = acceptRouters
  for (const item of reader.items(card, 'addresses')) {
    const address = reader.prefix(textOf(item)?.text ?? '', undefined, item.origin)
    if (address !== undefined) made.addresses.push(address)
  }
  made.gateways.push(...reader.addresses(card, 'gateway4'), ...reader.addresses(card, 'gateway6'))
  for (const route of reader.items(card, 'routes')) readRoute(reader.map(route, ROUTE_KEYS), made, reader)
  const servers = reader.map(card.value('nameservers'), ['addresses', 'search'])
  made.dns.push(...reader.addresses(servers, 'addresses'))
  made.domains.push(...reader.domains(servers, 'search'))
}

function readRoute(route: View, made: Interface, reader: NetworkReader): void {
  const everywhere = route.line('via')?.includes(':') ? '::/0' : '0.0.0.0/0'
  const to = route.line('to') === 'default' ? everywhere : (route.line('to') ?? '')
  reader.route(made, reader.prefix(to, to.includes(':') ? '128' : '32', route.at('to')), route, 'via')
}
