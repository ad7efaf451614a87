import { connect, type Socket } from 'node:net'
import { type Listener, Session } from '../session.ts'

const READ_BYTES = 256 * 1024
/** Connections that are opened at a time: fewer than a listener's backlog. */
const CONNECTING_MAX = 200

/** `Connection` is a session on a socket. Whatever a listener queues is written after the read that it heard of. */
export interface Connection {
  session: Session
  flush(): void
}

/** `Connections` holds the connections of one load, which fails as a whole when one of them does. */
export class Connections implements Disposable {
  readonly #url: URL
  readonly #path: string
  readonly #sockets: Socket[] = []
  /** All sockets share it, because a read is handled before the next begins. */
  readonly #buffer = Buffer.alloc(READ_BYTES)
  readonly #failure = Promise.withResolvers<never>()

  /** @param path the method of all calls */
  constructor(url: string, path: string) {
    this.#url = new URL(url)
    this.#path = path
    // Sockets also close after the load, when nobody waits any more.
    this.#failure.promise.catch(() => undefined)
  }

  /** `open` opens a connection for each listener. */
  async open(listeners: readonly Listener[], timeoutMs: number): Promise<Connection[]> {
    const opened: Connection[] = []
    while (opened.length < listeners.length) {
      const some = listeners
        .slice(opened.length, opened.length + CONNECTING_MAX)
        .map(one => this.#connect(one))
      opened.push(...(await this.wait('connections', timeoutMs, Promise.all(some))))
    }
    return opened
  }

  /** `wait` resolves with `work`, and rejects when a connection fails first or the time is over. */
  async wait<T>(what: string, timeoutMs: number, work: Promise<T>): Promise<T> {
    const timer = setTimeout(
      () => this.#fail(new Error(`waited ${timeoutMs / 1000} s for ${what}`)),
      timeoutMs,
    )
    try {
      return await Promise.race([this.#failure.promise, work])
    } finally {
      clearTimeout(timer)
    }
  }

  [Symbol.dispose](): void {
    // A reset leaves no port waiting, of which a few turns with 10,000 connections would use all.
    for (const socket of this.#sockets) socket.resetAndDestroy()
  }

  #connect(listener: Listener): Promise<Connection> {
    const session = new Session(this.#url.host, this.#path, listener)
    const flush = (): void => {
      const bytes = session.take()
      if (bytes !== undefined) socket.write(bytes)
    }
    const callback = (length: number): boolean => {
      try {
        session.receive(this.#buffer, length)
      } catch (error) {
        this.#fail(error as Error)
        return false
      }
      flush()
      return true
    }
    const { hostname: host, port } = this.#url
    const socket = connect({
      host,
      port: Number(port),
      noDelay: true,
      onread: { buffer: this.#buffer, callback },
    })
    this.#sockets.push(socket)
    socket.on('error', error => this.#fail(error))
    socket.on('close', () => this.#fail(new Error('the server closed a connection')))
    return new Promise(resolve =>
      socket.once('connect', () => {
        flush()
        resolve({ session, flush })
      }),
    )
  }

  #fail({ message }: Error): void {
    this.#failure.reject(new Error(`${this.#url.origin}${this.#path}: ${message}`))
  }
}
