import assert from 'node:assert'
import { createServer as createNetServer, type Server as NetServer, type Socket } from 'node:net'
import { clientsMax, descriptorsMax } from '../../host/descriptors.ts'
import { DateLine } from '../header.ts'
import { DEFAULT_LIMITS, type Limits } from '../limits.ts'
import type { Reply } from '../reply.ts'
import type { Request } from '../request.ts'
import type { Response } from '../response.ts'
import { Room } from '../room.ts'
import { Wheel } from '../wheel.ts'
import { Connection, type ConnectionOwner } from './connection.ts'
import type { Http2Service, Speaker } from './http2.ts'
import { type Address, listen } from './listen.ts'
import { type ServerTls, TlsAcceptor } from './secure.ts'
import { Visit } from './visit.ts'

/** First byte of a TLS handshake; no method begins with it. */
const TLS_HANDSHAKE = 0x16
const TICK_MS = 250
/** TCP keep-alive detects clients whose machine has vanished, as in the original. */
const KEEP_ALIVE_MS = 30_000
/** The first that a client offers is chosen. HTTP/2 serves only gRPC, whose clients offer nothing else. */
const BOTH_PROTOCOLS = ['http/1.1', 'h2']

export interface ServerOptions {
  /** Called for each complete request. If it throws, or returns a promise that rejects, the answer is a 500. */
  onRequest(request: Request, response: Response): unknown
  /**
   * Provides the service for clients that speak HTTP/2. It is called when the first one arrives, so that a server
   * without such clients never loads that code. If it rejects, the next client causes another call.
   */
  http2?: () => Promise<Http2Service>
  limits?: Partial<Limits>
  /** Counts the connections of servers that share a limit. By default each server has its own. */
  room?: Room
  /** `bodyBytesMax` says how long the body of this request may be, in bytes; asked before it is read. */
  bodyBytesMax?: (request: Request) => number
  /** Certificates, and with `requestCert` those of clients, as of node:tls; without `ca`, the machine's authorities count. */
  tls?: ServerTls
  /** With `tls`: answer plain HTTP on the same port as well. */
  plainToo?: boolean
  /** Builds the response to a client without the certificate that `tls` requires; by default 403 with the reason. */
  stranger?: (why: string) => Reply
  /**
   * Called for connections that could not be accepted (`EMFILE`, a handshake that failed), and for the exception of a
   * handler, which without it goes to stderr. Serving goes on.
   */
  onError?: (error: Error) => void
  /** Milliseconds since 1970, for the Date header. */
  now?: () => number
}

/** Serves HTTP/1.1 and 1.0 on any number of addresses, and passes HTTP/2 on the same ports to `options.http2`. */
export class HttpServer implements ConnectionOwner {
  readonly limits: Limits
  readonly #options: ServerOptions
  readonly #now: () => number
  readonly #date = new DateLine()
  readonly #listeners: NetServer[] = []
  readonly #tls: TlsAcceptor | undefined
  readonly #room: Room
  readonly #visits = new Map<Socket, Visit>()
  /** The connections that have begun to speak HTTP. */
  readonly #connections = new Set<Speaker>()
  #http2: Promise<Http2Service> | undefined = undefined
  readonly #deadlines: Wheel<Connection>
  #ticker: NodeJS.Timeout | undefined = undefined
  #dirty: Connection[] = []
  #isClosing = false
  #arrivingBytes = 0
  readonly #onEmpty: (() => void)[] = []

