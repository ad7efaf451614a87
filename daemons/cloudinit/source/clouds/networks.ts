// Clouds describe their cards in documents of their own. These become a network-config, whose reader checks each value.

import type { Value } from '../../cloudconfig/document.ts'
import type { Converted } from '../netconf.ts'
import { convertNetworkConfig, convertNetworkValue } from '../networkconfig/convert.ts'
import { convertNetworkData } from '../networkdata.ts'
import type { Lookup, Question, Session } from './cloud.ts'
import { askDocument, askText, select, selectTexts } from './lookups.ts'
import { gatewayOf, given, hostOf, isTrue, macOf, maskOf, wholeNumber } from './spellings.ts'

/** Akamai lists a private address as /32, though all of a region's are in one network. */
const AKAMAI_PRIVATE_BITS = 17
/** The MTUs of their private networks, which the services need not list. */
const VULTR_MTU = 1450
const ORACLE_MTU = 9000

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
  cardsOf: (document: Value | undefined, session: Session) => object[],
): Lookup<Converted> {
  return async session => {
    const config = cardsOf(await askDocument(session, place), session).map(card => ({
      type: 'physical',
      ...card,
    }))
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
          ...staticSubnet(first(subnet, 'ip_address'), first(subnet, 'netmask') ?? first(subnet, 'cidr')),
          gateway:
            role === 'public' && kind !== 'anchor_ipv4' ? gatewayOf(first(subnet, 'gateway')) : undefined,
          dns_nameservers: role === 'public' ? selectTexts(document, 'dns.nameservers.*') : [],
        })),
      ),
    })),
  )
}

/** Vultr's first card uses DHCP and SLAAC, and needs a file only for additional addresses. */
export function vultrCards(document: Value | undefined): object[] {
  const subnetOf = (ipv4: Value) => staticSubnet(first(ipv4, 'address'), first(ipv4, 'netmask'))
  return select(document, 'interfaces.*').flatMap((card, index): object[] => {
    const mac_address = first(card, 'mac')
    const additional = select(card, 'ipv4.additional.*').map(subnetOf)
    if (index === 0)
      return additional.length === 0 ? [] : [{ mac_address, subnets: [{ type: 'dhcp' }, ...additional] }]
    if (isTrue(first(card, 'unconfigured')) || first(card, 'ipv4.address') === undefined) return []
    const routes = select(card, 'routes.*').map(route => ({
      network: first(route, 'network') ?? first(route, 'destination'),
      netmask: first(route, 'netmask') ?? first(route, 'prefix'),
      gateway: gatewayOf(first(route, 'gateway')),
      metric: wholeNumber(first(route, 'metric')),
    }))
    const own = select(card, 'ipv4').map(ipv4 => ({ ...subnetOf(ipv4), routes }))
    return [
      { mac_address, mtu: wholeNumber(first(card, 'mtu')) || VULTR_MTU, subnets: [...own, ...additional] },
    ]
  })
}

/** Oracle's DHCP serves only the first VNIC. On bare metal the others can be VLANs, which have no card. */
export function oracleCards(document: Value | undefined, session: Session): object[] {
  return select(document, '*')
    .slice(1)
    .flatMap(vnic => {
      const mac = macOf(first(vnic, 'macAddr'))
      if (!session.cards.some(card => card.mac === mac)) {
        session.warn(
          `the VNIC ${mac ?? 'without macAddr'} is ignored: no interface has its address; write a .network file`,
        )
        return []
      }
      const subnetsOf = (addresses: string, block: string) =>
        selectTexts(vnic, addresses)
          .filter(given)
          .map(address => staticSubnet(address, first(vnic, block)))
      const subnets = [
        ...subnetsOf('privateIp', 'subnetCidrBlock'),
        ...subnetsOf('ipv6Addresses.*', 'ipv6SubnetCidrBlock'),
      ]
      return [{ mac_address: mac, mtu: ORACLE_MTU, subnets }]
    })
}

/** Akamai's private address belongs on the public card, and DHCP gives neither it nor the addresses of VLANs. */
export function akamaiCards(document: Value | undefined, session?: Session): object[] {
  const subnets = selectTexts(document, 'ipv4.private.*').map(address =>
    staticSubnet(hostOf(address), AKAMAI_PRIVATE_BITS),
  )
  const vlans = session === undefined ? [] : akamaiVlans(document, session)
  const purposes = select(document, 'interfaces.*').map(card => first(card, 'purpose'))
  const name = `eth${Math.max(0, purposes.indexOf('public'))}`
  return [
    ...(subnets.length === 0 ? [] : [{ name, subnets: [{ type: 'dhcp' }, ...subnets] }]),
    ...vlans.map(({ name, address }) => ({ name, subnets: [staticSubnet(address)] })),
  ]
}

/** Looks up the machine's addresses in Akamai's VLANs. */
export function akamaiVlanAddresses(question: Question): Lookup {
  return async session =>
    akamaiVlans(await askDocument(session, question), session).map(({ address }) => address)
}

/** Only its place in the list tells a VLAN's card. A wrong guess would take DHCP from the public card. */
function akamaiVlans(document: Value | undefined, session: Session): { name: string; address: string }[] {
  const listed = select(document, 'interfaces.*')
  const vlans = listed.flatMap((card, index) => {
    const address = first(card, 'ipam_address')
    return first(card, 'purpose') === 'vlan' && address !== undefined
      ? [{ name: `eth${index}`, address }]
      : []
  })
  if (vlans.length === 0 || listed.length === session.cards.length) return vlans
  session.warn(
    'the VLANs are ignored: the listed interfaces do not match those of this machine; write a .network file',
  )
  return []
}

function staticSubnet(address: string | undefined, mask?: string | number): object {
  return { type: 'static', address: hostOf(address), netmask: maskOf(address, mask) }
}

function first(value: Value, selector: string): string | undefined {
  return given(selectTexts(value, selector)[0])
}
