import { UserError } from '#lib/errors.ts'
import { allocateEntry } from '../store/bytes.ts'
import type { Key } from './types.ts'

const COUNT_BYTES_MAX = 5
const FIRST_BYTES = 1024

/** `asBuffer` returns a `Buffer` on the same memory. */
export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

/** `FieldWriter` is a growing buffer for the fields of changes and manifests. */
export class FieldWriter {
  #bytes = Buffer.allocUnsafeSlow(FIRST_BYTES)
  #at = 0

  byte(value: number): void {
    this.#need(1)
    this.#bytes[this.#at++] = value
  }

  /** `count` writes a number below 2^32, seven bits in each byte, the lowest first. */
  count(value: number): void {
    this.#need(COUNT_BYTES_MAX)
    let rest = value
    for (; rest >= 0x80; rest >>>= 7) this.#bytes[this.#at++] = (rest & 0x7f) | 0x80
    this.#bytes[this.#at++] = rest
  }

  /** `number` writes a double, since clients may send any 64-bit number as a revision or limit. */
  number(value: number): void {
    this.#need(8)
    this.#at = this.#bytes.writeDoubleLE(value, this.#at)
  }

  id(value: bigint): void {
    this.#need(8)
    this.#at = this.#bytes.writeBigInt64LE(value, this.#at)
  }

  key(value: Key): void {
    this.count(value.length)
    this.#need(value.length)
    if (value !== '') this.#at += this.#bytes.write(value, this.#at, 'latin1')
  }

  block(value: Uint8Array): void {
    this.count(value.length)
    this.#need(value.length)
    this.#bytes.set(value, this.#at)
    this.#at += value.length
  }

  /** `take` returns a copy of the fields behind `headroom` bytes that the caller must fill, and empties the writer. */
  take(headroom: number): Buffer {
    const taken = allocateEntry(headroom + this.#at)
    this.#bytes.copy(taken, headroom, 0, this.#at)
    this.clear()
    return taken
  }

  clear(): void {
    this.#at = 0
  }

  #need(count: number): void {
    if (this.#at + count <= this.#bytes.length) return
    const grown = Buffer.allocUnsafeSlow(Math.max(this.#at + count, 2 * this.#bytes.length))
    this.#bytes.copy(grown, 0, 0, this.#at)
    this.#bytes = grown
  }
}

/** `FieldReader` reads those fields back. Malformed input throws a `UserError` that begins with `name`. */
export class FieldReader {
  readonly #bytes: Buffer
  readonly #name: string
  #at: number

  constructor(bytes: Uint8Array, at: number, name: string) {
    this.#bytes = asBuffer(bytes)
    this.#at = at
    this.#name = name
  }

  byte(): number {
    return this.#bytes[this.#skip(1)]!
  }

  count(): number {
    let value = 0
    for (let shift = 0; shift < 7 * COUNT_BYTES_MAX; shift += 7) {
      const byte = this.byte()
      value |= (byte & 0x7f) << shift
      if (byte < 0x80) return value >>> 0
    }
    return this.fail('has an unterminated number')
  }

  number(): number {
    return this.#bytes.readDoubleLE(this.#skip(8))
  }

  id(): bigint {
    return this.#bytes.readBigInt64LE(this.#skip(8))
  }

  key(): Key {
    const start = this.#skip(this.count())
    return this.#bytes.toString('latin1', start, this.#at)
  }

  /** `block` shares its memory with the input. */
  block(): Uint8Array {
    const start = this.#skip(this.count())
    return this.#bytes.subarray(start, this.#at)
  }

  /** `choice` reads one byte as a place in `choices`. */
  choice<T>(choices: readonly T[]): T {
    const at = this.byte()
    return choices[at] ?? this.fail(`has the code ${at}, which this version does not know`)
  }

  list<T>(read: (reader: FieldReader) => T): T[] {
    const items: T[] = []
    for (let left = this.count(); left > 0; left--) items.push(read(this))
    return items
  }

  end(): void {
    if (this.#at < this.#bytes.length) this.fail(`has ${this.#bytes.length - this.#at} bytes too many`)
  }

  fail(reason: string): never {
    throw new UserError(`${this.#name} ${reason}`)
  }

  #skip(count: number): number {
    const start = this.#at
    if (count > this.#bytes.length - start) this.fail('is cut off')
    this.#at = start + count
    return start
  }
}
