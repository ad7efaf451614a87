// gRPC's messages within a stream. Each has a prefix: a byte that says whether it is compressed, and its length.

import { gunzipSync } from 'node:zlib'
import { errorCode } from '../errors.ts'
import { writeUint32 } from '../http2/frame.ts'
import { CODE, Status } from './status.ts'

export const PREFIX_BYTES = 5
const EMPTY = Buffer.alloc(0)

/** `checkPrefix` returns the size of the message at `at` with its prefix. @throws Status */
export function checkPrefix(bytes: Buffer, at: number, bytesMax: number): number {
  if (bytes[at]! > 1) throw new Status(CODE.internal, `grpc: received unexpected payload format ${bytes[at]}`)
  const length = bytes.readUInt32BE(at + 1)
  if (length > bytesMax)
    throw new Status(
      CODE.resourceExhausted,
      `grpc: received message larger than max (${length} vs. ${bytesMax})`,
    )
  return PREFIX_BYTES + length
}

/** `inflate` decompresses a message, and stops at `bytesMax`. @throws Status */
export function inflate(message: Buffer, encoding: string | undefined, bytesMax: number): Buffer {
  if (encoding !== 'gzip')
    throw new Status(CODE.internal, 'grpc: compressed flag set with identity or empty encoding')
  try {
    return gunzipSync(message, { maxOutputLength: bytesMax })
  } catch (error) {
    if (errorCode(error) === 'ERR_BUFFER_TOO_LARGE')
      throw new Status(
        CODE.resourceExhausted,
        `grpc: received message after decompression larger than max (${bytesMax})`,
      )
    throw new Status(
      CODE.internal,
      `grpc: failed to decompress the received message: ${(error as Error).message}`,
    )
  }
}

/**
 * An `Inbox` holds received bytes that cannot be delivered yet. It copies them, or a few bytes could keep a whole read
 * alive. It never overwrites any, because messages are views of it.
 */
export class Inbox {
  bytes: Buffer = EMPTY
  start = 0
  end = 0

  get length(): number {
    return this.end - this.start
  }

  /** `append` adds bytes, and returns by how much the inbox's memory has changed. */
  append(bytes: Buffer, start: number, end: number): number {
    const fits = this.end + end - start <= this.bytes.length
    const growth = fits ? 0 : this.reserve(Math.max(this.length + end - start, 2 * this.length))
    this.end += bytes.copy(this.bytes, this.end, start, end)
    return growth
  }

  /** `reserve` makes room for `length` bytes from `start` on, and returns by how much the memory has changed. */
  reserve(length: number): number {
    const old = this.bytes
    if (this.start + length <= old.length) return 0
    this.bytes = Buffer.allocUnsafeSlow(length)
    this.end = old.copy(this.bytes, 0, this.start, this.end)
    this.start = 0
    return length - old.length
  }
}

interface Queued {
  readonly own: Uint8Array
  readonly shared: Uint8Array
  next: Queued | undefined
}

/** A `Tally` is told when an outbox lets go of a message. */
export interface Tally {
  release(own: Uint8Array, shared: Uint8Array): void
}

const splitPrefix = new Uint8Array(PREFIX_BYTES)

/** An `Outbox` holds the messages of a call until they are sent. They are copied only once, into their frames. */
export class Outbox {
  /** The unsent bytes, with prefixes. */
  length = 0
  #first: Queued | undefined = undefined
  #last: Queued | undefined = undefined
  /** The bytes of the first message that are sent. */
  #offset = 0

  /** A part of a message is sent, and the rest is not. */
  get isWithinMessage(): boolean {
    return this.#offset > 0
  }

  push(own: Uint8Array, shared: Uint8Array): void {
    const message: Queued = { own, shared, next: undefined }
    if (this.#last === undefined) this.#first = message
    else this.#last.next = message
    this.#last = message
    this.length += PREFIX_BYTES + own.length + shared.length
  }

  /** `moveTo` copies the next `count` bytes into `target`, and forgets them. */
  moveTo(target: Uint8Array, at: number, count: number, tally: Tally): void {
    this.length -= count
    for (const end = at + count; at < end;) {
      const { own, shared, next } = this.#first!
      const size = PREFIX_BYTES + own.length + shared.length
      const taken = Math.min(size - this.#offset, end - at)
      if (taken === size) putWhole(target, at, own, shared)
      else putPart(target.subarray(at, at + taken), this.#offset, own, shared)
      at += taken
      this.#offset += taken
      if (this.#offset < size) return
      this.#offset = 0
      tally.release(own, shared)
      this.#first = next
      if (next === undefined) this.#last = undefined
    }
  }

  clear(tally: Tally): void {
    for (let message = this.#first; message !== undefined; message = message.next)
      tally.release(message.own, message.shared)
    this.#first = this.#last = undefined
    this.length = this.#offset = 0
  }
}

function putWhole(target: Uint8Array, at: number, own: Uint8Array, shared: Uint8Array): void {
  target[at] = 0
  writeUint32(target, at + 1, own.length + shared.length)
  target.set(own, at + PREFIX_BYTES)
  if (shared.length > 0) target.set(shared, at + PREFIX_BYTES + own.length)
}

/** `putPart` fills `target` with the bytes of a message from `offset` on. */
function putPart(target: Uint8Array, offset: number, own: Uint8Array, shared: Uint8Array): void {
  writeUint32(splitPrefix, 1, own.length + shared.length)
  let at = 0
  for (const part of [splitPrefix, own, shared]) {
    const piece = part.subarray(offset, offset + target.length - at)
    target.set(piece, at)
    at += piece.length
    offset = Math.max(0, offset - part.length)
  }
}
