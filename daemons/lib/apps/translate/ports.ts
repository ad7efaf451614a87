import { publishedOf } from '../access/published.ts'
import { isLoopback } from '../access/reach.ts'
import { allRoutes } from '../ingress/rules.ts'
import { HTTP_PORT, HTTPS_PORT, isWebPort, isWildcard, overlap } from '../ingress/wants.ts'
import type { Port, Route } from '../revision.ts'
import { APPD_PORT } from '../shapes.ts'
import { type Context, type Draft, ignored } from './draft.ts'
import type { Field } from './field.ts'
import { isInternal } from './networks.ts'

export { routesOf } from './routes.ts'

const PORTS_AND_ROUTES_MAX = 100
const PORT_MAX = 65_535
const SYSTEM_PORTS: ReadonlyMap<number, string> = new Map([
  [22, 'SSH'],
  [2379, 'etcd'],
  [2380, 'etcd'],
  [49153, 'fleet'],
  [APPD_PORT, 'appd'],
])
/** The mesh's listeners, and the update server's. One at a single address leaves the other addresses free. */
const MESH_PORTS: readonly { port: number; protocols: string[]; at: string; owner?: string }[] = [
  { port: 2382, protocols: ['tcp', 'udp'], at: '' },
  { port: 2383, protocols: ['tcp'], at: '' },
  { port: 2384, protocols: ['udp'], at: '127.0.0.1' },
  { port: 2385, protocols: ['tcp', 'udp'], at: '169.254.53.53' },
  { port: 2386, protocols: ['udp'], at: '169.254.53.53' },
  { port: 2386, protocols: ['tcp'], at: 'outside', owner: 'the update server' },
]
/** Web and mail servers often trust private networks, and ban visitors by their address. */
const WEB_PORTS = [80, 443, 3000, 8000, 8080, 8443]
const MAIL_PORTS = [25, 110, 143, 465, 587, 993, 995, 4190]
const SMTP_PORT = 25
const ANOTHER_PORT = 'Publish it under another number, or use --route'

/** `readPorts` reads the key `ports`. Compose has made one entry of each port of a range in the container. */
export function readPorts(field: Field, draft: Draft): void {
  if (draft.networkMode !== '') ignored(`network_mode is ${draft.networkMode}`)(field, draft)
  else for (const port of field.list()) readPort(port, draft)
}

function readPort(field: Field, draft: Draft): void {
  field.allow('target', 'published', 'host_ip', 'protocol', 'mode', 'name', 'app_protocol')
  const target = field.get('target').integer(1, PORT_MAX)
  const protocol = field.get('protocol').text().toLowerCase() || 'tcp'
  const address = field
    .get('host_ip')
    .text()
    .replace(/^\[(.*)\]$/, '$1')
  const published = field.get('published').text() || '0'
  const [, from, to = from] = /^(\d{1,5})(?:-(\d{1,5}))?$/.exec(published) ?? []
  const [first, last] = [Number(from), Number(to)]
  if (!(first <= last && last <= PORT_MAX)) field.get('published').refuse('it is not a port', 'Correct it')
  if (!/^[0-9A-Fa-f:.]{0,45}$/.test(address))
    field.get('host_ip').refuse('it is not an address', 'Correct it')
  if (!['tcp', 'udp', 'sctp'].includes(protocol))
    field.get('protocol').refuse('it is unknown', 'Use tcp or udp')

  if (protocol === 'tcp') {
    draft.tcpTargets.push(target)
    if (first > 0 && first === last && field.get('mode').text() !== 'host') {
      draft.ports.push({ address, published: first, target })
      return
    }
  }
  if (isInternal(draft)) {
    noteInternal(draft)
    return
  }
  if (protocol === 'tcp') refuseSystemPorts(field, first, last)
  refuseMeshPorts(field, draft, { address, first, last, protocol })
  const key = `${target}/${protocol}`
  if (!draft.bindings.has(key)) draft.bindings.set(key, [])
  draft.bindings.get(key)!.push({ HostIp: address, HostPort: last === 0 ? '' : published })
}

function refuseSystemPorts(field: Field, first: number, last: number): void {
  for (const [port, owner] of SYSTEM_PORTS)
    if (first <= port && port <= last) field.refuse(`port ${port} belongs to ${owner}`, ANOTHER_PORT)
}

