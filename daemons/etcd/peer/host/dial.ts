import { type IncomingMessage, request as requestPlain } from 'node:http'
import type { Socket } from 'node:net'
import { certificateFault } from '#lib/tls/fault.ts'
import { request as requestEncrypted } from '#lib/tls/host/https.ts'
import { greetingHeaders, type OwnGreeting, RUN_HEADER, VERSION_HEADER } from '../handshake.ts'
import { clientOptions, type PeerTls } from './tls.ts'

/** The time limit from the first packet until the greeting is answered. */
const DIAL_TIMEOUT_MS = 3000
/** The most bytes of a refusal that are logged. */
const REFUSAL_BYTES_MAX = 1024

export interface Dial {
  /** A peer URL. */
  url: string
  path: string
  greeting: OwnGreeting
  tls: PeerTls | undefined
}

export interface DialFailure {
  /** The HTTP status of a refusal; 0 when there was no answer. */
  status: number
  why: string
}

/** `Dialled` is a failure, or a connection with the bytes after the response, and the peer's run id and version. */
export type Dialled =
  { socket: Socket; rest: Buffer; run: string | undefined; version?: string | undefined } | DialFailure

/** `dial` connects and greets. It calls `done` once, in a later turn, unless the returned function cancels it. */
export function dial({ url, path, greeting, tls }: Dial, done: (dialled: Dialled) => void): () => void {
  const { protocol, hostname, port, host, pathname } = new URL(url)
  const isUnix = protocol.startsWith('unix')
  const isEncrypted = protocol === 'https:' || protocol === 'unixs:'
  const request = (isEncrypted ? requestEncrypted : requestPlain)({
    // An IPv6 address has brackets in a URL and nowhere else.
    ...(isUnix ? { socketPath: host + pathname } : { host: hostname.replaceAll(/[[\]]/g, ''), port }),
    path,
    headers: { Host: host, ...greetingHeaders(greeting) },
    agent: false,
    ...(isEncrypted && tls !== undefined ? clientOptions(tls) : {}),
  })
  let isOver = false
  const timer = setTimeout(
    () => finish({ status: 0, why: `no answer within ${DIAL_TIMEOUT_MS} ms` }),
    DIAL_TIMEOUT_MS,
  )
  const finish = (dialled: Dialled) => {
    if (isOver) return
    isOver = true
    clearTimeout(timer)
    if (!('socket' in dialled)) request.destroy()
    done(dialled)
  }
  request.on('error', error => finish({ status: 0, why: describe(error) }))
  request.on('upgrade', ({ headers }, socket, rest) => {
    const [run, version] = [RUN_HEADER, VERSION_HEADER].map(name => headers[name.toLowerCase()]?.toString())
    if (isOver) socket.destroy()
    else finish({ socket: prepare(socket as Socket), rest, run, version })
  })
  request.on('response', response =>
    readRefusal(response, why => finish({ status: response.statusCode ?? 0, why })),
  )
  request.end()
  return () => {
    isOver = true
    clearTimeout(timer)
    request.destroy()
  }
}

function prepare(socket: Socket): Socket {
  socket.setNoDelay(true)
  socket.on('error', () => {}) // 'close' follows.
  return socket
}

/** `readRefusal` reads the first line of a response that refuses the upgrade. */
function readRefusal(response: IncomingMessage, done: (why: string) => void): void {
  let text = ''
  response.setEncoding('latin1')
  response.on('data', piece => {
    text += piece
    if (text.length > REFUSAL_BYTES_MAX) response.destroy()
  })
  response.on('error', () => {}) // 'close' follows.
  response.on('close', () => {
    const line = text
      .split('\n')[0]!
      .replaceAll(/[^\x20-\x7e]/g, '?')
      .slice(0, REFUSAL_BYTES_MAX)
    done(`${response.statusCode} ${response.statusMessage}${line === '' ? '' : `: ${line}`}`)
  })
}

/** Node puts what failed at each address into an error without a message. */
function describe(error: Error): string {
  const fault = certificateFault(error)
  if (fault !== undefined) return fault
  const [first] = error instanceof AggregateError ? (error.errors as unknown[]) : []
  return first instanceof Error ? first.message : error.message
}
