// HAProxy's configuration: docs/protocols/apps-ingress.md, "The proxy".

import { hash } from 'node:crypto'
import { HTTP_PORT, HTTPS_PORT, overlap, type Wants } from '#lib/apps/ingress/wants.ts'
import { LIMIT_SETTING, LIMIT_TABLES, portLimits, webLimits } from './limits.ts'
import { BUFFER_BYTES, HEADERS_MAX, LOG_SOCKET, portLog, webLog } from './log.ts'
import { KEEP_ALIVE, RESOLVERS, serversOf } from './servers.ts'
import { webSections } from './web.ts'
import { hostWord, type Keep, word } from './words.ts'

/** A connection takes two files. Unlike `maxconn`, this limit yields to a lower one of the system. */
const FILES_MAX = 20_480
/** A process of an earlier configuration serves its open connections until so many later ones have come. */
const RELOADS_MAX = 20
/** For TLS 1.2, only what TLS 1.3 also has: forward secrecy, and authenticated encryption. */
const CIPHERS = 'ECDHE+AESGCM:ECDHE+CHACHA20'

/** `Layout` holds what differs between a machine and a test. */
export interface Layout {
  /** The folder of the configuration. */
  folder: string
  nameServer: string
  /** The addresses that a port without `host_ip` gets. */
  addresses: readonly string[]
  /** Is added to 80 and 443, which an ordinary user cannot have. */
  webOffset: number
  /** Multiplies the times of a waiting request, a handshake and a body. An emulated machine may take a minute to replace a container. */
  timeFactor?: number
  /** Where the lines about requests go, as HAProxy writes an address. By default that is the journal. */
  logSocket?: string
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
  /** The health path then fails, so that load balancers use the other machines. */
  isDrained?: boolean
  /** The hosts of apps that HAProxy refuses. Another app's wildcard must not get their requests and passwords. */
  leftOut?: readonly string[]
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
  const keep: Keep = (text, ending) => {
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
  const { logSocket = LOG_SOCKET } = layout
  for (const [to, listeners] of Map.groupBy(input.listeners, ({ to }) => to)) {
    if (to !== 'web') {
      const name = word(`${to.app}.${to.published}.${to.address}`)
      const settings = [...listeners.map(bind), ...portLimits(to, keep), ...portLog(to, logSocket, keep)]
      // In one section, the log would also get a line for each server that comes or goes.
      sections.push(
        [`frontend ${name}`, 'mode tcp', ...settings, `default_backend tcp:${name}`],
        [`backend tcp:${name}`, 'mode tcp', ...serversOf(to)],
      )
      continue
    }
    const list = [...input.certificates]
      .map(([host, pem]) => `${keep(pem, 'pem')} ${hostWord(host)}\n`)
      .join('')
    const tls = ` ssl strict-sni crt-list ${keep(list, 'list')} alpn h2,http/1.1`
    const binds = listeners.map(one => bind(one) + (one.port === HTTPS_PORT ? tls : ''))
    const limits = webLimits(input.routes, keep, layout.timeFactor)
    sections.push(
      ...webSections([...binds, ...limits, ...webLog(input.routes, logSocket, keep)], input, keep),
    )
  }
  const text = sections.map(lines => `${lines.join('\n  ')}\n`).join('\n')
  return { text: `# appd writes this file from the apps in etcd.\n\n${text}`, files }
}

function common({ nameServer, timeFactor = 1 }: Layout): string[][] {
  return [
    [
      'global',
      `fd-hard-limit ${FILES_MAX}`,
      `mworker-max-reloads ${RELOADS_MAX}`,
      `tune.bufsize ${BUFFER_BYTES}`,
      `tune.http.maxhdr ${HEADERS_MAX}`,
      `ssl-default-bind-ciphers ${CIPHERS}`,
      ...LIMIT_SETTING,
    ],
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
      ...KEEP_ALIVE,
      // With the server `wait`, this holds a request for a minute while no instance accepts a connection. HAProxy has
      // one count for all kinds of retries, so a `retry-on` would deliver a request that kills its worker as often.
      `retries ${60 * timeFactor}`,
      'option redispatch 2',
      'balance roundrobin',
    ],
    ...LIMIT_TABLES,
  ]
}
