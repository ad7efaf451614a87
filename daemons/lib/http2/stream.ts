import { INITIAL_WINDOW } from './frame.ts'

/** A `StreamHandler` is the application's side of a stream. None of its methods may throw. */
export interface StreamHandler {
  /** `start` runs once the stream knows its handler, before any data. */
  start(): void
  /** `data` takes a piece of the request's body. The bytes are never overwritten. After the last, `isRequestEnded` is set. */
  data(bytes: Buffer, start: number, end: number): void
  /** `aborted` reports a reset or a lost connection. */
  aborted(): void
  /** The bytes of the response's body that are ready to be sent. */
  readonly unsentBytes: number
  /** `fill` moves `count` of those bytes into `target`. It runs while frames are built, so it may do nothing else. */
  fill(target: Uint8Array, at: number, count: number): void
}

/** `StreamOwner` is the connection's interface to its streams. */
export interface StreamOwner {
  schedule(stream: Stream): void
  grant(stream: Stream, bytes: number): void
  reset(stream: Stream, code: number): void
}

/**
 * A `Stream` is one request and its response. The response's body stays with the handler until the client's windows let
 * it go, so a stream that waits holds only its own bytes. The handler uses the methods; the fields are the connection's.
 */
export class Stream {
  readonly id: number
  /** The memory that the stream is counted as. */
  readonly weight: number
  handler!: StreamHandler
  /** The bytes that the client may still send. */
  receiveWindow = INITIAL_WINDOW
  /** The bytes that we may still send. New SETTINGS can make it negative. */
  sendWindow: number
  /** The client has sent END_STREAM. */
  isRequestEnded = false
  isClosed = false
  /** The header blocks before and after the body, while they wait to be sent. */
  head: Uint8Array | undefined = undefined
  trailers: Uint8Array | undefined = undefined
  /** The stream's place among those that have something to send. */
  line: StreamLine | undefined = undefined
  ahead: Stream | undefined = undefined
  behind: Stream | undefined = undefined
  readonly #owner: StreamOwner

  constructor(owner: StreamOwner, id: number, weight: number, sendWindow: number) {
    this.#owner = owner
    this.id = id
    this.weight = weight
    this.sendWindow = sendWindow
  }

  /** `respond` sends the response's headers. Like the trailers, they must fit one frame. */
  respond(head: Uint8Array): void {
    this.head = head
    this.#owner.schedule(this)
  }

  /** `offer` says that the handler has more to send. */
  offer(): void {
    this.#owner.schedule(this)
  }

  /** `finish` ends the stream with a header block, after the body. Without `respond`, that block is the whole response. */
  finish(trailers: Uint8Array): void {
    this.trailers = trailers
    this.#owner.schedule(this)
  }

  /** `reset` ends the stream at once. The handler's `aborted` runs. */
  reset(code: number): void {
    this.#owner.reset(this, code)
  }

  /**
   * `invite` lets the client send at least `bytes` more, and half an initial window in any case. It grants half a window
   * beyond that, so that small messages seldom cause a WINDOW_UPDATE.
   */
  invite(bytes: number): void {
    const half = INITIAL_WINDOW >> 1
    const needed = Math.max(bytes, half)
    if (this.receiveWindow >= needed || this.isRequestEnded || this.isClosed) return
    this.#owner.grant(this, needed + half - this.receiveWindow)
  }
}

/** A `StreamLine` is a queue from which a stream can leave at any place. It links the streams, and allocates nothing. */
export class StreamLine {
  first: Stream | undefined = undefined
  #last: Stream | undefined = undefined

  push(stream: Stream): void {
    stream.line = this
    stream.ahead = this.#last
    if (this.#last === undefined) this.first = stream
    else this.#last.behind = stream
    this.#last = stream
  }

  remove(stream: Stream): void {
    const { ahead, behind } = stream
    if (ahead === undefined) this.first = behind
    else ahead.behind = behind
    if (behind === undefined) this.#last = ahead
    else behind.ahead = ahead
    stream.line = stream.ahead = stream.behind = undefined
  }
}
