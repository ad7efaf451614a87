import type { Key } from '../../mvcc/types.ts'
import { SIZED, VARINT } from './reader.ts'

/** Small messages share a slab of this size, which lives as long as one of them waits to be sent. */
const SLAB_BYTES = 16 * 1024
/** A tag and a varint never take more. */
const FIELD_BYTES_MAX = 11
/** Up to this length a loop copies a key faster than a call into Node. */
const SHORT_KEY = 48
const EMPTY = Buffer.alloc(0)

/**
 * `Writer` writes protobuf from back to front, so the last field comes first. The length of an inner message is then
 * known when its turn comes, and nothing is measured or moved. Field numbers are below 16, and defaults are left out.
 */
export class Writer {
  #slab = EMPTY
  /** The message so far lies between these two. */
  #at = 0
  #end = 0

  /** The bytes written since the last `take`. */
  get length(): number {
    return this.#end - this.#at
  }

  /** `take` returns the message, which never changes afterwards, and begins the next. */
  take(): Uint8Array {
    const message = new Uint8Array(this.#slab.buffer, this.#slab.byteOffset + this.#at, this.length)
    if (this.#slab.length > SLAB_BYTES) {
      this.#slab = EMPTY
      this.#at = 0
    }
    this.#end = this.#at
    return message
  }

  /** `reserve` makes room at once, which saves a large message from growing by steps. */
  reserve(bytes: number): void {
    if (bytes <= this.#at) return
    const { length } = this
    const slab = Buffer.allocUnsafeSlow(Math.max(SLAB_BYTES, 2 * length + bytes))
    this.#slab.copy(slab, slab.length - length, this.#at, this.#end)
    this.#slab = slab
    this.#end = slab.length
    this.#at = slab.length - length
  }

  /** `number` writes an int64 that is a safe integer. */
  number(field: number, value: number): void {
    if (value > 0) this.#tagged((field << 3) | VARINT, value)
    else if (value < 0) this.id(field, BigInt(value))
  }

  /** `id` writes any int64 or uint64. */
  id(field: number, value: bigint): void {
    if (value === 0n) return
    const bits = BigInt.asUintN(64, value)
    const upper = Number(bits >> 28n)
    const lower = Number(bits & 0xfffffffn)
    if (upper === 0) {
      this.number(field, lower)
      return
    }
    this.reserve(FIELD_BYTES_MAX)
    this.#varint(upper)
    for (let shift = 21; shift >= 0; shift -= 7) this.#slab[--this.#at] = (lower >>> shift) | 0x80
    this.#slab[--this.#at] = (field << 3) | VARINT
  }

  flag(field: number, isSet: boolean): void {
    if (isSet) this.#tagged((field << 3) | VARINT, 1)
  }

  key(field: number, key: Key): void {
    const { length } = key
    if (length === 0) return
    this.reserve(length + FIELD_BYTES_MAX)
    this.#at -= length
    const slab = this.#slab
    const start = this.#at
    if (length > SHORT_KEY) slab.write(key, start, 'latin1')
    else for (let at = 0; at < length; at++) slab[start + at] = key.charCodeAt(at)
    this.#tagged((field << 3) | SIZED, length)
  }

  bytes(field: number, bytes: Uint8Array): void {
    if (bytes.length === 0) return
    this.raw(bytes)
    this.#tagged((field << 3) | SIZED, bytes.length)
  }

  /** `raw` writes fields that are already encoded. */
  raw(bytes: Uint8Array): void {
    this.reserve(bytes.length + FIELD_BYTES_MAX)
    this.#at -= bytes.length
    this.#slab.set(bytes, this.#at)
  }

  /** `wrap` makes an inner message of all that was written since `length` was `mark`. */
  wrap(field: number, mark: number): void {
    this.#tagged((field << 3) | SIZED, this.length - mark)
  }

  #tagged(tag: number, value: number): void {
    this.reserve(FIELD_BYTES_MAX)
    this.#varint(value)
    this.#slab[--this.#at] = tag
  }

  #varint(value: number): void {
    const slab = this.#slab
    if (value < 0x80) {
      slab[--this.#at] = value
      return
    }
    let size = 2
    for (let bound = 0x4000; value >= bound; bound *= 0x80) size++
    this.#at -= size
    let at = this.#at
    let rest = value
    for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) slab[at++] = (rest & 0x7f) | 0x80
    slab[at] = rest
  }
}
