// HAProxy's configuration: docs/protocols/apps-ingress.md, "The proxy".

import { hash } from 'node:crypto'
import { type Destination, HTTP_PORT, HTTPS_PORT, overlap, type Wants } from '#lib/apps/ingress/wants.ts'
import { UserError } from '#lib/errors.ts'

/** A connection takes two files. Unlike `maxconn`, this limit yields to a lower one of the system. */
const FILES_MAX = 20_480
/** A service has at most 20 instances and one new one, but a global one has as many as there are machines. */
const SERVERS_MAX = 32
/** A process of an earlier configuration serves its open connections until so many later ones have come. */
const RELOADS_MAX = 20
/** A successor needs a resolver of its own, because each gives an address to only one server of a backend. */
const RESOLVERS = ['mesh', 'successor']
/** These characters mean nothing to HAProxy's parser. */
const WORD = /^[\w./][\w./:@=-]*$/

/** `Layout` holds what differs between a machine and a test. */
export interface Layout {
  /** The folder of the configuration. */
  folder: string
  nameServer: string
  /** The addresses that a port without `host_ip` gets. */
  addresses: readonly string[]
  /** Is added to 80 and 443, which an ordinary user cannot have. */
  webOffset: number
  /** Multiplies the time for which a request waits. An emulated machine may take a minute to replace a container. */
  timeFactor?: number
}

export interface Listener {
  address: string
  port: number
  /** The frontend that it belongs to. */
  to: 'web' | Wants['ports'][number]
}

export interface ProxyInput {
  routes: Wants['routes']
  listeners: readonly Listener[]
  /** By host, chain and key. */
  certificates: ReadonlyMap<string, string>
  /** `''` while the cluster has no account key. */
  thumbprint: string
}

export interface ProxyConfig {
  text: string
  /** By name, the files that it refers to. A name is a hash, so the text changes with any of them. */
  files: Map<string, string>
}

/** `listenersOf` returns the sockets that the proxy should have. An app that publishes 80 keeps it until it is routed. */
export function listenersOf({ ports, routes }: Wants, { addresses }: Layout): Listener[] {
  const published = ports.flatMap(to =>
    (to.address === '' ? addresses : [to.address]).map(address => ({ address, port: to.published, to })),
  )
  const web = (routes.length === 0 ? [] : [HTTP_PORT, HTTPS_PORT])
    .flatMap(port => addresses.map(address => ({ address, port, to: 'web' as const })))
    .filter(({ address, port }) => !published.some(one => one.port === port && overlap(one.address, address)))
  return [...web, ...published]
}

/** `socketOf` returns the port that a listener really has. */
export function socketOf({ port }: Listener, { webOffset }: Layout): number {
  return port === HTTP_PORT || port === HTTPS_PORT ? port + webOffset : port
}

/** `socketsIn` returns the addresses of each port in a configuration's text. */
export function socketsIn(text: string): Map<number, string[]> {
  const sockets = new Map<number, string[]>()
  for (const [, address, port] of text.matchAll(/^ {2}bind (?:ipv6@)?(\S+):(\d+)/gm))
    sockets.set(Number(port), [...(sockets.get(Number(port)) ?? []), address!])
  return sockets
}

/** `configOf` writes the configuration. @throws UserError if a revision has a name that no deploy would take */
export function configOf(input: ProxyInput, layout: Layout): ProxyConfig {
  const files = new Map<string, string>()
  const keep = (text: string, ending: string): string => {
    const name = `${hash('sha256', text).slice(0, 32)}.${ending}`
    files.set(name, text)
    return `${layout.folder}/${name}`
  }
  const bind = (listener: Listener): string => {
    const { address } = listener
    const place = address.includes(':') ? `ipv6@${address}` : address
    return `bind ${word(place)}:${socketOf(listener, layout)}${address === '::' ? ' v6only' : ''}`
  }
  const sections = [...common(layout)]
  for (const [to, listeners] of Map.groupBy(input.listeners, ({ to }) => to)) {
    if (to !== 'web') {
      const name = word(`${to.app}.${to.published}.${to.address}`)
      sections.push([`listen ${name}`, 'mode tcp', ...listeners.map(bind), ...servers(to)])
      continue
    }
    const list = [...input.certificates].map(([host, pem]) => `${keep(pem, 'pem')} ${word(host)}\n`).join('')
    const tls = ` ssl strict-sni crt-list ${keep(list, 'list')} alpn h2,http/1.1`
    const binds = listeners.map(one => bind(one) + (one.port === HTTPS_PORT ? tls : ''))
    sections.push(...web(binds, input))
  }
  const text = sections.map(lines => `${lines.join('\n  ')}\n`).join('\n')
  return { text: `# appd writes this file from the apps in etcd.\n\n${text}`, files }
}

