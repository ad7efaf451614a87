import type { Key } from '../../mvcc/types.ts'
import { UNREADABLE } from '../method.ts'

/** Wire types: the low three bits of a field's tag. */
export const VARINT = 0
const FIXED_64 = 1
export const SIZED = 2
const FIXED_32 = 5

const VARINT_BYTES_MAX = 10
const TAG_MAX = 2 ** 32 - 1

/** `Reader` reads protobuf's fields from the front. Every method throws `UNREADABLE` for bytes that do not fit. */
export class Reader {
  readonly #bytes: Buffer
  #at = 0
  #end: number
  /** The upper 32 bits of the last varint. */
  #high = 0

  constructor(bytes: Uint8Array) {
    this.#bytes = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
    this.#end = bytes.length
  }

  get offset(): number {
    return this.#at
  }

  /** `field` returns the next tag, or 0 at the end of the message. */
  field(): number {
    if (this.#at >= this.#end) return 0
    const tag = this.#varint()
    if (tag < 8 || tag > TAG_MAX || this.#high !== 0) throw UNREADABLE
    return tag
  }

  /** `number` reads an int64, as a number from -1 to the largest safe integer, like `clamp`. */
  number(tag: number): number {
    const low = this.#scalar(tag)
    const high = this.#high
    if (high === 0) return low
    return high >= 2 ** 31 ? -1 : Math.min(high * 2 ** 32 + low, Number.MAX_SAFE_INTEGER)
  }

  /** `id` reads an int64 exactly. */
  id(tag: number): bigint {
    const low = this.#scalar(tag)
    return (BigInt(this.#high | 0) << 32n) | BigInt(low)
  }

  /** `choice` reads an enum, which has 32 bits. */
  choice(tag: number): number {
    return this.#scalar(tag) | 0
  }

  flag(tag: number): boolean {
    return this.#scalar(tag) !== 0 || this.#high !== 0
  }

  key(tag: number): Key {
    const end = this.#sized(tag)
    const key = this.#bytes.toString('latin1', this.#at, end)
    this.#at = end
    return key
  }

  /** `bytes` returns a view, not a copy. */
  bytes(tag: number): Uint8Array {
    const end = this.#sized(tag)
    const view = new Uint8Array(this.#bytes.buffer, this.#bytes.byteOffset + this.#at, end - this.#at)
    this.#at = end
    return view
  }

  /** `enter` narrows the reader to an inner message. Its result goes to `leave` after that message's last field. */
  enter(tag: number): number {
    const outer = this.#end
    this.#end = this.#sized(tag)
    return outer
  }

  leave(outer: number): void {
    this.#end = outer
  }

  /** `skip` passes over a field. Groups are refused, since no message of proto3 has them. */
  skip(tag: number): void {
    const type = tag & 7
    if (type === VARINT) this.#varint()
    else if (type === SIZED) this.#at = this.#sized(tag)
    else if (type === FIXED_64) this.#at += 8
    else if (type === FIXED_32) this.#at += 4
    else throw UNREADABLE
    if (this.#at > this.#end) throw UNREADABLE
  }

  #scalar(tag: number): number {
    if ((tag & 7) !== VARINT) throw UNREADABLE
    return this.#varint()
  }

  /** `#sized` reads a length, and returns where its field ends. */
  #sized(tag: number): number {
    if ((tag & 7) !== SIZED) throw UNREADABLE
    const length = this.#varint()
    if (this.#high !== 0 || length > this.#end - this.#at) throw UNREADABLE
    return this.#at + length
  }

  /** `#varint` returns the lower 32 bits, and leaves the upper ones in `#high`. */
  #varint(): number {
    let low = 0
    let high = 0
    for (let count = 0; count < VARINT_BYTES_MAX && this.#at < this.#end; count++) {
      const byte = this.#bytes[this.#at++]!
      const bits = byte & 0x7f
      if (count <= 4) low |= bits << (7 * count)
      if (count === 4) high = bits >>> 4
      else if (count > 4) high |= bits << (7 * count - 32)
      if (byte < 0x80) {
        this.#high = high >>> 0
        return low >>> 0
      }
    }
    throw UNREADABLE
  }
}
