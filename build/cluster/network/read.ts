// Turns the state of a server's kernel into files for networkd, with which Orlop has the same network.
// The kernel is asked, and not netplan, ifupdown or NetworkManager: it is the same everywhere, and it is what works.

import { addressFamily, isInNetwork } from '../../../daemons/cloudinit/source/address.ts'
import { type Interface, networkFiles } from '../../../daemons/cloudinit/source/networkd.ts'
import { describeDevice, obstacleOf, PLAIN_NAME, stackOf, unusedCardsFile } from './devices.ts'
import { type Address, type Link, parseReport, type Report, type Route } from './report.ts'

/** Shell commands by section name. They change nothing, and the section of one that fails is empty. */
export const NETWORK_COMMANDS: Readonly<Record<string, string>> = {
  links: 'ip -j -d address show',
  routes4: 'ip -j -4 route show table all',
  routes6: 'ip -j -6 route show table all',
  rules4: 'ip -j -4 rule show',
  rules6: 'ip -j -6 rule show',
  // A line for each card: name, driver, the origin of its address, medium, and what ethtool knows.
  cards: [
    'for card in /sys/class/net/*; do [ -e "$card/device" ] || continue',
    'driver=$(readlink "$card/device/driver" || echo none)',
    'if [ -e "$card/phy80211" ] || [ -e "$card/wireless" ]; then medium=wireless; else medium=wired; fi',
    'echo "$(basename "$card") $(basename "$driver") $(cat "$card/addr_assign_type" || echo 0) $medium' +
      ' $(ethtool -P "$(basename "$card")" | cut -d " " -f 3)"',
    'done',
  ].join('; '),
  resolver: 'cat /etc/resolv.conf',
  // The name servers behind a stub on 127.x.
  upstream:
    'if grep -q "^nameserver[[:space:]]*127" /etc/resolv.conf; then cat /run/systemd/resolve/resolv.conf' +
    ' /run/NetworkManager/no-stub-resolv.conf /run/dnsmasq/resolv.conf; fi; true',
}

export interface Network {
  /** For /etc/systemd/network. */
  files: { name: string; content: string }[]
  /** Why the files cannot be trusted. */
  refusals: string[]
  warnings: string[]
  /** For the plan, such as `203.0.113.5/32 via 203.0.113.1`. */
  keeps: string[]
  /** The source address of the IPv4 default route, if there is such a route. */
  source: string | undefined
  /** The IPv4 addresses, each with the networks that its interface reaches without the default route. */
  addresses: { address: string; bits: number; reaches: string[] }[]
  /** The kernel's names of the cards that the files use. */
  cards: string[]
}

/** Default routes stay below networkd's 1024 for DHCP, so that a card that is added later does not take them over. */
const MAX_DEFAULT_METRIC = 1000
/** For the routes of a lease whose gateway is not wanted. `UseGateway=no` does not stop one among classless routes. */
const SPARE_METRIC = 2048
const IPV6_METRIC = 1024
const MAX_MESSAGE_CHARS = 200