function common({ nameServer, timeFactor = 1 }: Layout): string[][] {
  return [
    ['global', `fd-hard-limit ${FILES_MAX}`, `mworker-max-reloads ${RELOADS_MAX}`],
    ...RESOLVERS.map(name => [
      `resolvers ${name}`,
      `nameserver mesh ${nameServer}`,
      'accepted_payload_size 8192',
      'timeout resolve 500ms',
      'timeout retry 500ms',
      ...['valid', 'nx', 'other'].map(answer => `hold ${answer} 500ms`),
    ]),
    [
      'defaults',
      'mode http',
      'timeout connect 2s',
      ...['client', 'server', 'tunnel'].map(side => `timeout ${side} 1h`),
      'timeout http-request 60s',
      // With `wait` below, this holds a request for a minute while its service has no instance.
      `retries ${60 * timeFactor}`,
      'option redispatch 2',
      'balance roundrobin',
    ],
  ]
}

function web(binds: readonly string[], { routes, thumbprint }: ProxyInput): string[][] {
  const nameOf = (to: Destination): string =>
    word(
      `to.${to.app}.${placesOf(to)
        .map(({ service, target }) => `${service}.${target}`)
        .join(':')}`,
    )
  const rules = routes
    .toSorted((a, b) => b.path.length - a.path.length)
    .flatMap(route => {
      const { host, path, isPlain } = route
      const paths = path === '' ? '' : ` { var(txn.path) -m beg ${word(path.replace(/\/?$/, '/'))} }`
      const condition = `{ var(txn.host) -m str ${word(host)} }${paths}`
      const redirect = isPlain ? [] : [`use_backend redirect if !{ ssl_fc } ${condition}`]
      return [...redirect, `use_backend ${nameOf(route)} if ${condition}`]
    })
  const challenge = `http-request return status 200 content-type text/plain lf-string '%[path,field(4,/)].${thumbprint}' if { path -m reg '^/\\.well-known/acme-challenge/[A-Za-z0-9_-]+$' }`
  return [
    [
      'frontend web',
      ...binds,
      // Otherwise a reload closes idle connections, perhaps just as a client sends a request.
      'option idle-close-on-response',
      ...(thumbprint === '' ? [] : [challenge]),
      'http-request del-header X-Forwarded- -m beg',
      'http-request del-header Forwarded',
      'http-request del-header X-Real-IP',
      'http-request set-header X-Forwarded-For %[src]',
      'http-request set-header X-Forwarded-Proto %[ssl_fc,iif(https,http)]',
      'http-request set-var(txn.host) req.hdr(host),host_only,lower,rtrim(.)',
      // With a slash at both ends, /api matches /api and /api/v1, but not /apiary.
      'http-request set-var-fmt(txn.path) %[path]/',
      ...rules,
      'default_backend unknown',
    ],
    ['backend redirect', 'http-request redirect scheme https code 308'],
    [
      'backend unknown',
      "http-request return status 404 content-type text/plain string 'No app has this address.'",
    ],
    ...[...new Map(routes.map(route => [nameOf(route), route]))].map(([name, route]) => [
      `backend ${name}`,
      'retry-on conn-failure empty-response',
      'http-request disable-l7-retry unless METH_GET',
      ...servers(route),
    ]),
  ]
}

function servers(to: Destination): string[] {
  const templates = placesOf(to).map(({ service, target }, at) => {
    const name = word(`${service}.${to.app}.cluster.internal:${target}`.toLowerCase())
    return `server-template ${RESOLVERS[at]} ${SERVERS_MAX} ${name} resolvers ${RESOLVERS[at]} init-addr none resolve-prefer ipv4`
  })
  return [...templates, 'server wait 127.0.0.1:1 backup']
}

/** With a successor, an instance refuses one of the two ports, and the proxy then tries another server. */
function placesOf(to: Destination): { service: string; target: number }[] {
  return to.successor === undefined ? [to] : [to, to.successor]
}

function word(text: string): string {
  if (!WORD.test(text)) throw new UserError('a name or path has a character that is not allowed')
  return text
}
