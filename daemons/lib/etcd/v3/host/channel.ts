import { type ClientHttp2Session, connect, constants, type OutgoingHttpHeaders } from 'node:http2'
import { connect as connectPlain, isIP, type Socket } from 'node:net'
import { checkServerIdentity, connect as connectSecure } from 'node:tls'
import { CODE, Status } from '../../../grpc/status.ts'
import { printable } from '../../../printable.ts'
import { trustMachine } from '../../../tls/host/trust.ts'
import { describeConnection } from '../../failure.ts'
import { hideLogins } from '../../login.ts'
import type { TlsFiles } from '../../transport.ts'
import { abortError, CallError } from '../failure.ts'
import type { Target } from '../target.ts'
import { Exchange } from './exchange.ts'

export interface ChannelOptions {
  /** With these, an endpoint without a scheme uses TLS too. */
  tls?: TlsFiles | undefined
  /** A unix socket that leads to the endpoint, such as the end of a tunnel. */
  socketPath?: string | undefined
  /** The time for an endpoint to connect and greet; default 2,000. */
  dialTimeoutMs?: number | undefined
  /** The time between pings while calls are open; default 10,000, which is also the least. 0 means no pings. */
  keepAliveMs?: number | undefined
  /** A connection is given up when a ping has no answer for so long; default 6,000. */
  keepAliveTimeoutMs?: number | undefined
}

const DIAL_TIMEOUT_MS = 2_000
/** Servers drop a client that pings much more often. */
const KEEP_ALIVE_MS_MIN = 10_000
const KEEP_ALIVE_TIMEOUT_MS = 6_000
/** HTTP/2's own 64 KiB would make a snapshot wait for a round trip after every two messages. */
const STREAM_WINDOW_BYTES = 1024 * 1024
const CONNECTION_WINDOW_BYTES = 16 * STREAM_WINDOW_BYTES
/** Node refuses new streams beyond this, which counts the requests that wait to be sent. */
const SESSION_MEGABYTES_MAX = 1024

interface Connection {
  session: ClientHttp2Session
  socket: Socket
  greeted: Promise<void>
  isReady: boolean
  calls: number
  /** The last call has had no answer. The connection may be dead, though calls give up before a ping is due. */
  isSilent: boolean
  /** The reason why the session was destroyed. */
  fault?: Error
}

/** A `Channel` keeps an HTTP/2 connection to one endpoint. It connects when a call needs it. */
export class Channel {
  readonly #target: Target
  readonly #options: ChannelOptions
  /** Also those that were told to go away, and still finish their calls. */
  readonly #connections = new Set<Connection>()
  #current: Connection | undefined
  #tls: TlsFiles | undefined

  constructor(target: Target, options: ChannelOptions) {
    this.#target = target
    this.#options = options
    this.#tls = options.tls
  }

  /**
   * `open` begins a call. It waits for the server's greeting first, so that a failure to connect is known to have sent
   * nothing.
   *
   * @throws CallError
   */
  async open(
    path: string,
    metadata: OutgoingHttpHeaders,
    signal: AbortSignal | undefined,
  ): Promise<Exchange> {
    const current = await this.#connection(signal)
    const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc', te: 'trailers' }
    try {
      const stream = current.session.request({ ...headers, ...metadata })
      current.calls++
      current.isSilent = true
      stream.once('response', () => {
        current.isSilent = false
      })
      stream.once('close', () => {
        current.calls--
        this.#closeIfRetired(current)
      })
      return new Exchange(stream, signal)
    } catch (error) {
      current.session.close()
      throw this.#failure(current.fault ?? error)
    }
  }

  /** `ready` waits for a connection. @throws CallError */
  async ready(signal: AbortSignal): Promise<void> {
    await this.#connection(signal)
  }