/** A port that runs is only noted: it must not hold up the deploy of another change. */
function refuseMeshPorts(
  field: Field,
  { context: { input, report } }: Draft,
  { address, first, last, protocol }: { address: string; first: number; last: number; protocol: string },
): void {
  for (const { port, protocols, at, owner = 'the mesh' } of MESH_PORTS) {
    const isInTheWay = at === 'outside' ? !isLoopback(address) : overlap(at, address)
    if (port < first || last < port || !protocols.includes(protocol) || !isInTheWay) continue
    const why = `port ${port}${protocol === 'tcp' ? '' : `/${protocol}`} belongs to ${owner}`
    const isRunning = (input.running ? publishedOf(input.running) : []).some(
      one => one.by !== 'host' && one.protocol === protocol && one.first <= port && port <= one.last,
    )
    if (isRunning) report.note(`${field.place}: ${why}. ${ANOTHER_PORT}`)
    else field.refuse(why, ANOTHER_PORT)
  }
}

/** Docker publishes no port of a container whose networks are all internal. */
function noteInternal({ name, context }: Draft): void {
  context.report.note(`${name} publishes no port, as under Compose, because all its networks are internal`)
}

/** Returns a service's publications of 80 and 443 over TCP, the proxy's and Docker's. */
function webPortsOf({ ports, bindings }: Draft): { published: number; target: number; isBound: boolean }[] {
  const bound = [...bindings].flatMap(([key, list]) =>
    key.endsWith('/tcp')
      ? list.map(({ HostPort }) => ({
          published: Number(HostPort),
          target: Number.parseInt(key, 10),
          isBound: true,
        }))
      : [],
  )
  return [...ports.map(port => ({ ...port, isBound: false })), ...bound].filter(isWebPort)
}

function replacedNote(service: string, ports: readonly number[]): string {
  return `${service} does not publish port ${ports.join(' or ')}, since its route takes the place`
}

/** A service with a route gives 80 and 443 up, so that an app with a proxy of its own needs no change of its file. */
function replaceWebPorts(draft: Draft, routes: readonly Route[]): void {
  const { name, bindings, context } = draft
  const [own, web] = [routes.filter(({ service }) => service === name), webPortsOf(draft)]
  if (own.length === 0 || web.length === 0) return
  draft.ports = draft.ports.filter(port => !isWebPort(port))
  // UDP beside TCP is HTTP/3, which would pass by the route. UDP alone is another service, such as a VPN.
  for (const { published, target } of web)
    for (const key of [`${target}/tcp`, `${target}/udp`]) {
      const left = (bindings.get(key) ?? []).filter(({ HostPort }) => Number(HostPort) !== published)
      if (left.length > 0) bindings.set(key, left)
      else bindings.delete(key)
    }
  const secure = web.find(({ published }) => published === HTTPS_PORT)
  // Any web server publishes 80, and nothing changes for it.
  if (secure === undefined && web.every(({ target }) => own.some(route => route.target === target))) return
  const numbers = [...new Set(web.map(({ published }) => published))].sort((a, b) => a - b)
  const replaced = replacedNote(name, numbers)
  const plain = own.find(({ protocol }) => protocol !== 'https')
  context.report.note(
    secure === undefined || plain === undefined
      ? replaced
      : `${replaced}. It must serve plain HTTP on port ${plain.target}, without a redirect to HTTPS, or be routed as https://${name}:${secure.target}`,
  )
}

/** A port that Docker publishes beside routes already is only noted: it must not hold up another change. */
function refuseWebPorts(draft: Draft): void {
  const { name, context } = draft
  const { running } = context.input
  const field = draft.field.get('ports')
  const web = isInternal(draft) ? [] : webPortsOf(draft)
  const plain = web.find(({ published }) => published === HTTP_PORT)
  const had = running && allRoutes(running).length > 0 ? publishedOf(running) : []
  for (const { published, target, isBound } of web) {
    const why = `port ${published} belongs to the routes`
    const to = plain ? `${name}:${plain.target}` : `https://${name}:${target}`
    const wayOut = `Give ${name} a route, as by --route HOST=${to}, or publish it under another number`
    const isRunning = had.some(
      one => one.by === 'docker' && one.protocol === 'tcp' && one.service === name && one.first === published,
    )
    if (isBound && isRunning) context.report.note(`${field.place}: ${why}. ${wayOut}`)
    else field.refuse(why, wayOut)
  }
}