/** `readNetwork` takes the output of `NETWORK_COMMANDS`. It never throws. */
export function readNetwork(sections: Readonly<Record<string, string>>): Network {
  const report = parseReport(sections)
  const { links } = report
  const routes = mainRoutes(report)
  const way = routes.find(route => route.family === 4 && route.bits === 0 && route.link !== '')
  const uplink = links.find(link => link.name === way?.link)
  const source = way && sourceOf(way, uplink)
  const used = links.filter(link => link.isUp && (link.addresses.length > 0 || link === uplink))
  const carried = used.filter(link =>
    stackOf(link, links).every(part => obstacleOf(part, links) === undefined),
  )
  const kept = [...new Set(carried.flatMap(link => stackOf(link, links)))]
  // A refused uplink still counts for addresses and cards: the user may write its files.
  const counted = used.filter(link => link === uplink || carried.includes(link))
  const found: Omit<Network, 'files'> = {
    refusals: refusalsOf(report, carried, way, source),
    warnings: lossesOf(
      report,
      used.filter(link => !counted.includes(link)),
      carried,
    ),
    keeps: [],
    source,
    addresses: counted.flatMap(link => {
      const reaches = reachesOf(link, routes).filter(network => !network.includes(':'))
      return link.addresses
        .filter(({ family }) => family === 4)
        .map(({ address, bits }) => ({ address, bits, reaches }))
    }),
    cards: [...new Set(counted.flatMap(link => stackOf(link, links)))]
      .filter(({ kind, name }) => kind === 'card' && PLAIN_NAME.test(name))
      .map(({ name }) => name),
  }
  const servers = nameServersOf(report, routes, carried)
  const interfaces = kept.map(link => {
    const device = describeDevice(link, kept)
    if (device.bond !== undefined) return device
    const dns = servers.filter(server => server.link === link.name).map(({ address }) => address)
    const domains = dns.length > 0 ? report.domains : []
    return { ...device, ...describeAddresses(link, routes, found), dns, domains }
  })
  if (way !== undefined && servers.length === 0 && !interfaces.some(({ lease }) => lease !== undefined)) {
    found.refusals.push('no name server is known that Orlop could reach')
  }
  return {
    ...found,
    files: [...interfaces.flatMap(networkFiles), ...unusedCardsFile(links, kept)],
    refusals: printable(found.refusals),
    warnings: printable(found.warnings),
  }
}

/** The main table, best first. IPv4 default routes get distinct metrics: among equals the card that is up first wins. */
function mainRoutes({ routes }: Report): Route[] {
  let last = -1
  return routes
    .filter(route => route.table === 'main')
    .sort((a, b) => (a.metric ?? 0) - (b.metric ?? 0))
    .map(route => {
      if (route.family === 6 || route.bits > 0) return route
      last = Math.max(Math.min(route.metric ?? 0, MAX_DEFAULT_METRIC), last + 1)
      return { ...route, metric: last }
    })
}

/** As the kernel chooses: the route's own, else the first address in the gateway's network, else the first. */
function sourceOf(route: Route, link: Link | undefined): string | undefined {
  const own = link?.addresses.filter(({ family }) => family === route.family) ?? []
  const near = own.find(address => isInNetwork(route.gateway, address.peer ?? withBits(address)))
  return route.source ?? (near ?? own[0])?.address
}

function refusalsOf(
  report: Report,
  carried: Link[],
  way: Route | undefined,
  source: string | undefined,
): string[] {
  const { links, routes, rules } = report
  const refusals = report.unreadable.map(name => `the output of "${NETWORK_COMMANDS[name]}" cannot be read`)
  if (way === undefined)
    return refusals.length > 0 ? refusals : ['the main routing table has no IPv4 default route']
  // OpenVPN overrides the default route by two routes of one bit.
  const wide = routes.filter(route => route.family === 4 && route.bits <= 1)
  const ways = [way, ...wide.filter(route => route.table === 'main' && route.bits === 1)]
  for (const top of links.filter(link => ways.some(route => route.link === link.name))) {
    const [first] = stackOf(top, links).flatMap(link => {
      const obstacle = obstacleOf(link, links)
      return obstacle === undefined
        ? []
        : [`the way to the gateway leads through ${link.name}, which ${obstacle}`]
    })
    if (first !== undefined) refusals.push(first)
  }
  const isOwn = carried.some(
    link => link.name === way.link && link.addresses.some(({ address }) => address === source),
  )
  if (refusals.length === 0 && !isOwn)
    refusals.push(`the source of the default route is no address of ${way.link}`)
  if (!way.isPlain) refusals.push('the default route has several next hops, or one that is no IPv4 gateway')
  for (const { table, from } of rules) {
    if (from === undefined || !isInNetwork(source ?? '', from)) continue
    // Amazon Linux has a rule for each address, whose table may only repeat the main one.
    if (
      wide.some(route => route.table === table && (route.link !== way.link || route.gateway !== way.gateway))
    ) {
      refusals.push(`a policy rule sends the packets of ${source} another way, by table ${table}`)
    }
  }
  return refusals
}

