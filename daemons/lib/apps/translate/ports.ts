import { isWebPort, isWildcard, overlap } from '../ingress/wants.ts'
import type { Port, Route } from '../revision.ts'
import { APPD_PORT } from '../shapes.ts'
import { type Context, type Draft, ignored } from './draft.ts'
import type { Field } from './field.ts'

const PORTS_AND_ROUTES_MAX = 100
const PORT_MAX = 65_535
const SYSTEM_PORTS: ReadonlyMap<number, string> = new Map([
  [22, 'SSH'],
  [2379, 'etcd'],
  [2380, 'etcd'],
  [49153, 'fleet'],
  [APPD_PORT, 'appd'],
])
const ROUTE = /^(http:\/\/)?([a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?)(\/[\w./:@=-]{0,500})?$/i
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
    refuseSystemPorts(field, first, last)
  }
  const key = `${target}/${protocol}`
  if (!draft.bindings.has(key)) draft.bindings.set(key, [])
  draft.bindings.get(key)!.push({ HostIp: address, HostPort: last === 0 ? '' : published })
  field.report.noteFor(
    draft.name,
    'ports with UDP, mode: host or no fixed number answer only on the machine that runs the instance',
  )
}

function refuseSystemPorts(field: Field, first: number, last: number): void {
  for (const [port, owner] of SYSTEM_PORTS)
    if (first <= port && port <= last) field.refuse(`port ${port} belongs to ${owner}`, ANOTHER_PORT)
}

/** `routesOf` checks the chosen routes against the services. */
export function routesOf({ input, report }: Context, drafts: ReadonlyMap<string, Draft>): Route[] {
  const routes = new Map<string, Route>()
  for (const [from, to] of Object.entries(input.choices.routes).sort(([a], [b]) => (a < b ? -1 : 1))) {
    const refuse = (why: string, wayOut: string) =>
      report.refuse(`--route ${from}`, why, `${wayOut}, or take the route back by --route ${from}=`)
    const [, plain, host, path = ''] = ROUTE.exec(from) ?? []
    const [, service = '', port] = /^([^:]+)(?::(\d{1,5}))?$/.exec(to) ?? []
    const draft = drafts.get(service)
    const targets = port === undefined ? [...new Set(draft?.tcpTargets)] : [Number(port)]
    const target = targets.length === 1 ? targets[0]! : 0
    const place = { host: host?.toLowerCase() ?? '', path: path === '/' ? '' : path }
    if (host === undefined) refuse('it is not a host with a path', 'Write [http://]HOST[/PATH]')
    else if (plain === undefined && /^[\d.]+$/.test(host))
      refuse('HTTPS needs a name', `Write http://${from}`)
    else if (draft === undefined) refuse(`${to} names no service`, 'Write SERVICE[:PORT]')
    else if (draft.isJob || draft.networkMode === 'none')
      refuse(`${service} takes no requests`, 'Name another')
    else if (target < 1 || target > PORT_MAX) refuse('its port is not known', `Write ${service}:PORT`)
    else if (routes.has(place.host + place.path)) refuse('another route has this host and path', 'Change it')
    else routes.set(place.host + place.path, { ...place, isPlain: plain !== undefined, service, target })
  }
  for (const host of Object.keys(input.choices.certificates ?? {}))
    if (!routes.values().some(route => route.host === host && !route.isPlain))
      report.refuse(
        `--certificate ${host}`,
        'no route with HTTPS has this host',
        `Add one, or take it back by --certificate ${host}=`,
      )
  return [...routes.values()]
}

/** `portsOf` returns the ports that answer on every machine. A port with a route is not among them. */
export function portsOf({ report }: Context, drafts: ReadonlyMap<string, Draft>, routes: Route[]): Port[] {
  const routed = new Set(routes.map(route => `${route.service}:${route.target}`))
  const wanted = [...drafts.values()].flatMap(({ name, ports }) =>
    ports.filter(port => !routed.has(`${name}:${port.target}`)).map(port => ({ ...port, service: name })),
  )
  if (wanted.length + routes.length > PORTS_AND_ROUTES_MAX) {
    const why = `the app has ${wanted.length + routes.length} ports and routes, and may have ${PORTS_AND_ROUTES_MAX}`
    report.refuse('ports', why, 'Publish fewer, or give a range mode: host')
    return []
  }
  const ports: Port[] = []
  for (const port of wanted) {
    const field = drafts.get(port.service)!.field.get('ports')
    refuseSystemPorts(field, port.published, port.published)
    if (routes.length > 0 && isWebPort(port))
      field.refuse(`port ${port.published} belongs to the routes`, ANOTHER_PORT)
    const other = ports.find(each => each.published === port.published && overlap(each.address, port.address))
    if (other === undefined) ports.push(port)
    else if (other.service !== port.service || other.target !== port.target)
      field.refuse(`${other.service} publishes port ${port.published} already`, ANOTHER_PORT)
    else if (isWildcard(port.address) && other.address !== '') other.address = port.address
  }
  for (const draft of drafts.values()) refuseTaken(draft, ports)
  return ports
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