  /** `setTls` replaces certificates. Calls under way go on, and later ones use a new connection. */
  setTls(tls: TlsFiles): void {
    this.#tls = { ...this.#tls, ...tls }
    const retired = this.#current
    if (retired === undefined || !this.#target.isSecure) return
    this.#current = undefined
    // Calls that wait for the greeting get their turn first.
    void retired.greeted.then(
      () => setImmediate(() => this.#closeIfRetired(retired)),
      () => undefined,
    )
  }

  /** `close` ends the connection and its calls. */
  close(): void {
    for (const { session, socket, isReady } of this.#connections) {
      session.destroy()
      if (!isReady) socket.destroy()
    }
  }

  /** A session that is closed sends no pings, so a retired one stays open for as long as it has calls. */
  #closeIfRetired(connection: Connection): void {
    if (connection !== this.#current && connection.calls === 0) connection.session.close()
  }

  async #connection(signal: AbortSignal | undefined): Promise<Connection> {
    if (signal?.aborted) throw abortError(signal)
    if (this.#current?.session.closed || this.#current?.session.destroyed) this.#current = undefined
    this.#current ??= this.#connect()
    const current = this.#current
    if (!current.isReady) await abortable(current.greeted, signal)
    return current
  }

  #connect(): Connection {
    const { isSecure, address } = this.#target
    const host =
      'path' in address ? 'localhost' : isIP(address.host) === 6 ? `[${address.host}]` : address.host
    const authority = 'path' in address ? host : `${host}:${address.port}`
    const socket = this.#dial()
    const session = connect(`${isSecure ? 'https' : 'http'}://${authority}`, {
      createConnection: () => socket,
      settings: { initialWindowSize: STREAM_WINDOW_BYTES, enablePush: false },
      maxSessionMemory: SESSION_MEGABYTES_MAX,
    })
    socket.on('error', error => sever(current, error))
    const timeout = (): void => sever(current, new Error(`dial ${this.#name}: i/o timeout`))
    const timer = setTimeout(timeout, this.#options.dialTimeoutMs || DIAL_TIMEOUT_MS)
    const greeted = new Promise<void>((resolve, reject) => {
      session.on('error', error => reject(this.#failure(error)))
      // Node would drop the server's own words, such as why it refuses a certificate.
      session.on('goaway', (code: number, _: number, words?: Buffer) => {
        if (code === constants.NGHTTP2_NO_ERROR || !words?.length) return
        current.fault = new Error(printable(words.toString()))
        session.destroy(current.fault)
      })
      session.once('close', () => {
        clearTimeout(timer)
        this.#connections.delete(current)
        socket.destroy()
        reject(this.#failure(new Error(`${this.#name} closed the connection before it spoke HTTP/2`)))
      })
      session.once('remoteSettings', () => {
        clearTimeout(timer)
        if (session.destroyed) return
        session.setLocalWindowSize(CONNECTION_WINDOW_BYTES)
        this.#keepAlive(current)
        current.isReady = true
        resolve()
      })
    })
    // Every caller may have given up before the attempt fails.
    greeted.catch(() => undefined)
    const current: Connection = { session, socket, greeted, isReady: false, calls: 0, isSilent: false }
    this.#connections.add(current)
    return current
  }

  #dial(): Socket {
    const { socketPath } = this.#options
    const address = socketPath === undefined ? this.#target.address : { path: socketPath }
    if (!this.#target.isSecure) return connectPlain({ ...address, noDelay: true })
    const { ca, cert, key, serverName, skipVerify } = this.#tls ?? {}
    if (ca === undefined && skipVerify !== true) trustMachine()
    const name = serverName || this.#target.host
    return connectSecure({
      ...address,
      ...(isIP(name) === 0 ? { servername: name } : {}),
      ca,
      cert,
      key,
      ALPNProtocols: ['h2'],
      rejectUnauthorized: skipVerify !== true,
      checkServerIdentity: (_, certificate) => checkServerIdentity(name, certificate),
    }).setNoDelay()
  }

  /** `#keepAlive` finds a member that has vanished without a word, on which a watch would wait for ever. */
  #keepAlive(connection: Connection): void {
    const { session } = connection
    const { keepAliveMs = KEEP_ALIVE_MS_MIN, keepAliveTimeoutMs } = this.#options
    if (keepAliveMs === 0) return
    let deadline: NodeJS.Timeout | undefined
    const giveUp = (): void =>
      sever(connection, new Error('keepalive ping failed to receive ACK within timeout'))
    const ping = (): void => {
      const isBusy = connection.calls > 0 || connection.isSilent
      if (!isBusy || deadline !== undefined || session.destroyed) return
      connection.isSilent = false
      deadline = setTimeout(giveUp, keepAliveTimeoutMs || KEEP_ALIVE_TIMEOUT_MS).unref()
      session.ping(() => {
        clearTimeout(deadline)
        deadline = undefined
      })
    }
    const timer = setInterval(ping, Math.max(keepAliveMs, KEEP_ALIVE_MS_MIN)).unref()
    session.once('close', () => clearInterval(timer))
  }

  get #name(): string {
    return hideLogins(this.#target.endpoint)
  }

  #failure(cause: unknown): CallError {
    const code = String((cause as { code?: unknown }).code)
    const isForeign = code === 'ERR_HTTP2_ERROR' || code.endsWith('NO_APPLICATION_PROTOCOL')
    const text = isForeign ? `${this.#name} does not speak gRPC` : describeConnection(cause).message
    return new CallError(new Status(CODE.unavailable, text), isForeign ? 'foreign' : 'unreachable', { cause })
  }
}

/** A destroyed session reports nothing until its socket has closed, and a broken socket never closes by itself. */
function sever({ session, socket }: Connection, error: Error): void {
  session.destroy(error)
  socket.destroy()
}

/** `abortable` waits for work that others share, and leaves it running when the signal aborts. */
export function abortable<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return work
  return new Promise((resolve, reject) => {
    const onAbort = (): void => reject(abortError(signal))
    signal.addEventListener('abort', onAbort)
    work.then(resolve, reject).finally(() => signal.removeEventListener('abort', onAbort))
    if (signal.aborted) onAbort()
  })
}
