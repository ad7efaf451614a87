import type { Origin, UnitStep } from '../plan/plan.ts'
import { isInNetwork } from './address.ts'

export interface NetworkFile {
  /** Such as `00-eth0.network`. */
  name: string
  content: string
  /** If set, the content is a drop-in of this name for the file. */
  dropIn?: string
}

/** A network interface as `.network` and `.netdev` files describe it. */
export interface Interface {
  /** The name of the files, without number and suffix. */
  label: string
  /** A card is known by its name or its hardware address, whichever is given; at least one is. */
  match: { name?: string; mac?: string; permanentMac?: string; driver?: string; isCard?: boolean }
  dhcp: 'no' | 'yes' | 'ipv4' | 'ipv6'
  /** `ADDRESS/BITS`. */
  addresses: string[]
  /** More addresses, whose networks get no route through this interface. */
  unrouted?: string[]
  gateways: string[]
  /** The gateway is empty for a network that the card reaches directly. */
  routes: { destination: string; gateway: string; metric?: number | undefined; source?: string | undefined }[]
  dns: string[]
  domains: string[]
  mtu?: number
  /** The hardware address that a card is given in place of its own. */
  mac?: string
  /** The names of VLANs on it. */
  vlans: string[]
  /** The name of the bond that it is a part of. */
  bond?: string
  /** Whether it takes its addresses from routers (IPv6); absent: as systemd decides. */
  acceptRouters?: boolean
  /** Set if it asks DHCP servers as the image's file does, and so gets the same address as without this file. */
  asksAsImage?: true
  /** The address to ask a DHCP server for, whether to take its gateway, and the metric of its routes. */
  lease?: { address: string; useGateway: boolean; metric: number }
  /** Set for a virtual device that must be created. */
  device?: Device
}

export interface Device {
  kind: 'vlan' | 'bond'
  name: string
  mac?: string | undefined
  /** Lines of its section `[VLAN]` or `[Bond]`, such as `Id=100`. */
  lines: string[]
}

/** Sorts before the image's and the user's files for the same card. */
const NUMBER = '00'
/** The image's file, by which every card without another one uses DHCP. */
const IMAGE_FILE = '90-orlop-ethernet.network'
const IMAGE_DHCP = ['ClientIdentifier=mac', 'UseDomains=yes']
export const DOMAIN = /^[A-Za-z0-9_][A-Za-z0-9_.-]{0,252}$/

/** `makeInterface` returns an interface that has only its match. */
export function makeInterface(label: string, match: Interface['match']): Interface {
  return {
    label,
    match,
    dhcp: 'no',
    addresses: [],
    gateways: [],
    routes: [],
    dns: [],
    domains: [],
    vlans: [],
  }
}

/**
 * VLANs have the hardware address of what they are on, and a bond has that of its first card: where a card is known by
 * its address, such devices must not be taken for it.
 */
export function tellCards(interfaces: readonly Interface[]): void {
  for (const { match, vlans, bond } of interfaces) {
    if (match.mac === undefined) continue
    const own = interfaces.find(({ device }) => device !== undefined && device.name === bond)?.device?.mac
    const isShared = bond !== undefined && (own === undefined || own === match.mac)
    if (vlans.length > 0 || isShared) match.isCard = true
  }
}

/** The files for an interface. */
export function networkFiles(found: Interface): NetworkFile[] {
  const name = `${NUMBER}-${fileLabel(found.label)}`
  const files = [{ name: `${name}.network`, content: networkText(found) }]
  if (found.device !== undefined) files.unshift({ name: `${name}.netdev`, content: deviceText(found.device) })
  return files
}

/** `isConnected` tells whether an interface gets an address, or carries one that may. */
export function isConnected({ dhcp, addresses, acceptRouters, bond, vlans }: Interface): boolean {
  return (
    dhcp !== 'no' || addresses.length > 0 || acceptRouters === true || bond !== undefined || vlans.length > 0
  )
}

/** The files for interfaces, with name servers and search domains that hold for all cards, listed or not. */
export function filesWithNames(
  interfaces: readonly Interface[],
  common: Pick<Interface, 'dns' | 'domains'>,
): NetworkFile[] {
  const labels = new Set<string>()
  const files = interfaces.flatMap((found, index) => {
    const own = fileLabel(found.label)
    const label = labels.has(own) ? `${own}-${index}` : own
    labels.add(label)
    if (found.bond !== undefined) return networkFiles({ ...found, label })
    const dns = [...new Set([...found.dns, ...common.dns])]
    return networkFiles({
      ...found,
      label,
      dns,
      domains: [...new Set([...found.domains, ...common.domains])],
    })
  })
  const content = text([['Network', ...nameLines(common)]])
  return content === '' ? files : [...files, { name: IMAGE_FILE, dropIn: '50-names.conf', content }]
}

