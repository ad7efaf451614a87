import {
  credit,
  FLAG,
  FRAME,
  FRAME_HEAD_BYTES,
  frame,
  headerFrames,
  opening,
  WINDOW_FIRST,
  WINDOW_OPEN,
} from './frames.ts'
import { StatusReader } from './statuses.ts'

/** `Listener` hears the answers of a session. */
export interface Listener {
  /** The bytes are valid only during the call. */
  onData(stream: number, bytes: Buffer, start: number, end: number): void
  /** A stream has ended with status OK. */
  onEnd(stream: number): void
}

interface Waiting {
  frame: Buffer
  stream: number
}

/**
 * `Session` is the client's side of one connection, whose calls are all of one method. The requests of a stream must
 * together fit into its first window.
 */
export class Session {
  readonly #headers: { first: Buffer; later: Buffer }
  readonly #listener: Listener
  readonly #statuses = new StatusReader()
  readonly #calls: Waiting[] = []
  #control: Buffer[] = [opening()]
  #rest: Buffer | undefined
  #streamNext = 1
  #window = WINDOW_FIRST
  #received = 0

  constructor(authority: string, path: string, listener: Listener) {
    this.#headers = headerFrames(authority, path)
    this.#listener = listener
  }

  /** `open` begins a call, and returns its stream. */
  open(): number {
    const stream = this.#streamNext
    this.#streamNext += 2
    this.#calls.push({ frame: stream === 1 ? this.#headers.first : this.#headers.later, stream })
    return stream
  }

  /** `send` queues a frame of `messageFrame`, which it does not change. */
  send(stream: number, frame: Buffer): void {
    this.#calls.push({ frame, stream })
  }

  /** `take` returns the bytes that may be written now, as far as the server's window allows. */
  take(): Buffer | undefined {
    let length = 0
    let count = 0
    for (const frame of this.#control) length += frame.length
    for (const { frame } of this.#calls) {
      const cost = frame[3] === FRAME.data ? frame.length - FRAME_HEAD_BYTES : 0
      if (cost > this.#window) break
      this.#window -= cost
      length += frame.length
      count++
    }
    if (length === 0) return undefined
    const bytes = Buffer.allocUnsafe(length)
    let at = 0
    for (const frame of this.#control) at += frame.copy(bytes, at)
    if (at > 0) this.#control = []
    for (; count > 0; count--) {
      const { frame, stream } = this.#calls.shift()!
      bytes.set(frame, at)
      bytes.writeUInt32BE(stream, at + 5)
      at += frame.length
    }
    return bytes
  }

  /**
   * `receive` reads the first `length` bytes, and keeps no reference to them.
   *
   * @throws Error when a call fails, in whatever way
   */
  receive(chunk: Buffer, length: number): void {
    const bytes = this.#rest === undefined ? chunk : Buffer.concat([this.#rest, chunk.subarray(0, length)])
    const end = length + (this.#rest?.length ?? 0)
    let at = 0
    while (end - at >= FRAME_HEAD_BYTES) {
      const next = at + FRAME_HEAD_BYTES + bytes.readUIntBE(at, 3)
      if (next > end) break
      this.#read(bytes, at, next)
      at = next
    }
    this.#rest = at === end ? undefined : Buffer.from(bytes.subarray(at, end))
  }

  #read(bytes: Buffer, at: number, end: number): void {
    const flags = bytes[at + 4]!
    const stream = bytes.readUInt32BE(at + 5)
    const start = at + FRAME_HEAD_BYTES
    switch (bytes[at + 3]) {
      case FRAME.data:
        if (flags !== 0) throw new Error(`DATA has the flags ${flags}: padding, or an end without a status`)
        this.#count(end - start)
        this.#listener.onData(stream, bytes, start, end)
        break
      case FRAME.headers:
        this.#readHeaders(flags, stream, this.#statuses.read(bytes, start, end))
        break
      case FRAME.window:
        if (stream === 0) this.#window += bytes.readUInt32BE(start)
        break
      case FRAME.settings:
        if (!(flags & FLAG.ack)) this.#control.push(frame(FRAME.settings, FLAG.ack, 0))
        break
      case FRAME.ping:
        if (!(flags & FLAG.ack))
          this.#control.push(frame(FRAME.ping, FLAG.ack, 0, bytes.subarray(start, end)))
        break
      case FRAME.reset:
        // Code 0 follows a complete answer.
        if (bytes.readUInt32BE(start) !== 0)
          throw new Error(`a call was reset with code ${bytes.readUInt32BE(start)}`)
        break
      case FRAME.goAway:
        throw new Error(
          `GOAWAY with code ${bytes.readUInt32BE(start + 4)} ${bytes.toString('latin1', start + 8, end)}`,
        )
    }
  }

  #readHeaders(flags: number, stream: number, status: string | undefined): void {
    if ((flags & ~FLAG.endStream) !== FLAG.endHeaders)
      throw new Error(`HEADERS has the flags ${flags}, which the load generator cannot read`)
    if (!(flags & FLAG.endStream)) return
    if (status !== '0')
      throw new Error(`a call ended with ${status === undefined ? 'no status' : `gRPC status ${status}`}`)
    this.#listener.onEnd(stream)
  }

  #count(bytes: number): void {
    this.#received += bytes
    if (this.#received < WINDOW_OPEN / 2) return
    this.#control.push(credit(this.#received))
    this.#received = 0
  }
}
