import type { Socket } from 'node:net'
import type { PeerStatistics } from '../../member/service.ts'
import { FormatError } from '../../raft/bytes.ts'
import { decodeMessage } from '../../raft/codec.ts'
import { isAnswer, type Message } from '../../raft/message.ts'
import type { MemberId } from '../../raft/types.ts'
import { Backoff } from '../backoff.ts'
import { Batch } from '../batch.ts'
import { decodePong, encodePing, FrameError, Kind } from '../frame.ts'
import { STREAM_PATH, STREAM_PROTOCOL } from '../handshake.ts'
import { Latency, refineClock } from '../latency.ts'
import { FrameReader } from '../reader.ts'
import { Route } from '../route.ts'
import { type Dialled, dial } from './dial.ts'
import type { ConnectionOwner } from './owner.ts'

/**
 * `QUEUE_BYTES_MAX` bounds the bytes queued for one peer, here and in the socket. It is twice what a leader has under
 * way to one follower (`inflightBytesMax`), so that it is full only when the peer does not read.
 */
const QUEUE_BYTES_MAX = 32 * 1024 * 1024
const PING_MS = 1000
/** A peer counts as alive if it answered within this time. A machine without power looks connected for a while. */
const ANSWERING_MS = 2500
/** The least time between two latency samples of append messages. */
const SAMPLE_MS = 100
/** A connection is dropped when the peer neither answers nor reads for this long. */
const SILENCE_MS_MAX = 5000
/** All that a peer sends back on this connection are pongs, and answers, which hold no entries. */
const ANSWER_BYTES_MAX = 256
/** The time allowed for the last messages to reach a removed peer. */
const LINGER_MS = 2000
/** Beyond this skew, two machines disagree about certificates and leases. The original has the same limit. */
const CLOCK_DIFFERENCE_MS_MAX = 1000

/**
 * `Channel` streams our messages to one peer. It reconnects by itself, and drops messages that it cannot send.
 *
 * Latency of append messages is measured by pings that follow one in the stream, at most every `SAMPLE_MS`: the time
 * until the answer is that until the peer has taken the message out of its socket, and back. Time in our own socket
 * would say nothing of the peer.
 *
 * 1. Nothing is kept for a peer that is not connected: Raft sends again what still matters.
 * 2. `unreachable` is called once when a connection is lost; once when the queue is full, until it was empty; and at
 *    the end of each try to connect, when something was to be sent since the last one.
 * 3. A connection to a URL that is no longer listed stays, and each tick tries a listed one, until that answers.
 */
export class Channel {
  readonly id: MemberId
  bytesReceived = 0
  /** The version in the peer's last greeting, on this stream or on its own. */
  version: string | undefined
  /** Milliseconds by which the clock of the peer is ahead, as far as the round trip lets one tell. */
  clockDifferenceMs = 0
  #clockAheadMs: number | undefined
  /** The run id of the connected process. */
  #run: string | undefined
  #answeredAt = 0
  /** The owner sets this while the channel is in its list to flush. */
  isDirty = false
  readonly #owner: ConnectionOwner
  readonly #backoff: Backoff
  readonly #batch = new Batch()
  readonly #latency = new Latency()
  readonly #onTick = () => this.#tick()
  readonly #route: Route
  /** The problem that was last logged for each URL, since each try would repeat it. */
  readonly #problems = new Map<string, string>()
  #socket: Socket | undefined = undefined
  #cancelDial: (() => void) | undefined = undefined
  #cancelTimer: (() => void) | undefined = undefined
  #isClosed = false
  #hasDropped = false
  #isFull = false
  #isClockOff = false
  // The time of the outstanding ping (NaN for none), and whether it follows an append message.
  #pingAt = Number.NaN
  #isSample = false
  #lastPingAt = 0
  #hasAppend = false
  #takenBytes = 0
  #takenAt = 0
  #lastTickAt = 0
  #connectedAt = 0
  #bytesSent = 0
  #successes = 0
  #failures = 0

  constructor(id: MemberId, urls: readonly string[], owner: ConnectionOwner) {
    this.id = id
    this.#route = new Route(urls)
    this.#owner = owner
    this.#backoff = new Backoff(() => owner.env.random())
    this.#dial()
  }

  get isActive(): boolean {
    return this.#socket !== undefined
  }

  /** The run id of the process that answers at the peer's URL; undefined if none does, or it sends no id. */
  get answeringRun(): string | undefined {
    const isAnswering = this.#owner.env.now() - this.#answeredAt < ANSWERING_MS
    return this.isActive && isAnswering ? this.#run : undefined
  }

  /** The URL at which the peer is connected, or else is dialled. */
  get url(): string {
    return this.isActive ? this.#route.reached : this.#route.next
  }

