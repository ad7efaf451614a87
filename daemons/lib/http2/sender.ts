import {
  ERROR,
  FLAG,
  FRAME,
  FRAME_HEADER_BYTES,
  INITIAL_WINDOW,
  PAYLOAD_BYTES_MAX,
  writeFrameHeader,
  writeUint32,
} from './frame.ts'
import { RESIZE } from './hpack.ts'
import { type Stream, StreamLine } from './stream.ts'

const SLAB_BYTES = 256 * 1024
/** One turn of a stream writes at most headers, data, trailers and a reset. */
const TURN_BYTES_MAX = 4 * FRAME_HEADER_BYTES + 3 * PAYLOAD_BYTES_MAX + 5

/** All connections build their writes in the free end of one slab, so that an idle connection has no buffer. */
let slab = Buffer.allocUnsafeSlow(SLAB_BYTES)
let slabUsed = 0

/** `Output` takes a connection's bytes. */
export interface Output {
  /** `write` returns true if it is done with the bytes and takes more. Otherwise it owns them, and reports a drain later. */
  write(bytes: Buffer): boolean
}

/**
 * `Sender` decides which frames go out next. Control frames come first. Then the streams take turns, with one DATA frame
 * each, as far as the client's windows allow.
 */
export class Sender {
  /** The bytes of DATA that the connection may still send. */
  window = INITIAL_WINDOW
  /** HEADERS or DATA were sent since this was last set to false. */
  hasAnswered = false
  readonly #onFinished: (stream: Stream) => void
  #control: Buffer[] = []
  readonly #ready = new StreamLine()
  /** The streams that wait for the connection's window. One that waits for its own is in no line. */
  readonly #starved = new StreamLine()
  #table: 'default' | 'to be dropped' | 'dropped' = 'default'

  /** @param onFinished runs when a stream's last frame is built */
  constructor(onFinished: (stream: Stream) => void) {
    this.#onFinished = onFinished
  }

  get controlFrames(): number {
    return this.#control.length
  }

  get hasOutput(): boolean {
    return this.#control.length > 0 || this.#nextStream() !== undefined
  }

  addControl(frame: Buffer): void {
    this.#control.push(frame)
  }

  /** `schedule` gives a stream a turn. */
  schedule(stream: Stream): void {
    // A handler may have dropped the bytes for which it waited, and trailers need no window.
    if (stream.line === this.#starved && stream.handler.unsentBytes === 0) this.#starved.remove(stream)
    if (stream.line === undefined) this.#ready.push(stream)
  }

  /** `dropTable` answers a client that shrinks its HPACK table: it must be told a new size, though we use none (RFC 7541 §4.2). */
  dropTable(): void {
    if (this.#table === 'default') this.#table = 'to be dropped'
  }

  /** `writeTo` makes one write of as many frames as fit, and returns its result. */
  writeTo(output: Output): boolean {
    if (slabUsed > SLAB_BYTES - TURN_BYTES_MAX) {
      slab = Buffer.allocUnsafeSlow(SLAB_BYTES)
      slabUsed = 0
    }
    const start = slabUsed
    let at = this.#control.length > 0 ? this.#putControl(start) : start
    while (at <= SLAB_BYTES - TURN_BYTES_MAX) {
      const stream = this.#nextStream()
      if (stream === undefined) break
      at = this.#putTurn(stream, at)
    }
    if (at === start) return true
    slabUsed = at
    const isDone = output.write(slab.subarray(start, at))
    if (isDone && slabUsed === at) slabUsed = start
    return isDone
  }

  #nextStream(): Stream | undefined {
    return (this.window > 0 ? this.#starved.first : undefined) ?? this.#ready.first
  }

  #putControl(at: number): number {
    let count = 0
    for (const frame of this.#control) {
      if (at + frame.length > SLAB_BYTES) break
      slab.set(frame, at)
      at += frame.length
      count++
    }
    this.#control = this.#control.slice(count)
    return at
  }

  #putTurn(stream: Stream, at: number): number {
    const { handler, id } = stream
    stream.line!.remove(stream)
    if (stream.head !== undefined) {
      at = this.#putBlock(at, stream.head, FLAG.endHeaders, id)
      stream.head = undefined
    }
    const unsent = handler.unsentBytes
    const count = Math.max(0, Math.min(unsent, PAYLOAD_BYTES_MAX, stream.sendWindow, this.window))
    if (count > 0) {
      at = writeFrameHeader(slab, at, count, FRAME.data, 0, id)
      handler.fill(slab, at, count)
      at += count
      stream.sendWindow -= count
      this.window -= count
      this.hasAnswered = true
    }
    if (count === unsent)
      return stream.trailers === undefined ? at : this.#putEnd(stream, stream.trailers, at)
    if (stream.sendWindow > 0) (count > 0 ? this.#ready : this.#starved).push(stream)
    return at
  }

  #putEnd(stream: Stream, trailers: Uint8Array, at: number): number {
    at = this.#putBlock(at, trailers, FLAG.endHeaders | FLAG.endStream, stream.id)
    if (!stream.isRequestEnded) {
      // This tells the client to stop sending (RFC 9113 §8.1).
      at = writeFrameHeader(slab, at, 4, FRAME.reset, 0, stream.id)
      writeUint32(slab, at, ERROR.none)
      at += 4
    }
    this.#onFinished(stream)
    return at
  }

  #putBlock(at: number, block: Uint8Array, flags: number, id: number): number {
    const dropsTable = this.#table === 'to be dropped'
    at = writeFrameHeader(slab, at, block.length + (dropsTable ? 1 : 0), FRAME.headers, flags, id)
    if (dropsTable) {
      slab[at++] = RESIZE
      this.#table = 'dropped'
    }
    slab.set(block, at)
    this.hasAnswered = true
    return at + block.length
  }
}
