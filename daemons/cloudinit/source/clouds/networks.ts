// Clouds describe their cards in documents of their own. These become a network-config, whose reader checks each value.

import type { Value } from '../../cloudconfig/document.ts'
import type { Converted } from '../netconf.ts'
import { convertNetworkConfig, convertNetworkValue } from '../networkconfig/convert.ts'
import { convertNetworkData } from '../networkdata.ts'
import type { Lookup, Question } from './cloud.ts'
import { askDocument, askText, select, selectTexts } from './lookups.ts'

/** Akamai lists a private address as /32, though all of a region's are in one network. */
const AKAMAI_PRIVATE_BITS = 17

/** Looks up a network-config inside a document. */
export function networkConfig(path: string, selector: string): Lookup<Converted> {
  return async session =>
    convertNetworkValue(select(await askDocument(session, path), selector)[0], session.cards, session.warn)
}

/** Looks up OpenStack's `network_data.json`. */
export function networkData(question: Question): Lookup<Converted> {
  return async session => convertNetworkData((await askText(session, question)) || '{}', session.warn)
}

/** Looks up a document, of which `cardsOf` makes the entries of a network-config in version 1. */
export function cards(
  place: string | Question,
  cardsOf: (document: Value | undefined) => object[],
): Lookup<Converted> {
  return async session => {
    const config = cardsOf(await askDocument(session, place)).map(card => ({ type: 'physical', ...card }))
    return convertNetworkConfig(JSON.stringify({ version: 1, config }), session.cards, session.warn)
  }
}

/** All of DigitalOcean's addresses are static. The private card and the anchor have gateways that must not be used. */
export function digitalOceanCards(document: Value | undefined): object[] {
  return ['public', 'private'].flatMap(role =>
    select(document, `interfaces.${role}.*`).map(card => ({
      mac_address: first(card, 'mac'),
      subnets: ['ipv4', 'ipv6', 'anchor_ipv4'].flatMap(kind =>
        select(card, kind).map(subnet => ({
          type: 'static',
          address: first(subnet, 'ip_address'),
          netmask: first(subnet, 'netmask') ?? first(subnet, 'cidr'),
          gateway: role === 'public' && kind !== 'anchor_ipv4' ? first(subnet, 'gateway') : undefined,
          dns_nameservers: role === 'public' ? selectTexts(document, 'dns.nameservers.*') : [],
        })),
      ),
    })),
  )
}

/** Vultr's first card uses DHCP and SLAAC, as any card without a file does. */
export function vultrCards(document: Value | undefined): object[] {
  return select(document, 'interfaces.*')
    .slice(1)
    .filter(card => first(card, 'unconfigured') !== 'true' && first(card, 'ipv4.address') !== undefined)
    .map(card => ({
      mac_address: first(card, 'mac'),
      mtu: Number(first(card, 'mtu')) || undefined,
      subnets: [
        { type: 'static', address: first(card, 'ipv4.address'), netmask: first(card, 'ipv4.netmask') },
      ],
    }))
}

/** Akamai's private address belongs on the public card, and DHCP does not give it. */
export function akamaiCards(document: Value | undefined): object[] {
  const subnets = selectTexts(document, 'ipv4.private.*').map(address => ({
    type: 'static',
    address: `${address.split('/')[0]}/${AKAMAI_PRIVATE_BITS}`,
  }))
  return subnets.length === 0 ? [] : [{ name: 'eth0', subnets: [{ type: 'dhcp' }, ...subnets] }]
}

function first(value: Value, selector: string): string | undefined {
  return selectTexts(value, selector)[0]
}