/**
 * Behind the proxy every sender has a private address: SPF fails, and to trust that address makes an open relay. A port
 * that runs on every machine stays there, since MX records may name any of them.
 */
function bindSmtp(draft: Draft): void {
  const { name, bindings, context } = draft
  const smtp = draft.ports.filter(({ published, address }) => published === SMTP_PORT && !isLoopback(address))
  const isRunning = context.input.running?.ports.some(
    ({ published, address }) => published === SMTP_PORT && !isLoopback(address),
  )
  if (smtp.length === 0 || isRunning || draft.data.size === 0 || draft.count > 1 || isInternal(draft)) return
  draft.ports = draft.ports.filter(port => !smtp.includes(port))
  for (const { address, target } of smtp) {
    const key = `${target}/tcp`
    bindings.set(key, [...(bindings.get(key) ?? []), { HostIp: address, HostPort: `${SMTP_PORT}` }])
  }
  context.report.note(
    `port ${SMTP_PORT} of ${name} has mode: host, so that it sees each sender's address. Point the MX record at the app's home`,
  )
}

/** `portsOf` returns the ports that answer on every machine. A port with a route is not among them. */
export function portsOf({ report }: Context, drafts: ReadonlyMap<string, Draft>, routes: Route[]): Port[] {
  for (const draft of drafts.values()) {
    replaceWebPorts(draft, routes)
    bindSmtp(draft)
    if (routes.length > 0) refuseWebPorts(draft)
    if (draft.bindings.size > 0)
      report.noteFor(
        draft.name,
        'ports with UDP, mode: host or no fixed number answer only on the machine that runs the instance',
      )
  }
  const routed = new Set(routes.map(route => `${route.service}:${route.target}`))
  const wanted = [...drafts.values()].flatMap(draft => {
    const own = draft.ports.filter(port => !routed.has(`${draft.name}:${port.target}`))
    const taken = new Set(draft.ports.flatMap(port => (own.includes(port) ? [] : port.published)))
    if (taken.size > 0 && !isInternal(draft)) report.note(replacedNote(draft.name, [...taken]))
    if (own.length === 0 || !isInternal(draft)) return own.map(port => ({ ...port, service: draft.name }))
    noteInternal(draft)
    return []
  })
  if (wanted.length + routes.length > PORTS_AND_ROUTES_MAX) {
    const why = `the app has ${wanted.length + routes.length} ports and routes, and may have ${PORTS_AND_ROUTES_MAX}`
    report.refuse('ports', why, 'Publish fewer, or give a range mode: host')
    return []
  }
  const ports: Port[] = []
  for (const port of wanted) {
    const draft = drafts.get(port.service)!
    const [field, first] = [draft.field.get('ports'), port.published]
    refuseSystemPorts(field, first, first)
    refuseMeshPorts(field, draft, { address: port.address, first, last: first, protocol: 'tcp' })
    const other = ports.find(each => each.published === port.published && overlap(each.address, port.address))
    if (other === undefined) ports.push(port)
    else if (other.service !== port.service || other.target !== port.target)
      field.refuse(`${other.service} publishes port ${port.published} already`, ANOTHER_PORT)
    else if (isWildcard(port.address) && other.address !== '') other.address = port.address
  }
  for (const draft of drafts.values()) refuseTaken(draft, ports)
  for (const [service, some] of Map.groupBy(ports.filter(hidesVisitors), port => port.service))
    report.note(
      `${service} sees a machine's private address for every visitor of port ${[...new Set(some.map(port => port.published))].join(', ')}, so it must not trust or ban by address. Give the port mode: host to keep the visitor's, or use --route for HTTP`,
    )
  return ports
}

/** `hidesVisitors` tells whether a port is one on which services commonly act on the visitor's address. */
export function hidesVisitors({ address, published, target }: Port): boolean {
  const isUsual = [...WEB_PORTS, ...MAIL_PORTS].some(port => port === published || port === target)
  return isUsual && !isLoopback(address)
}

/** A port that answers on every machine leaves no machine on which Docker could publish it. */
function refuseTaken({ bindings, field }: Draft, ports: readonly Port[]): void {
  for (const [key, list] of bindings)
    for (const { HostIp, HostPort } of key.endsWith('/tcp') ? list : []) {
      const other = ports.find(port => port.published === Number(HostPort) && overlap(port.address, HostIp))
      if (other)
        field.get('ports').refuse(`${other.service} publishes port ${HostPort} already`, ANOTHER_PORT)
    }
}