/** Warnings of what is not carried over. */
function lossesOf({ links, routes, rules }: Report, passed: Link[], carried: Link[]): string[] {
  // Nobody logs in through the bridges and veths of Docker or libvirt, which lead to no card.
  const isInternal = (link: Link) =>
    ['bridge', 'veth'].includes(link.kind) && !stackOf(link, links).some(({ kind }) => kind === 'card')
  const own = routes.filter(route => carried.some(({ name }) => name === route.link))
  return [
    ...passed
      .filter(link => !isInternal(link))
      .map(
        ({ name, addresses }) =>
          `${name} (${addresses[0]?.address}) is not carried over, so no login works through it`,
      ),
    // Rules would also take the mesh's packets, and the answers to containers, away from their routes.
    ...rules
      .filter(({ table }) => own.some(route => route.table === table))
      .map(
        ({ table, from }) =>
          `the policy rule ${from ? `from ${from} ` : ''}to table ${table} is not carried over`,
      ),
    ...own
      .filter(route => route.table === 'main' && !route.isPlain && route.protocol !== 'ra')
      .map(route => `the route to ${route.destination} is not carried over`),
  ]
}

/** The addresses and routes of a link. Adds to `keeps` and `warnings`. */
function describeAddresses(
  link: Link,
  all: Route[],
  { keeps, warnings }: Pick<Network, 'keeps' | 'warnings'>,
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
  // Where a switch keeps neighbours apart, as at Hetzner, the address's own network is routed through the gateway.
  const isRouted = ({ address, bits, family }: Address) => {
    const best = all.find(route => route.bits === bits && isInNetwork(address, route.destination))
    return bits === (family === 4 ? 32 : 128) || (best?.link === link.name && best.gateway === '')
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
    addresses: fixed.filter(isRouted).map(withBits),
    unrouted: fixed.filter(address => !isRouted(address)).map(withBits),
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

/** The IPv4 address from DHCP. A lease without an end, as Azure's, shows only in its routes. */
function leaseOf(link: Link, routes: Route[]): Address | undefined {
  const own = link.addresses.filter(({ family }) => family === 4)
  const route = routes.find(({ family, protocol }) => family === 4 && protocol === 'dhcp')
  return (
    own.find(({ isDynamic }) => isDynamic) ??
    own.find(({ address }) => route && address === sourceOf(route, link))
  )
}

/** Each name server with the link that leads to it, since resolved asks a link's servers only through that link. */
function nameServersOf(report: Report, main: Route[], carried: Link[]): { address: string; link: string }[] {
  // Tailscale has the route to its name server in a table of its own.
  const foreign = report.routes.filter(
    ({ link, bits }) => bits > 0 && !carried.some(({ name }) => name === link),
  )
  const routes = [...main, ...foreign].sort((a, b) => b.bits - a.bits)
  const isLocal = (server: string) =>
    /^(127\.|0\.0\.0\.0$|::1$)/.test(server) ||
    report.links.some(link => link.addresses.some(({ address }) => address === server))
  return [...new Set(report.nameServers)].flatMap(address => {
    const link = routes.find(
      route => route.family === addressFamily(address) && isInNetwork(address, route.destination),
    )?.link
    return link !== undefined && !isLocal(address) && carried.some(({ name }) => name === link)
      ? [{ address, link }]
      : []
  })
}

function reachesOf(link: Link, routes: Route[]): string[] {
  const own = link.addresses.filter(({ family }) => family === 4).map(networkOf)
  const routed = routes.filter(route => route.link === link.name && route.bits > 1)
  return [...new Set([...own, ...routed.map(({ destination }) => destination)])]
}

function networkOf({ address, bits }: Address): string {
  const octets = address
    .split('.')
    .map((octet, index) => Number(octet) & (0xff00 >> Math.min(Math.max(bits - 8 * index, 0), 8)))
  return `${octets.join('.')}/${bits}`
}

function withBits({ address, bits }: Address): string {
  return `${address}/${bits}`
}

/** Messages have the server's names for links and tables in them, and go to a terminal. */
function printable(messages: string[]): string[] {
  return [...new Set(messages.map(message => message.replace(/[^ -~]/g, '?').slice(0, MAX_MESSAGE_CHARS)))]
}
