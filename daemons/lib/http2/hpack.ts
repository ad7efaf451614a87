// Header compression (RFC 7541).

import { Field } from './fields.ts'
import { ConnectionError, ERROR } from './frame.ts'
import { decodeHuffman } from './huffman.ts'
import { FieldTable, STATIC_FIELDS } from './table.ts'

const INDEXED = 0x80
const ADDED = 0x40
/** A change of the table's size. The byte alone sets it to 0. */
export const RESIZE = 0x20
const HUFFMAN = 0x80
/** Four bytes of seven bits hold any length or index that a header block can use. */
const SHIFT_MAX = 21
/** Encoded values of these sizes are remembered. Shorter ones are cheap, and most are timeouts, which never repeat. */
const RECENT_BYTES = { min: 10, max: 1024 }
const RECENT_COUNT = 8
const EMPTY = Buffer.alloc(0)

/** `Recent` is a literal field, with the bytes of its value from their length on. */
interface Recent {
  readonly encoded: Uint8Array
  readonly field: Field
}

/** `HpackDecoder` decodes the header blocks of one connection, which must all pass through it in order. */
export class HpackDecoder {
  readonly #table = new FieldTable()
  /** Some clients keep paths and tokens out of the table, and spell them out in every request. */
  readonly #recent: Recent[] = []
  #nextRecent = 0
  #bytes: Buffer = EMPTY
  #at = 0
  #end = 0

  /** `decode` adds the fields of a whole block to `list`. @throws ConnectionError */
  decode(bytes: Buffer, start: number, end: number, list: { add(field: Field): void }): void {
    this.#bytes = bytes
    this.#at = start
    this.#end = end
    while (this.#at < end && (bytes[this.#at]! & 0xe0) === RESIZE) this.#table.resize(this.#integer(0x1f))
    while (this.#at < end) {
      const first = bytes[this.#at]!
      if (first >= INDEXED) list.add(this.#table.at(this.#integer(0x7f)))
      else if (first >= ADDED) list.add(this.#added())
      else if (first < RESIZE) list.add(this.#unindexed())
      else throw new ConnectionError(ERROR.compression, 'header table is resized after a field')
    }
    this.#bytes = EMPTY
  }

  #added(): Field {
    const field = this.#literal(this.#integer(0x3f))
    this.#table.add(field)
    return field
  }

  #unindexed(): Field {
    const index = this.#integer(0x0f)
    if (index === 0) return this.#literal(index)
    const start = this.#at
    const { name } = this.#table.at(index)
    for (const { encoded, field } of this.#recent) {
      if (!this.#continuesWith(encoded) || field.name !== name) continue
      this.#at += encoded.length
      return field
    }
    const field = this.#literal(index)
    const length = this.#at - start
    if (length >= RECENT_BYTES.min && length <= RECENT_BYTES.max) {
      this.#recent[this.#nextRecent] = {
        encoded: new Uint8Array(this.#bytes.subarray(start, this.#at)),
        field,
      }
      this.#nextRecent = (this.#nextRecent + 1) % RECENT_COUNT
    }
    return field
  }

  #continuesWith(encoded: Uint8Array): boolean {
    const bytes = this.#bytes
    const at = this.#at
    if (at + encoded.length > this.#end) return false
    for (let i = 0; i < encoded.length; i++) if (bytes[at + i] !== encoded[i]) return false
    return true
  }

  #literal(nameIndex: number): Field {
    if (nameIndex === 0) return new Field(this.#string(), this.#string())
    const { name, nameRole } = this.#table.at(nameIndex)
    return new Field(name, this.#string(), nameRole)
  }

  #string(): string {
    const first = this.#at
    const length = this.#integer(0x7f)
    const start = this.#at
    const end = start + length
    if (end > this.#end) throw cutShort()
    this.#at = end
    const bytes = this.#bytes
    return bytes[first]! >= HUFFMAN ? decodeHuffman(bytes, start, end) : bytes.toString('latin1', start, end)
  }

  /** `#integer` reads a number that begins in the bits of `mask` (RFC 7541 §5.1). */
  #integer(mask: number): number {
    let value = this.#byte() & mask
    if (value < mask) return value
    for (let shift = 0; shift <= SHIFT_MAX; shift += 7) {
      const byte = this.#byte()
      value += (byte & 0x7f) << shift
      if (byte < 0x80) return value
    }
    throw new ConnectionError(ERROR.compression, 'number in a header block is too large')
  }

  #byte(): number {
    if (this.#at >= this.#end) throw cutShort()
    return this.#bytes[this.#at++]!
  }
}

function cutShort(): ConnectionError {
  return new ConnectionError(ERROR.compression, 'header block ends within a field')
}

/**
 * `encodeFields` builds a header block from strings of one character for each byte. It uses neither the dynamic table nor
 * Huffman codes, so the block is valid on any connection and can be a constant.
 */
export function encodeFields(fields: readonly (readonly [name: string, value: string])[]): Buffer {
  let block = ''
  for (const [name, value] of fields) {
    const index = STATIC_INDEX.get(name) ?? 0
    if (STATIC_FIELDS[index - 1]?.value === value) block += String.fromCharCode(INDEXED | index)
    else block += encodeInteger(index, 0x0f) + (index === 0 ? encodeString(name) : '') + encodeString(value)
  }
  return Buffer.from(block, 'latin1')
}

/** The first index of each name. */
const STATIC_INDEX = new Map(STATIC_FIELDS.map(({ name }, at) => [name, at + 1] as const).reverse())

function encodeString(text: string): string {
  return encodeInteger(text.length, 0x7f) + text
}

function encodeInteger(value: number, mask: number): string {
  if (value < mask) return String.fromCharCode(value)
  let bytes = String.fromCharCode(mask)
  let rest = value - mask
  for (; rest >= 0x80; rest >>>= 7) bytes += String.fromCharCode(0x80 | (rest & 0x7f))
  return bytes + String.fromCharCode(rest)
}
