import type { Socket } from 'node:net'
import { Budget } from '../budget.ts'
import { type Application, Http2Connection, type Link, type Surroundings } from '../connection.ts'
import { Deadlines } from '../deadlines.ts'
import type { Http2Limits } from '../limits.ts'

/** After writing this much, a connection lets the others have a turn. */
const TURN_BYTES = 1024 * 1024
/** The longest delay of Node's timers. */
const DELAY_MS_MAX = 0x7fff_ffff

/** `Http2Sockets` runs connections on sockets, with one timer for all their deadlines. */
export class Http2Sockets implements Surroundings {
  readonly limits: Http2Limits
  readonly deadlines = new Deadlines(at => this.#wakeAt(at))
  readonly streamBudget: Budget
  readonly #onError: (error: Error) => void
  #timer: NodeJS.Timeout | undefined = undefined
  #dirty: Http2Connection[] = []

  constructor(limits: Http2Limits, onError: (error: Error) => void) {
    this.limits = limits
    this.streamBudget = new Budget(limits.streamBytesMax)
    this.#onError = onError
  }

  /** `serve` speaks HTTP/2 on a socket from which nothing has been read. */
  serve(socket: Socket, application: Application, idleTimeoutMs: number): Http2Connection {
    const link = new SocketLink(socket, () => connection.drained(), this.#onError)
    const connection: Http2Connection = new Http2Connection(link, this, application, idleTimeoutMs)
    socket.on('data', (bytes: Buffer) => connection.receive(bytes))
    // A client that sends no more cannot open its windows, so it has left.
    socket.on('end', () => socket.destroy())
    socket.on('close', () => connection.closed())
    socket.resume()
    return connection
  }

  now(): number {
    return Math.floor(performance.now())
  }

  /** The answers of one turn of the event loop leave together, with one write for each connection. */
  flushSoon(connection: Http2Connection): void {
    if (this.#dirty.push(connection) === 1) process.nextTick(this.#flushDirty)
  }

  readonly #flushDirty = (): void => {
    const dirty = this.#dirty
    this.#dirty = []
    for (const connection of dirty) connection.flush()
  }

  #wakeAt(at: number): void {
    clearTimeout(this.#timer)
    const delayMs = Math.min(Math.max(at - this.now(), 1), DELAY_MS_MAX)
    this.#timer = setTimeout(() => this.deadlines.advance(this.now()), delayMs).unref()
  }
}

class SocketLink implements Link {
  readonly #socket: Socket
  readonly #onDrain: () => void
  readonly #onError: (error: Error) => void
  #isWaiting = false
  #turnBytes = 0

  constructor(socket: Socket, onDrain: () => void, onError: (error: Error) => void) {
    this.#socket = socket
    this.#onDrain = onDrain
    this.#onError = onError
  }

  write(bytes: Buffer): boolean {
    const socket = this.#socket
    if (!socket.writable) return false // 'close' follows.
    socket.write(bytes, this.#written)
    this.#turnBytes += bytes.length
    this.#isWaiting = socket.writableLength > 0 || this.#turnBytes >= TURN_BYTES
    return !this.#isWaiting
  }

  readonly #written = (): void => {
    if (!this.#isWaiting || this.#socket.writableLength > 0) return
    this.#isWaiting = false
    if (this.#turnBytes < TURN_BYTES) this.#onDrain()
    else {
      this.#turnBytes = 0
      setImmediate(this.#onDrain)
    }
  }

  pause(): void {
    this.#socket.pause()
  }

  resume(): void {
    this.#socket.resume()
  }

  end(): void {
    this.#socket.end()
  }

  destroy(): void {
    this.#socket.destroy()
  }

  report(why: string): void {
    const from = JSON.stringify(this.#socket.remoteAddress ?? '')
    this.#onError(new Error(`closed the HTTP/2 connection from ${from}: ${why}`))
  }
}