function fileLabel(label: string): string {
  return label.replace(/[^A-Za-z0-9_.-]/g, '_')
}

/** `networkSteps` returns the steps that install these files until the next boot. */
export function networkSteps(files: readonly NetworkFile[], origin: Origin): UnitStep[] {
  return files.map(({ name, content, dropIn }) => ({
    kind: 'unit',
    name,
    runtime: true,
    ...(dropIn === undefined ? { content, dropIns: [] } : { dropIns: [{ name: dropIn, content }] }),
    origin,
  }))
}

function networkText(found: Interface): string {
  const { match, mtu, acceptRouters, lease, unrouted = [] } = found
  // The kernel refuses a gateway outside the card's networks, as hosters have them, unless it is told to trust it.
  const isOutside = (gateway: string) =>
    gateway !== '' && ![...found.addresses, 'fe80::/10'].some(prefix => isInNetwork(gateway, prefix))
  const routes: (Partial<Interface['routes'][number]> & { gateway: string })[] = [
    ...found.gateways.filter(isOutside).map(gateway => ({ gateway })),
    ...found.routes,
  ]
  const asks = found.asksAsImage && (found.dhcp === 'yes' || found.dhcp === 'ipv4')
  return text([
    [
      'Match',
      lines('Name', [match.name]),
      lines('MACAddress', [match.mac]),
      lines('PermanentMACAddress', [match.permanentMac]),
      lines('Driver', [match.driver]),
      lines('Kind', match.isCard ? ['!*'] : []),
    ],
    ['Link', lines('MACAddress', [found.mac]), lines('MTUBytes', [mtu])],
    [
      'Network',
      lines('DHCP', found.dhcp === 'no' ? [] : [found.dhcp]),
      lines('IPv6AcceptRA', acceptRouters === undefined ? [] : [acceptRouters ? 'yes' : 'no']),
      lines('Address', found.addresses),
      lines(
        'Gateway',
        found.gateways.filter(gateway => !isOutside(gateway)),
      ),
      ...nameLines(found),
      lines('VLAN', found.vlans),
      lines('Bond', [found.bond]),
    ],
    ['DHCPv4', asks ? IMAGE_DHCP : [], asks && mtu === undefined ? ['UseMTU=yes'] : [], leaseLines(lease)],
    ...unrouted.map((address): Section => ['Address', [`Address=${address}`, 'AddPrefixRoute=no']]),
    ...routes.map(
      ({ destination, gateway, metric, source }): Section => [
        'Route',
        lines('Destination', [destination]),
        lines('Gateway', gateway === '' ? [] : [gateway]),
        lines('GatewayOnLink', isOutside(gateway) ? ['yes'] : []),
        lines('PreferredSource', [source]),
        lines('Metric', [metric]),
      ],
    ),
  ])
}

function leaseLines(lease: Interface['lease']): string[] {
  if (lease === undefined) return []
  const { address, useGateway, metric } = lease
  return [`RequestAddress=${address}`, ...(useGateway ? [] : ['UseGateway=no']), `RouteMetric=${metric}`]
}

function nameLines({ dns, domains }: Pick<Interface, 'dns' | 'domains'>): string[][] {
  return [lines('DNS', dns), lines('Domains', domains.length > 0 ? [domains.join(' ')] : [])]
}

function deviceText({ kind, name, mac, lines: own }: Device): string {
  return text([
    ['NetDev', lines('Name', [name]), lines('Kind', [kind]), lines('MACAddress', [mac])],
    [kind === 'vlan' ? 'VLAN' : 'Bond', own],
  ])
}

type Section = [name: string, ...groups: string[][]]

/** A file of units without its empty sections. */
function text(sections: Section[]): string {
  return sections
    .map(([name, ...groups]) => [name, groups.flat()] as const)
    .filter(([, body]) => body.length > 0)
    .map(([name, body]) => `[${name}]\n${body.join('\n')}\n`)
    .join('\n')
}

function lines(key: string, values: readonly (string | number | undefined)[]): string[] {
  return values.filter(value => value !== undefined).map(value => `${key}=${value}`)
}
