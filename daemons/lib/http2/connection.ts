import type { Budget } from './budget.ts'
import { Conduct } from './conduct.ts'
import type { Deadlines, Timed } from './deadlines.ts'
import type { HeaderList } from './fields.ts'
import { ConnectionError, ERROR, FRAME, frame } from './frame.ts'
import type { Http2Limits } from './limits.ts'
import { Protocol, type ProtocolEvents } from './protocol.ts'
import { FrameReader } from './reader.ts'
import type { Output } from './sender.ts'
import type { Stream, StreamHandler } from './stream.ts'

const NEVER = Number.POSITIVE_INFINITY
const KEEPALIVE_PING = frame(FRAME.ping, 0, 0, Buffer.alloc(8))

/** A `Link` carries one connection: a socket, or arrays in a test. */
export interface Link extends Output {
  pause(): void
  resume(): void
  /** `end` closes our direction after the bytes that were written. */
  end(): void
  destroy(): void
  /** `report` logs why the server ends the connection. */
  report(why: string): void
}

/** `Surroundings` holds what the connections of a server share. */
export interface Surroundings {
  readonly limits: Http2Limits
  readonly deadlines: Deadlines
  /** The budget of `streamBytesMax`. */
  readonly streamBudget: Budget
  /** Whole milliseconds of a clock that never steps. */
  now(): number
  /** `flushSoon` asks for `flush` at the end of this turn. */
  flushSoon(connection: Http2Connection): void
}

/** An `Application` serves the streams of one connection. None of its methods may throw. */
export interface Application {
  /** `accept` makes a stream's handler. The headers are a valid request, unless they are too large. */
  accept(stream: Stream, headers: HeaderList, connection: Http2Connection): StreamHandler
  /** `flushed` runs after each write, when handlers may act on what `fill` has taken. */
  flushed(): void
  /** `closing` runs after a graceful GOAWAY. The connection ends with its last stream. */
  closing(): void
  /** `closed` runs when the link is gone, after all streams were aborted. */
  closed(): void
}

/**
 * `Http2Connection` is the server's end of one connection: it decides when to read, write, ping and close.
 *
 * At most one write is under way. Until it drains, responses stay with their streams, and reading goes on, because the
 * client's WINDOW_UPDATE and RST_STREAM frames are what frees them.
 */
export class Http2Connection implements ProtocolEvents, Timed {
  dueAt = 0
  dueSlot = -1
  /** A stream was opened since somebody set this to false. */
  wasUsed = false
  /** The time at which the latest input arrived. */
  heardAt: number
  readonly #link: Link
  readonly #around: Surroundings
  readonly #application: Application
  readonly #idleTimeoutMs: number
  readonly #reader = new FrameReader()
  readonly #floodLimits: Conduct
  readonly #protocol: Protocol
  readonly #openedAt: number
  #busyAt: number
  #pingedAt: number | undefined = undefined
  /** Once set, input is discarded, and the link is destroyed at this time. */
  #lingersUntil: number | undefined = undefined
  #isEnded = false
  #isPaused = false
  #isBlocked = false
  /** A flush is scheduled or running, or follows the input that is being read. */
  #willFlush = false

  /** @param idleTimeoutMs the time that the connection may be without streams; 0 is for ever */
  constructor(link: Link, around: Surroundings, application: Application, idleTimeoutMs = 0) {
    this.#link = link
    this.#around = around
    this.#application = application
    this.#idleTimeoutMs = idleTimeoutMs
    this.#floodLimits = new Conduct(around.limits)
    this.#protocol = new Protocol(around.limits, around.streamBudget, this.#floodLimits, this)
    this.heardAt = this.#openedAt = this.#busyAt = around.now()
    this.#setDeadline()
    this.flushSoon()
  }

  get isIdle(): boolean {
    return this.#protocol.streams.size === 0
  }

  /** The client has caused enough work for this second. A flush follows when it is over. */
  get isThrottled(): boolean {
    return this.#floodLimits.isThrottled
  }

