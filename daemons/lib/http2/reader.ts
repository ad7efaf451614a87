import {
  ConnectionError,
  ERROR,
  FLAG,
  FRAME,
  FRAME_HEADER_BYTES,
  PAYLOAD_BYTES_MAX,
  readUint31,
} from './frame.ts'

/** The first bytes of a client (RFC 9113 §3.4). */
export const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n', 'latin1')
const EMPTY = Buffer.alloc(0)
const PRIORITY_BYTES = 5

/**
 * `FrameReader` cuts a client's bytes into frames, and checks what a frame's type demands of its size and stream id. Its
 * public fields describe the current frame. Only a frame that spans two reads is copied.
 */
export class FrameReader {
  type = 0
  flags = 0
  streamId = 0
  /** The size of the payload with its padding, as flow control counts it. */
  length = 0
  /** The payload lies in `bytes` from `start` to `end`, without padding and priority. It is never overwritten. */
  bytes: Buffer = EMPTY
  start = 0
  end = 0

  #input: Buffer = EMPTY
  #at = 0
  #prefaceBytes = 0
  /** The beginning of a frame: room for its header at first, and for all of it once the length is known. */
  #partial: Buffer | undefined = undefined
  #partialBytes = 0

  /** `push` adds bytes, which may not change afterwards. */
  push(bytes: Buffer): void {
    const isUsedUp = this.#at === this.#input.length
    this.#input = isUsedUp ? bytes : Buffer.concat([this.#input.subarray(this.#at), bytes])
    this.#at = 0
  }

  /** `next` moves to the next frame, or returns false if it is incomplete. @throws ConnectionError */
  next(): boolean {
    if (this.#prefaceBytes < PREFACE.length) this.#readPreface()
    const input = this.#input
    const at = this.#at
    if (this.#partial === undefined && input.length - at >= FRAME_HEADER_BYTES) {
      const end = at + frameBytes(input, at)
      if (end <= input.length) {
        this.#at = end
        this.#take(input, at, end)
        return true
      }
    }
    if (at < input.length && this.#gather()) return true
    // An idle connection must not keep its last read alive.
    this.#input = this.bytes = EMPTY
    this.#at = 0
    return false
  }

  #readPreface(): void {
    while (this.#prefaceBytes < PREFACE.length && this.#at < this.#input.length)
      if (this.#input[this.#at++] !== PREFACE[this.#prefaceBytes++])
        throw new ConnectionError(ERROR.protocol, 'invalid connection preface')
  }

  #gather(): boolean {
    let partial = this.#partial ?? Buffer.allocUnsafe(FRAME_HEADER_BYTES)
    if (!this.#fill(partial)) return false
    const size = frameBytes(partial, 0)
    if (size > partial.length) {
      const header = partial
      partial = Buffer.allocUnsafe(size)
      partial.set(header)
      if (!this.#fill(partial)) return false
    }
    this.#partial = undefined
    this.#partialBytes = 0
    this.#take(partial, 0, size)
    return true
  }

  #fill(partial: Buffer): boolean {
    const count = this.#input.copy(partial, this.#partialBytes, this.#at)
    this.#at += count
    this.#partial = partial
    this.#partialBytes += count
    return this.#partialBytes === partial.length
  }

  #take(bytes: Buffer, at: number, end: number): void {
    const type = bytes[at + 3]!
    this.type = type
    this.flags = bytes[at + 4]!
    this.streamId = readUint31(bytes, at + 5)
    this.bytes = bytes
    this.start = at + FRAME_HEADER_BYTES
    this.end = end
    this.length = end - this.start
    if (!fitsStream(type, this.streamId))
      throw new ConnectionError(ERROR.protocol, `frame of type ${type} on stream ${this.streamId}`)
    if (type === FRAME.data || type === FRAME.headers) this.#trim()
    else if (!fitsLength(type, this.flags, this.length)) throw this.#wrongSize()
  }

  #trim(): void {
    const isPadded = (this.flags & FLAG.padded) !== 0
    const hasPriority = this.type === FRAME.headers && (this.flags & FLAG.priority) !== 0
    const skipped = (isPadded ? 1 : 0) + (hasPriority ? PRIORITY_BYTES : 0)
    if (skipped > this.length) throw this.#wrongSize()
    if (isPadded) this.end -= this.bytes[this.start]!
    this.start += skipped
    if (this.end < this.start) throw new ConnectionError(ERROR.protocol, 'padding is longer than its frame')
  }

  #wrongSize(): ConnectionError {
    return new ConnectionError(ERROR.frameSize, `frame of type ${this.type} has ${this.length} bytes`)
  }
}

function frameBytes(bytes: Buffer, at: number): number {
  const length = (bytes[at]! << 16) | (bytes[at + 1]! << 8) | bytes[at + 2]!
  if (length > PAYLOAD_BYTES_MAX)
    throw new ConnectionError(ERROR.frameSize, `frame of ${length} bytes is larger than ${PAYLOAD_BYTES_MAX}`)
  return FRAME_HEADER_BYTES + length
}

function fitsStream(type: number, streamId: number): boolean {
  if (type === FRAME.windowUpdate || type > FRAME.continuation) return true
  const isOfConnection = type === FRAME.settings || type === FRAME.ping || type === FRAME.goAway
  return isOfConnection === (streamId === 0)
}

function fitsLength(type: number, flags: number, length: number): boolean {
  switch (type) {
    case FRAME.reset:
    case FRAME.windowUpdate:
      return length === 4
    case FRAME.settings:
      return (flags & FLAG.ack) === 0 ? length % 6 === 0 : length === 0
    case FRAME.ping:
      return length === 8
    case FRAME.goAway:
      return length >= 8
    case FRAME.priority:
      return length === PRIORITY_BYTES
    default:
      return true
  }
}
