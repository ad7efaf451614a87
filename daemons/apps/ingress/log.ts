// The lines that the proxy logs: docs/protocols/apps-ingress.md, "The log".

import type { Destination, Wants } from '#lib/apps/ingress/wants.ts'
import { hostWord, type Keep, word } from './words.ts'

/** That of the journal's namespace `proxy`. ingress.service asks for it. */
export const LOG_SOCKET = '/run/systemd/journal.proxy/dev-log'
/** HAProxy keeps 1,024 bytes of a path, and may write three for each. The cause comes after it, and must fit. */
const LINE_BYTES_MAX = 8192
const HOST_BYTES_MAX = 253

/** A message's headers must fit one buffer, with 1 KiB for ours and 8 bytes for each. */
export const BUFFER_BYTES = 64 * 1024
export const HEADERS_MAX = 1000
const TOO_LARGE = `has over 55 kB of headers, or over ${HEADERS_MAX} of them`

const NO_INSTANCE = 'no instance accepted a connection in about a minute'
const NO_ANSWER = 'the service closed the connection without an answer'
const BAD_ANSWER = `the answer is invalid, or ${TOO_LARGE}`
const OTHER_PROTOCOL =
  'If the port speaks TLS, route to https://SERVICE; if gRPC or only HTTP/2, to h2c://SERVICE'

/**
 * By the start of HAProxy's two letters for how a stream has ended, followed by the kind of its backend. The first that
 * fits counts. HAProxy's manual explains the letters, under "Stream state at disconnection".
 */
const CAUSES = [
  ['--', 'served'],
  ['LRredirect', 'redirected'],
  ['LRmaintenance', 'the app is in maintenance'],
  ['LR', 'redirected to HTTPS'],
  ['PRunknown', 'no app has this address'],
  ['PRlimit', 'the address has more connections or requests than CONNECTIONS_PER_ADDRESS allows'],
  ['PRaddress', 'the route does not allow this address'],
  ['PRpassword', 'the name or the password is wrong'],
  ['PR', 'the request is invalid'],
  ['SChttps', `${NO_INSTANCE}, or the port does not speak TLS`],
  ['SCh2c', `${NO_INSTANCE}, or the port does not speak HTTP/2`],
  ['SC', NO_INSTANCE],
  ['sC', NO_INSTANCE],
  ['SHplain', `${NO_ANSWER}. ${OTHER_PROTOCOL}`],
  ['SH', NO_ANSWER],
  ['PHplain', `${BAD_ANSWER}. ${OTHER_PROTOCOL}`],
  ['PH', BAD_ANSWER],
  ['PD', 'a body is invalid'],
  ['sH', 'the service did not answer within an hour'],
  ['S', 'the service broke the connection off'],
  ['s', 'the service was silent for an hour'],
  ['CH', 'the visitor left before the service answered'],
  // Also CC, which a visitor gets who leaves a healthy port at once. The time in the line shows whether it has waited.
  ['C', 'the visitor left'],
  ['c', 'the visitor was silent for an hour, or for 5 minutes in the body of a request'],
  ['PC', 'the proxy has no free connection'],
  ['R', 'the proxy lacks memory, files or ports'],
]

/** By HAProxy's number for a connection's error. With none, it is the request that is at fault. */
const UNREAD = [['0', `it is invalid, took over a minute, or ${TOO_LARGE}`]]

/** `labelOf` returns the start of each line about a service, by which `fleetctl logs` finds it. A redirect has none. */
function labelOf({ app, service }: Destination): string {
  return word(`${app}.${service || '-'}`)
}

/** `webLog` returns the settings of the frontend for routes. No line has a query, which may hold a secret. */
export function webLog(routes: Wants['routes'], socket: string, keep: Keep): string[] {
  const request = `%ST %HM %[var(txn.host),bytes(0,${HOST_BYTES_MAX}),json(ascii)]%HPO`
  // A request that cannot be read has no route. With TLS its host is known, and the shortest path stands for that.
  const longestFirst = routes.toSorted((a, b) => b.path.length - a.path.length)
  const labels = new Map(longestFirst.map(route => [hostWord(route.host), labelOf(route)]))
  const label = `%[ssl_fc_sni,lower,map_str(${keep(mapText(labels), 'map')},-)]`
  return [
    ...target(socket, routes),
    `log-format '%[var(txn.label)] ${request}: ${cause(keep)} (%[var(txn.visitor)], %Ta ms, %B bytes)'`,
    `error-log-format '${label} no request was read: %[fc_err,map_int(${keep(mapText(UNREAD), 'map')},its connection or TLS handshake failed)] (%ci)'`,
    // Browsers open connections ahead, and health checks of balancers send nothing.
    'option dontlognull',
  ]
}

/** `routeLog` returns the rules of a route's backend. */
export function routeLog(to: Destination): string[] {
  // These would count as failures: a service's own error, a request that has waited, and streams, which visitors leave.
  const isUsual = [
    '{ status 101 500:599 }',
    '{ txn.conn_retries gt 0 }',
    '{ res.hdr(Content-Type) -m beg text/event-stream }',
  ]
  return [
    `http-request set-var(txn.label) str(${labelOf(to)})`,
    `http-request set-var(txn.kind) str(${to.protocol ?? 'plain'})`,
    to.hasAccessLog
      ? 'http-request set-log-level notice'
      : `http-response set-log-level silent if ${isUsual.join(' || ')}`,
  ]
}

/** These are the rules of the backend for requests without a route. */
export const UNKNOWN_LOG = ['http-request set-var(txn.kind) str(unknown)']

/** `portLog` returns the settings of a published port's frontend. */
export function portLog(to: Wants['ports'][number], socket: string, keep: Keep): string[] {
  return [
    ...target(socket, [to]),
    `log-format '${labelOf(to)} port ${to.published}: ${cause(keep)} (%ci, %Tt ms, %B bytes)'`,
    ...(to.hasAccessLog ? ['tcp-request content set-log-level notice'] : []),
  ]
}

/** Failures have the level err, and the lines of an access log notice. All others have info, and are dropped. */
function target(socket: string, ways: readonly Destination[]): string[] {
  return [
    `log ${socket} len ${LINE_BYTES_MAX} daemon notice`,
    'option log-separate-errors',
    // This saves writing a line for each request only to drop it.
    ...(ways.some(way => way.hasAccessLog) ? [] : ['option dontlog-normal']),
  ]
}

function cause(keep: Keep): string {
  return `%[txn.sess_term_state,concat(,txn.kind),map_beg(${keep(mapText(CAUSES), 'map')},it failed in the proxy)]`
}

function mapText(pairs: Iterable<readonly string[]>): string {
  return [...pairs].map(pair => `${pair.join(' ')}\n`).join('')
}
