// Turns the state of a server's kernel into files for networkd, with which Orlop has the same network.
// The kernel is asked, and not netplan, ifupdown or NetworkManager: it is the same everywhere, and it is what works.

import { addressFamily, isInNetwork } from '../../../daemons/cloudinit/source/address.ts'
import { networkFiles } from '../../../daemons/cloudinit/source/networkd.ts'
import { describeDevice, obstacleOf, PLAIN_NAME, stackOf, unusedCardsFile } from './devices.ts'
import { type Address, type Link, parseReport, type Report, type Route } from './report.ts'
import { describeAddresses, sourceOf } from './routing.ts'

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

/** `OwnAddress` is an address of a server, with the cards that it stands on, and whether Orlop will have it too. */
export interface OwnAddress {
  address: string
  link: string
  cards: string[]
  isKept: boolean
}

/** Default routes stay below networkd's 1024 for DHCP, so that a card that is added later does not take them over. */
const MAX_DEFAULT_METRIC = 1000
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
    cards: cardsOf(counted, links),
  }
  const servers = nameServersOf(report, routes, carried)
  const interfaces = kept.map(link => {
    const device = describeDevice(link, kept)
    if (device.bond !== undefined) return device
    const dns = servers.filter(server => server.link === link.name).map(({ address }) => address)
    const domains = dns.length > 0 ? report.domains : []
    return { ...device, ...describeAddresses(link, routes, found), dns, domains }
  })
  if (
    found.refusals.length === 0 &&
    servers.length === 0 &&
    !interfaces.some(({ lease }) => lease !== undefined)
  ) {
    found.refusals.push('no name server is known that Orlop could reach')
  }
  return {
    ...found,
    files: [...interfaces.flatMap(networkFiles), ...unusedCardsFile(links, kept)],
    refusals: printable(found.refusals),
    warnings: printable(found.warnings),
  }
}

function cardsOf(tops: readonly Link[], links: readonly Link[]): string[] {
  return [...new Set(tops.flatMap(link => stackOf(link, links)))]
    .filter(({ kind, name }) => kind === 'card' && PLAIN_NAME.test(name))
    .map(({ name }) => name)
}

/** `readOwnAddresses` lists all addresses, also those of tunnels. It takes the input and the result of `readNetwork`. */
export function readOwnAddresses(
  sections: Readonly<Record<string, string>>,
  { keeps }: Network,
): OwnAddress[] {
  const { links } = parseReport(sections)
  const kept = new Set(keeps.map(line => line.split('/')[0]))
  return links.flatMap(link => {
    const place = {
      link: printable([link.name])[0]!,
      cards: cardsOf(link.addresses.length > 0 ? [link] : [], links),
    }
    return link.addresses.map(({ address }) => ({ address, ...place, isKept: kept.has(address) }))
  })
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
    refusals.push(`the source of the default route is not an address of ${way.link}`)
  if (!way.isPlain)
    refusals.push('the default route has several next hops, or one that is not an IPv4 gateway')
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

/** Messages have the server's names for links and tables in them, and go to a terminal. */
function printable(messages: string[]): string[] {
  return [...new Set(messages.map(message => message.replace(/[^ -~]/g, '?').slice(0, MAX_MESSAGE_CHARS)))]
}