  /** `handlers` lists the handlers of the open streams. */
  handlers(): StreamHandler[] {
    return Array.from(this.#protocol.streams.values(), stream => stream.handler)
  }

  /** `receive` takes bytes of the client, which may not change afterwards. */
  receive(bytes: Buffer): void {
    if (this.#lingersUntil !== undefined) return
    this.heardAt = this.#around.now()
    if (this.#pingedAt !== undefined) {
      this.#pingedAt = undefined
      this.#setDeadline()
    }
    this.#reader.push(bytes)
    this.#read(this.heardAt)
    this.flush()
  }

  /** `drained` says that the link takes bytes again. */
  drained(): void {
    this.#isBlocked = false
    this.flush()
  }

  /** `closed` says that the link is gone. */
  closed(): void {
    this.#isEnded = true
    this.#lingersUntil = 0
    this.#around.deadlines.clear(this)
    this.#protocol.abortAll()
    this.#application.closed()
  }

  /** `endSoon` takes no more streams, and closes the connection when the open ones are done. */
  endSoon(): void {
    if (this.#protocol.isGoingAway || this.#isEnded) return
    this.#protocol.goAway(ERROR.none, '')
    this.#application.closing()
  }

  /** `charge` counts work that a client causes with few bytes, in units of a reset stream. */
  charge(chores: number): void {
    this.#floodLimits.addChores(chores)
  }

  accept(stream: Stream, headers: HeaderList): StreamHandler {
    this.wasUsed = true
    return this.#application.accept(stream, headers, this)
  }

  flushSoon(): void {
    if (this.#willFlush) return
    this.#willFlush = true
    this.#around.flushSoon(this)
  }

  /** `flush` writes until nothing is left or the link is blocked. */
  flush(): void {
    const { sender, streams } = this.#protocol
    if (this.#idleTimeoutMs > 0 && streams.size > 0) this.#busyAt = this.#around.now()
    this.#willFlush = true
    while (!this.#isEnded) {
      if (this.#isPaused) this.#read(this.#around.now())
      // A reset frees memory without a write, so the application is asked in any case.
      this.#application.flushed()
      if (this.#isBlocked || !sender.hasOutput) break
      this.#isBlocked = !sender.writeTo(this.#link)
    }
    this.#willFlush = false
    if (this.isThrottled && !this.#isEnded) this.#setDeadline()
    if (!this.#protocol.isGoingAway || streams.size > 0 || this.#isEnded || this.#isBlocked) return
    this.#isEnded = true
    this.#link.end()
    this.#linger()
  }

  /** `expire` acts on the earliest of the connection's deadlines. Traffic moves them, so often none is due. */
  expire(): void {
    const now = this.#around.now()
    if (this.#lingersUntil !== undefined) {
      this.#link.destroy()
      return
    }
    if (!this.isIdle) this.#busyAt = now
    if (now >= this.#prefaceDueAt())
      this.#fail(ERROR.protocol, 'the connection preface did not arrive in time')
    else if (now >= this.#idleDueAt()) this.endSoon()
    else if (now >= this.#keepaliveDueAt()) this.#keepAlive(now)
    this.#floodLimits.advance(now)
    this.flush()
    this.#setDeadline()
  }

  #mayRead(): boolean {
    const isClogged = this.#protocol.sender.controlFrames >= this.#around.limits.controlFramesMax
    return !isClogged && !this.#floodLimits.isThrottled && this.#lingersUntil === undefined
  }

  #read(now: number): void {
    this.#floodLimits.advance(now)
    this.#willFlush = true
    if (!this.isIdle) this.#busyAt = now
    try {
      while (this.#mayRead() && this.#reader.next()) this.#protocol.take(this.#reader, now)
    } catch (error) {
      if (error instanceof ConnectionError) this.#fail(error.code, error.message)
      else this.#fail(ERROR.internal, 'internal error', error)
    }
    if (this.#lingersUntil !== undefined) return
    this.#setPaused(!this.#mayRead())
  }

  #setPaused(isPaused: boolean): void {
    if (isPaused === this.#isPaused) return
    this.#isPaused = isPaused
    if (isPaused) this.#link.pause()
    else this.#link.resume()
  }

  #keepAlive(now: number): void {
    if (this.#pingedAt !== undefined) {
      this.#fail(ERROR.none, 'the keepalive ping was not answered')
      return
    }
    this.#pingedAt = now
    this.#protocol.send(KEEPALIVE_PING)
  }

  #fail(code: number, reason: string, bug?: unknown): void {
    this.#link.report(bug instanceof Error ? `${reason}: ${bug.stack}` : reason)
    this.#protocol.goAway(code, reason)
    this.#protocol.abortAll()
    this.#linger()
  }

  /** `#linger` discards input for a while. Closing with unread input would make the client lose our last frames. */
  #linger(): void {
    this.#lingersUntil ??= this.#around.now() + this.#around.limits.lingerMs
    this.#setPaused(false)
    this.#setDeadline()
  }

  #setDeadline(): void {
    const throttleEndsAt = this.#floodLimits.isThrottled ? this.#floodLimits.secondEndsAt : NEVER
    const at =
      this.#lingersUntil ??
      Math.min(this.#prefaceDueAt(), this.#idleDueAt(), this.#keepaliveDueAt(), throttleEndsAt)
    if (at === NEVER) this.#around.deadlines.clear(this)
    else this.#around.deadlines.set(this, at)
  }

  #prefaceDueAt(): number {
    return this.#protocol.isEstablished ? NEVER : this.#openedAt + this.#around.limits.prefaceTimeoutMs
  }

  #idleDueAt(): number {
    return this.#idleTimeoutMs === 0 || this.#protocol.isGoingAway
      ? NEVER
      : this.#busyAt + this.#idleTimeoutMs
  }

  #keepaliveDueAt(): number {
    const { keepaliveIntervalMs, keepaliveTimeoutMs } = this.#around.limits
    if (this.#pingedAt !== undefined) return this.#pingedAt + keepaliveTimeoutMs
    return keepaliveIntervalMs === 0 ? NEVER : this.heardAt + keepaliveIntervalMs
  }
}
