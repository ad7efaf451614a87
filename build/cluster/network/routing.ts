// The addresses and routes of one link: which are written down, and which are left to DHCP and to routers.

import { isInNetwork } from '../../../daemons/cloudinit/source/address.ts'
import type { Interface } from '../../../daemons/cloudinit/source/networkd.ts'
import type { Address, Link, Route } from './report.ts'

/** For the routes of a lease whose gateway is not wanted. `UseGateway=no` does not stop one among classless routes. */
const SPARE_METRIC = 2048
const IPV6_METRIC = 1024

/** The addresses and routes of a link. Adds to `keeps` and `warnings`. */
export function describeAddresses(
  link: Link,
  all: Route[],
  { keeps, warnings }: { keeps: string[]; warnings: string[] },
): Partial<Interface> {
  const routes = all.filter(route => route.link === link.name)
  const leased = leaseOf(link, routes)
  const fixed = link.addresses.filter(address => !address.isDynamic && address !== leased)
  const dynamic6 = link.addresses.filter(({ isDynamic, family }) => isDynamic && family === 6)
  const hasDhcp6 = dynamic6.some(({ bits }) => bits === 128)
  // dhclient does not mark its routes. The default route is taken to be one of them, and the others are written down.
  const isLeased = (route: Route) =>
    leased !== undefined &&
    route.family === 4 &&
    (route.bits === 0
      ? ['dhcp', ''].includes(route.protocol) && sourceOf(route, link) === leased.address
      : route.protocol === 'dhcp')
  const written = routes.filter(
    route => route.isPlain && !isLeased(route) && !['kernel', 'ra'].includes(route.protocol),
  )
  const gateway = routes.find(route => route.bits === 0 && isLeased(route))
  for (const address of link.addresses) {
    const shown = withBits(address)
    const via = written.find(
      route => route.bits === 0 && route.gateway !== '' && sourceOf(route, link) === address.address,
    )
    if (fixed.includes(address)) keeps.push(via === undefined ? shown : `${shown} via ${via.gateway}`)
    else if (address === leased || address.bits === 128) {
      keeps.push(`${shown} by DHCP`)
      warnings.push(`${address.address} comes from DHCP, and must be fixed at the provider`)
    } else if (address.family === 4) warnings.push(`${shown} is a second lease, and is not carried over`)
    // networkd derives the address from the card's, which puts ff:fe into its middle. Others derive it from a secret.
    else if (/ff:fe\w\w:\w+$/.test(address.address)) keeps.push(`${shown} by SLAAC`)
    else warnings.push(`${address.address} comes from SLAAC, and will be another address`)
  }
  const sourceFor = (route: Route) => {
    // With several addresses, the source would depend on the order in which networkd adds them.
    const isOpen =
      route.family === 4 && route.bits === 0 && link.addresses.filter(({ family }) => family === 4).length > 1
    const source = isOpen ? sourceOf(route, link) : route.source
    return fixed.some(({ address }) => address === source) ? source : undefined
  }
  return {
    dhcp: leased === undefined ? (hasDhcp6 ? 'ipv6' : 'no') : hasDhcp6 ? 'yes' : 'ipv4',
    asksAsImage: true,
    ...(leased && {
      lease: {
        address: leased.address,
        useGateway: gateway !== undefined,
        metric: gateway?.metric ?? SPARE_METRIC,
      },
    }),
    acceptRouters: dynamic6.length > 0 || routes.some(({ protocol }) => protocol === 'ra'),
    addresses: fixed.filter(address => isOnLink(address, link, all)).map(withBits),
    unrouted: fixed.filter(address => !isOnLink(address, link, all)).map(withBits),
    routes: [
      ...fixed.flatMap(({ peer }) => (peer === undefined ? [] : [{ destination: peer, gateway: '' }])),
      ...written.map(route => ({
        destination: route.destination,
        gateway: route.gateway,
        metric: route.metric === (route.family === 4 ? 0 : IPV6_METRIC) ? undefined : route.metric,
        source: sourceFor(route),
      })),
    ],
  }
}

/** Where a switch keeps neighbours apart, as at Hetzner, an address's own network is routed through the gateway. */
function isOnLink({ address, bits, family }: Address, link: Link, routes: Route[]): boolean {
  const best = routes.find(route => route.bits === bits && isInNetwork(address, route.destination))
  return bits === (family === 4 ? 32 : 128) || (best?.link === link.name && best.gateway === '')
}

/** The IPv4 address from DHCP. A lease without an end, as Azure's, shows only in its routes. */
function leaseOf(link: Link, routes: Route[]): Address | undefined {
  const own = link.addresses.filter(({ family }) => family === 4)
  const route = routes.find(({ family, protocol }) => family === 4 && protocol === 'dhcp')
  return (
    own.find(({ isDynamic }) => isDynamic) ??
    own.find(({ address }) => route && address === sourceOf(route, link))
  )
}

/** As the kernel chooses: the route's own, else the first address in the gateway's network, else the first. */
export function sourceOf(route: Route, link: Link | undefined): string | undefined {
  const own = link?.addresses.filter(({ family }) => family === route.family) ?? []
  const near = own.find(address => isInNetwork(route.gateway, address.peer ?? withBits(address)))
  return route.source ?? (near ?? own[0])?.address
}

function withBits({ address, bits }: Address): string {
  return `${address}/${bits}`
}