  constructor(options: ServerOptions) {
    this.#options = options
    this.limits = { ...DEFAULT_LIMITS, ...options.limits }
    this.#room = options.room ?? makeRoom(this.limits)
    const { headTimeoutMs, bodyTimeoutMs, idleTimeoutMs, lingerMs } = this.limits
    const farthestMs = Math.max(headTimeoutMs, bodyTimeoutMs, idleTimeoutMs, lingerMs)
    this.#deadlines = new Wheel(Math.ceil(farthestMs / TICK_MS))
    this.#now = options.now ?? Date.now
    assert(options.tls !== undefined || !options.plainToo, 'plainToo goes with tls')
    const { tls, stranger } = options
    if (tls === undefined) return
    const offered = options.http2 === undefined ? tls : { ALPNProtocols: BOTH_PROTOCOLS, ...tls }
    this.#tls = new TlsAcceptor(offered, {
      onSecure: (socket, raw) => {
        const visit = this.#visits.get(raw ?? socket)
        if (socket.alpnProtocol === 'h2' && options.http2 !== undefined) void this.#speakHttp2(socket, visit)
        else this.#speak(socket, visit)
      },
      onRejected: error => options.onError?.(error),
      stranger,
    })
  }

  /** Clients connected now. */
  get connectionCount(): number {
    return this.#visits.size
  }

  get isClosing(): boolean {
    return this.#isClosing
  }

  /** Begins to listen; gives the address with the port that was chosen for 0. Rejects with Node's error. */
  async listen(address: Address): Promise<Address> {
    assert(!this.#isClosing, 'a closed server does not listen')
    const listener = createNetServer({
      allowHalfOpen: true,
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: KEEP_ALIVE_MS,
    })
    listener.on('connection', socket => this.#accept(socket))
    this.#listeners.push(listener)
    const bound = await listen(listener, address)
    listener.on('error', error => this.#options.onError?.(error))
    return bound
  }

  /**
   * Takes no more connections and closes the idle ones. Answers that are due may still be given; what is left after
   * `graceMs` is cut off. Long watches are ended by their owner, best before. May be called again, to cut off sooner.
   */
  async close(graceMs: number): Promise<void> {
    this.#isClosing = true
    const closed = this.#listeners.map(listener => new Promise<void>(done => listener.close(() => done())))
    for (const { socket, isSilent } of this.#visits.values()) if (isSilent) socket.destroy()
    for (const connection of [...this.#connections]) connection.endSoon()
    const timer = setTimeout(() => {
      for (const socket of this.#visits.keys()) socket.destroy()
    }, graceMs)
    if (this.#visits.size > 0) await new Promise<void>(done => this.#onEmpty.push(done))
    clearTimeout(timer)
    clearInterval(this.#ticker)
    await Promise.all(closed)
  }

  /** Sets the certificates for new connections. Does nothing on a server without TLS. */
  setCertificates(options: ServerTls): void {
    this.#tls?.setCertificates(options)
  }

  onRequest(request: Request, response: Response): void {
    try {
      const pending = this.#options.onRequest(request, response)
      if (pending instanceof Promise) pending.catch(error => response.fail(error))
    } catch (error) {
      response.fail(error)
    }
  }

  report(cause: unknown): void {
    // The path is left out, because it may contain a secret.
    const message = `internal error in a request: ${(cause instanceof Error && cause.stack) || String(cause)}`
    const { onError } = this.#options
    if (onError === undefined) process.stderr.write(`${message}\n`)
    else onError(new Error(message, { cause }))
  }

  bodyBytesMax(request: Request): number {
    return this.#options.bodyBytesMax?.(request) ?? this.limits.bodyBytesMax
  }

  takeBodyBytes(bytes: number): boolean {
    if (this.#arrivingBytes + bytes > this.limits.arrivingBytesMax) return false
    this.#arrivingBytes += bytes
    return true
  }

  dateLine(): string {
    return this.#date.at(this.#now())
  }

  /** Answers of one turn of the event loop leave together, with one write for each connection. */
  flushSoon(connection: Connection): void {
    if (this.#dirty.length === 0) process.nextTick(flushAll, this)
    this.#dirty.push(connection)
  }

  flushDirty(): void {
    const dirty = this.#dirty
    this.#dirty = []
    for (const connection of dirty) connection.flush()
  }

  setDeadline(connection: Connection, delayMs: number): void {
    if (delayMs === 0) {
      this.#deadlines.clear(connection)
      return
    }
    this.#deadlines.set(connection, Math.ceil(delayMs / TICK_MS))
    this.#ticker ??= setInterval(() => this.#tick(), TICK_MS).unref()
  }

  closed(connection: Connection): void {
    this.#connections.delete(connection)
  }

  #tick(): void {
    for (const connection of this.#deadlines.advance()) connection.expire()
    if (this.#deadlines.size > 0) return
    clearInterval(this.#ticker)
    this.#ticker = undefined
  }

  #accept(socket: Socket): void {
    const visit = new Visit(socket)
    const isFull = this.#room.count >= this.#room.guestsMax
    if (this.#isClosing || !this.#room.enter(visit)) {
      socket.destroy()
      if (!this.#isClosing) this.#tellFull()
      return
    }
    if (isFull) this.#tellFull()
    this.#visits.set(socket, visit)
    socket.on('error', () => {}) // 'close' follows.
    socket.on('close', () => this.#forget(visit))
    if (this.#tls === undefined) this.#speak(socket, visit)
    else if (this.#options.plainToo) this.#sniff(visit, this.#tls)
    else this.#tls.accept(socket)
  }

  #tellFull(): void {
    if (!this.#room.shouldReportFull()) return
    const { guestsMax } = this.#room
    this.#options.onError?.(
      new Error(
        `${guestsMax} connections are open, which is the limit: idle ones are closed to admit new ones (the limit of open files, ulimit -n, is ${descriptorsMax() ?? 'unknown'})`,
      ),
    )
  }

  #speak(socket: Socket, visit: Visit | undefined): Connection {
    const onHttp2 = this.#options.http2 && (() => void this.#speakHttp2(socket, visit))
    const connection = new Connection(socket, this, onHttp2)
    this.#admit(connection, visit)
    return connection
  }

  async #speakHttp2(socket: Socket, visit: Visit | undefined): Promise<void> {
    if (visit !== undefined) visit.connection = undefined
    socket.on('error', () => {}) // 'close' follows.
    try {
      this.#http2 ??= this.#options.http2!()
      const service = await this.#http2
      if (socket.destroyed || socket.readableEnded) {
        socket.destroy()
        return
      }
      const connection = service.serve(socket, this.limits.idleTimeoutMs)
      socket.on('close', () => this.#connections.delete(connection))
      this.#admit(connection, visit)
    } catch (error) {
      this.#http2 = undefined
      this.report(error)
      socket.destroy()
    }
  }

  #admit(connection: Speaker, visit: Visit | undefined): void {
    if (visit !== undefined) visit.connection = connection
    this.#connections.add(connection)
    if (this.#isClosing) connection.endSoon() // Its handshake has taken until now.
  }

  #sniff(visit: Visit, tls: TlsAcceptor): void {
    const { socket } = visit
    visit.isSilent = true
    const onEnd = () => socket.destroy()
    socket.once('end', onEnd)
    socket.once('data', (bytes: Buffer) => {
      socket.off('end', onEnd)
      visit.isSilent = false
      if (bytes[0] !== TLS_HANDSHAKE) {
        this.#speak(socket, visit).receive(bytes)
        return
      }
      socket.pause()
      socket.unshift(bytes)
      tls.accept(socket)
    })
  }

  #forget(visit: Visit): void {
    this.#visits.delete(visit.socket)
    this.#room.leave(visit)
    if (this.#visits.size > 0) return
    for (const done of this.#onEmpty.splice(0)) done()
  }
}

/** `makeRoom` creates the connection limit for one server, or for several that share it. */
export function makeRoom({ connectionsMax, descriptorsEach }: Partial<Limits> = {}): Room {
  const most = connectionsMax ?? DEFAULT_LIMITS.connectionsMax
  return new Room(Math.min(most, clientsMax(descriptorsEach ?? DEFAULT_LIMITS.descriptorsEach)))
}

function flushAll(server: HttpServer): void {
  server.flushDirty()
}

/** A server that listens nowhere yet. */
export function createServer(options: ServerOptions): HttpServer {
  return new HttpServer(options)
}
