// What users of flannel rely on: its variables, its files, and peers that come from leases.

import { UserError } from '#lib/errors.ts'
import { fieldsIn, fieldsOf } from '#lib/object.ts'
import { printable } from '#lib/printable.ts'
import { contains, isAddress, isNetwork, isUnicast, overlap, spanOf } from '../core/address.ts'
import { isKey } from '../core/roster.ts'
import { defaultSource, localAddresses } from '../kernel/cards.ts'
import type { Card, MainRoute } from '../kernel/read.ts'
import type { Environment } from '../units/environment.ts'
import { bridgeAddress } from './docker-options.ts'
import type { Holding } from './holding.ts'
import type { Lease, Owner } from './lease.ts'

const OTHER_BACKEND = 'it is not a WireGuard lease; the original flanneld cannot take part'

export interface FlannelSettings {
  readonly prefix: string
  readonly masquerades: boolean
  readonly subnetFile: string
  /** `''` if it is not set; unchecked, as is `card`. */
  readonly publicIp: string
  /** The name or the address of an interface. */
  readonly card: string
}

/** `Subnet` is meshd's answer to `meshd --flannel`. */
export interface Subnet {
  readonly block: string
  readonly network: string
  readonly mtu: number
}

/** `FlannelPeer` is a lease that is routed. */
export interface FlannelPeer extends Owner {
  readonly block: string
}

/** `flannelSettings` reads the variables of flanneld.service. */
export function flannelSettings(env: Readonly<Partial<Environment>>): FlannelSettings {
  const prefix = env.FLANNELD_ETCD_PREFIX || '/coreos.com/network'
  return {
    prefix: prefix
      .split('/')
      .map(part => part && `/${part}`)
      .join(''),
    masquerades: !/^(0|f|false)$/i.test(env.FLANNELD_IP_MASQ ?? ''),
    subnetFile: env.FLANNELD_SUBNET_FILE || '/run/flannel/subnet.env',
    publicIp: env.FLANNELD_PUBLIC_IP ?? '',
    card: env.FLANNELD_IFACE ?? '',
  }
}

/** `flannelFiles` returns the texts of flannel's files by their paths. */
export function flannelFiles(
  { block, network, mtu }: Subnet,
  settings: FlannelSettings,
): Map<string, string> {
  const bridge = bridgeAddress(block)
  const subnet = `FLANNEL_NETWORK=${network}\nFLANNEL_SUBNET=${bridge}\nFLANNEL_MTU=${mtu}\nFLANNEL_IPMASQ=${settings.masquerades}\n`
  // Docker may always masquerade, since the firewall keeps the sources between blocks true.
  const docker = `DOCKER_OPT_BIP="--bip=${bridge}"\nDOCKER_OPT_IPMASQ="--ip-masq=true"\nDOCKER_OPT_MTU="--mtu=${mtu}"\n`
  return new Map([
    [settings.subnetFile, subnet],
    ['/run/flannel/flannel_docker_opts.env', docker],
    ['/run/flannel_docker_opts.env', docker],
  ])
}

/** `cardAddress` returns the address of flannel's interface, which by default is that of the default route. */
export function cardAddress(
  { card }: FlannelSettings,
  cards: readonly Card[],
  routes: readonly MainRoute[],
): string | undefined {
  if (card === '') return defaultSource(cards, routes)
  if (localAddresses(cards).includes(card)) return card
  return localAddresses(cards.filter(({ name }) => name === card)).find(isUnicast)
}

/** `publicAddress` returns the address at which the others reach this machine. @throws UserError */
export function publicAddress(
  settings: FlannelSettings,
  cards: readonly Card[],
  routes: readonly MainRoute[],
): string {
  const { publicIp, card } = settings
  const address = publicIp || cardAddress(settings, cards, routes)
  if (isAddress(address) && isUnicast(address)) return address
  if (publicIp !== '')
    throw new UserError(`flannel: invalid public_ip "${printable(publicIp)}"`, 'write an IPv4 address')
  if (card !== '')
    throw new UserError(
      `flannel: interface "${printable(card)}" has no usable IPv4 address`,
      'see ip address',
    )
  throw new UserError('flannel: this machine has no default route', 'set interface or public_ip')
}

/** `decodePeers` reads the saved peers as leases. It skips what is damaged. */
export function decodePeers(text: string): Lease[] {
  const { format, peers } = fieldsIn(text)
  if (format !== 1 || !Array.isArray(peers)) return []
  return peers
    .map(fieldsOf)
    .flatMap(({ key, address, block }) =>
      isKey(key) && isAddress(address) && isNetwork(block)
        ? [{ key, address, block, index: 0, expires: false }]
        : [],
    )
}

/** `flannelPeers` returns the leases that can be routed, and a line for each other lease. */
export function flannelPeers(
  leases: readonly Lease[],
  { block: ownBlock, network }: Holding,
  self: Owner,
): { peers: FlannelPeer[]; problems: string[] } {
  const peers: FlannelPeer[] = []
  const problems: string[] = []
  const keys = new Set<string>()
  const spanned = (network: string) => ({ network, span: spanOf(network) })
  const taken = [ownBlock, self.address, ...leases.flatMap(({ address }) => address ?? [])].map(spanned)
  const problemOf = ({ key, block }: FlannelPeer): string | undefined => {
    if (!contains(network, block)) return `it is outside ${network}`
    if (keys.has(key)) return 'its machine has a newer one'
    const span = spanOf(block)
    const other = taken.find(other => overlap(other.span, span))
    return other && `it overlaps ${other.network}`
  }
  for (const { block, key, address } of leases.toSorted((a, b) => b.index - a.index)) {
    if (key === self.key) continue
    const peer = key !== undefined && address !== undefined ? { key, address, block } : undefined
    const problem = peer && problemOf(peer)
    if (peer === undefined || problem !== undefined) {
      problems.push(`ignored the lease of ${block}: ${problem ?? OTHER_BACKEND}`)
      continue
    }
    peers.push(peer)
    keys.add(peer.key)
    taken.push(spanned(block))
  }
  return { peers: peers.sort((a, b) => (a.block < b.block ? -1 : 1)), problems }
}