  /** `setUrls` updates the peer's URLs. A connection to another URL stays until one of these answers. */
  setUrls(urls: readonly string[]): void {
    this.#route.list(urls)
    for (const url of this.#problems.keys()) if (!urls.includes(url)) this.#problems.delete(url)
    this.#seekListed()
  }

  /** `wake` skips the backoff and dials now, because the peer has just connected to us. */
  wake(): void {
    if (this.#socket !== undefined || this.#cancelDial !== undefined) return
    this.#cancelTimer?.()
    this.#dial()
  }

  /** Adds a message to those of this turn. */
  send(message: Message): void {
    const socket = this.#socket
    if (socket === undefined) {
      this.#drop()
      return
    }
    const isFull = this.#batch.bytes + socket.writableLength > QUEUE_BYTES_MAX
    if (isFull || !this.#batch.message(message)) {
      this.#lose(isFull ? 'it reads them too slowly' : 'one exceeds the size limit')
      return
    }
    this.#successes += 1
    if (message.type === 'append') this.#hasAppend = true
    if (!this.isDirty) this.#owner.flushSoon(this)
  }

  /** Writes the messages of this turn. */
  flush(): void {
    this.isDirty = false
    const socket = this.#socket
    if (socket === undefined) return
    if (this.#hasAppend) {
      this.#hasAppend = false
      const now = this.#owner.env.now()
      if (Number.isNaN(this.#pingAt) && now - this.#lastPingAt >= SAMPLE_MS) this.#ping(now, true)
    }
    this.#bytesSent += this.#batch.bytes
    const pieces = this.#batch.take()
    if (pieces.length === 1) socket.write(pieces[0]!)
    if (pieces.length < 2) return
    socket.cork()
    for (const piece of pieces) socket.write(piece)
    socket.uncork()
  }

  statistics(): PeerStatistics {
    const { current, average, standardDeviation, minimum, maximum } = this.#latency
    const { env } = this.#owner
    return {
      id: this.id,
      isActive: this.isActive,
      version: this.version,
      activeSinceMs: this.isActive ? Math.round(env.wallClock() - (env.now() - this.#connectedAt)) : 0,
      clockAheadMs: this.#clockAheadMs,
      bytesSent: this.#bytesSent,
      bytesReceived: this.bytesReceived,
      sendFailures: this.#failures,
      latency: { current, average, standardDeviation, minimum, maximum },
      failures: this.#failures,
      successes: this.#successes,
    }
  }

  /** `close` ends the stream. Bytes already written are still delivered. */
  close(): void {
    if (this.#isClosed) return
    this.flush()
    this.#isClosed = true
    this.#cancelTimer?.()
    this.#cancelDial?.()
    const socket = this.#socket
    this.#socket = undefined
    socket?.end()
    socket?.setTimeout(LINGER_MS, () => socket.destroy())
  }

  #dial(): void {
    this.#cancelTimer = undefined
    if (this.#isClosed) return
    if (this.#route.next === '') this.#retry()
    else this.#connect()
  }

  /** `#seekListed` dials a listed URL beside a connection to an outdated one. */
  #seekListed(): void {
    const { isOutdated, next } = this.#route
    if (this.isActive && isOutdated && next !== '' && this.#cancelDial === undefined) this.#connect()
  }

  #connect(): void {
    const url = this.#route.next
    const { tls } = this.#owner
    const greeting = this.#owner.greeting(this.id, STREAM_PROTOCOL)
    const what = { url, path: STREAM_PATH, greeting, tls }
    this.#cancelDial = dial(what, dialled => this.#dialled(url, dialled))
  }

  #dialled(url: string, dialled: Dialled): void {
    this.#cancelDial = undefined
    if ('socket' in dialled) {
      this.#socket?.destroy()
      this.#forgetSocket()
      this.#route.answered(url)
      this.#problems.delete(url)
      this.#run = dialled.run
      this.version = dialled.version
      this.#open(dialled.socket, dialled.rest)
      return
    }
    const { status, why } = dialled
    if (status === 410) this.#owner.removed(`${this.#name(url)} says: ${why}`)
    const still = this.isActive ? `; staying connected at ${this.url}` : ''
    if (this.#problems.get(url) !== why) this.#owner.log(`cannot reach ${this.#name(url)}: ${why}${still}`)
    this.#problems.set(url, why)
    this.#route.failed(url, this.isActive)
    if (this.isActive) return
    this.#retry()
    this.#tellDropped()
  }

  #tellDropped(): void {
    if (!this.#hasDropped) return
    this.#hasDropped = false
    this.#owner.unreachable(this.id)
  }

  #retry(): void {
    this.#cancelTimer?.()
    this.#cancelTimer = this.#owner.env.setTimer(this.#backoff.next(), () => this.#dial())
  }

  #open(socket: Socket, rest: Buffer): void {
    const { env } = this.#owner
    this.#socket = socket
    this.#isFull = false
    this.#pingAt = Number.NaN
    this.#takenBytes = 0
    this.#answeredAt = env.now()
    this.#lastTickAt = 0 // The first tick counts as late, which starts the timeout.
    this.#connectedAt = env.now()
    const reader = new FrameReader(ANSWER_BYTES_MAX)
    socket.on('data', (bytes: Buffer) => this.#read(reader, bytes))
    socket.on('drain', () => (this.#isFull = false))
    socket.on('end', () => socket.destroy())
    socket.on('close', () => this.#lost(socket))
    this.#owner.log(`connected to ${this.#name()}`)
    if (rest.length > 0) this.#read(reader, rest)
    this.#tick()
    this.#tellDropped()
  }

  #lost(socket: Socket): void {
    if (this.#socket !== socket) return
    this.#owner.log(`lost the connection to ${this.#name()}`)
    // A dial that is under way retries by itself.
    if (this.#cancelDial === undefined) this.#retry()
    this.#forgetSocket()
  }

  #forgetSocket(): void {
    if (this.#socket === undefined) return
    this.#socket = undefined
    this.#batch.take()
    this.#hasDropped = false // `unreachable` below covers the drops so far.
    this.#owner.unreachable(this.id)
  }

  #read(reader: FrameReader, bytes: Buffer): void {
    try {
      reader.push(bytes)
      while (reader.next()) {
        if (reader.kind === Kind.MESSAGE) this.#answer(decodeMessage(reader.body))
        else if (reader.kind === Kind.PONG) {
          const { stamp, wallClockMs } = decodePong(reader.body)
          this.#pong(stamp, wallClockMs)
        } else throw new FrameError(`a frame of kind ${reader.kind}`)
      }
    } catch (error) {
      if (!(error instanceof FrameError || error instanceof FormatError)) throw error
      this.#owner.log(`${this.#name()} sent an invalid response: ${error.message}`)
      this.#socket?.destroy()
    }
  }

  /** A peer that does not know this member's URL yet sends its answers back on this stream. */
  #answer(message: Message): void {
    if (message.from !== this.id || message.to !== this.#owner.id || !isAnswer(message.type))
      throw new FrameError(`a message ${message.type} from ${message.from} to ${message.to}`)
    this.#owner.received(message)
  }

  #ping(now: number, isSample: boolean): void {
    this.#pingAt = now
    this.#lastPingAt = now
    this.#isSample = isSample
    this.#batch.frame(encodePing(now))
  }

  #pong(stamp: number, wallClockMs: number): void {
    if (stamp !== this.#pingAt) throw new FrameError('an unexpected pong')
    const { env } = this.#owner
    const tripMs = env.now() - stamp
    this.#answeredAt = env.now()
    this.#pingAt = Number.NaN
    this.#backoff.reset() // Only now: a greeting alone says little of a peer.
    if (this.#isSample) this.#latency.add(tripMs)
    else this.#owner.roundTrip(this.id, tripMs)
    const knownMs = this.#clockAheadMs ?? env.wallClock() - env.now()
    this.#clockAheadMs = refineClock(knownMs, wallClockMs - stamp, tripMs)
    this.clockDifferenceMs = wallClockMs - (env.wallClock() - tripMs / 2)
    const isOff = Math.abs(this.clockDifferenceMs) > CLOCK_DIFFERENCE_MS_MAX + tripMs
    if (isOff && !this.#isClockOff)
      this.#owner.log(`the clock of ${this.#name()} differs by ${Math.round(this.clockDifferenceMs)} ms`)
    this.#isClockOff = isOff
  }

  #tick(): void {
    const socket = this.#socket
    if (socket === undefined) return
    const now = this.#owner.env.now()
    // Only a moving backlog proves that the peer reads. Without one, the kernel accepts bytes for a dead peer too.
    const takenBytes = socket.bytesWritten - socket.writableLength
    const takes = socket.writableLength > 0 && takenBytes !== this.#takenBytes
    // A late tick means that this process stalled, so the pong may be unread in the socket.
    const isLate = now - this.#lastTickAt > 2 * PING_MS
    this.#lastTickAt = now
    if (isLate || takes || Number.isNaN(this.#pingAt)) this.#takenAt = now
    this.#takenBytes = takenBytes
    if (now - this.#takenAt > SILENCE_MS_MAX) {
      this.#owner.log(`${this.#name()} has not answered for ${SILENCE_MS_MAX} ms`)
      socket.destroy()
      return
    }
    if (Number.isNaN(this.#pingAt)) {
      this.#ping(now, false)
      this.flush()
    }
    this.#seekListed()
    this.#cancelTimer?.()
    this.#cancelTimer = this.#owner.env.setTimer(PING_MS, this.#onTick)
  }

  /** `#lose` reports drops on an open connection only once, until the queue has drained. */
  #lose(why: string): void {
    this.#drop()
    if (this.#isFull) return
    this.#isFull = true
    this.#owner.log(`messages to ${this.#name()} are dropped: ${why}`)
    this.#owner.unreachableSoon(this.id)
  }

  #drop(): void {
    this.#failures += 1
    this.#hasDropped = true
  }

  #name(url = this.url): string {
    return `member ${this.id} at ${url}`
  }
}
