import { AT, checksumAt, sizeAt } from './files/record.ts'
import { NONE, type Segment, type Slot } from './files/segment.ts'
import type { Key, KeyValue, LeaseId } from './types.ts'

export const NO_VALUE: Uint8Array = Buffer.alloc(0)

const PAGE_BITS = 10
const PAGE_SLOTS = 1 << PAGE_BITS
const IN_PAGE = PAGE_SLOTS - 1
/** A slot has 56 bytes: four fields of 64 bits, then six of 32. */
const LONGS = 7
const LONG = { mod: 0, create: 1, version: 2, lease: 3 }
const WORDS = 2 * LONGS
const WORD = { lease: 6, previous: 8, next: 9, position: 10, offset: 11, size: 12, checksum: 13 }

/** A `Page` has three views of the same memory. */
class Page {
  readonly numbers = new Float64Array(PAGE_SLOTS * LONGS)
  readonly ids = new BigInt64Array(this.numbers.buffer)
  readonly words = new Int32Array(this.numbers.buffer)
  readonly keys: Key[] = new Array(PAGE_SLOTS).fill('')
  readonly segments: (Segment | undefined)[] = new Array(PAGE_SLOTS).fill(undefined)
}

/**
 * `Records` holds all but the value of each living record, and links the records of one key. It uses typed arrays,
 * because an object for each record would take twice the memory, and the garbage collector's time.
 */
export class Records {
  readonly #pages: Page[] = []
  #used = 0
  /** Freed slots are linked by `next`. */
  #free = NONE

  /** `add` lists the record whose head is at `at` as the next one of `segment`, and as the successor of `previous`. */
  add(key: Key, previous: Slot, segment: Segment, bytes: Buffer, at: number): Slot {
    const slot = this.#allocate()
    const { numbers, words, keys, segments } = this.#pages[slot >>> PAGE_BITS]!
    const place = slot & IN_PAGE
    numbers[place * LONGS + LONG.mod] = bytes.readDoubleLE(at + AT.mod)
    numbers[place * LONGS + LONG.create] = bytes.readDoubleLE(at + AT.create)
    numbers[place * LONGS + LONG.version] = bytes.readDoubleLE(at + AT.version)
    const base = place * WORDS
    words[base + WORD.lease] = bytes.readInt32LE(at + AT.lease)
    words[base + WORD.lease + 1] = bytes.readInt32LE(at + AT.lease + 4)
    words[base + WORD.previous] = previous
    words[base + WORD.next] = NONE
    words[base + WORD.size] = sizeAt(bytes, at)
    words[base + WORD.checksum] = checksumAt(bytes, at)
    words[base + WORD.offset] = segment.length
    words[base + WORD.position] = segment.list(slot, bytes, at)
    keys[place] = key
    segments[place] = segment
    if (previous !== NONE) this.#setWord(previous, WORD.next, slot)
    return slot
  }

  remove(slot: Slot): void {
    const previous = this.previous(slot)
    const next = this.next(slot)
    if (previous !== NONE) this.#setWord(previous, WORD.next, next)
    if (next !== NONE) this.#setWord(next, WORD.previous, previous)
    this.segment(slot)!.free(this.#word(slot, WORD.position), this.size(slot), this.checksum(slot))
    const { keys, segments } = this.#pages[slot >>> PAGE_BITS]!
    keys[slot & IN_PAGE] = ''
    segments[slot & IN_PAGE] = undefined
    this.#setWord(slot, WORD.next, this.#free)
    this.#free = slot
  }

  /** `move` points a record to its copy in another segment. */
  move(slot: Slot, segment: Segment, position: number, offset: number): void {
    this.#pages[slot >>> PAGE_BITS]!.segments[slot & IN_PAGE] = segment
    this.#setWord(slot, WORD.position, position)
    this.#setWord(slot, WORD.offset, offset)
  }

  key(slot: Slot): Key {
    return this.#pages[slot >>> PAGE_BITS]!.keys[slot & IN_PAGE]!
  }

  /** A slot that is not in use has no segment. */
  segment(slot: Slot): Segment | undefined {
    return this.#pages[slot >>> PAGE_BITS]!.segments[slot & IN_PAGE]
  }

  mod(slot: Slot): number {
    return this.#number(slot, LONG.mod)
  }

  create(slot: Slot): number {
    return this.#number(slot, LONG.create)
  }

  version(slot: Slot): number {
    return this.#number(slot, LONG.version)
  }

  /** `lease` makes a bigint only for a record that has a lease. */
  lease(slot: Slot): LeaseId {
    if ((this.#word(slot, WORD.lease) | this.#word(slot, WORD.lease + 1)) === 0) return 0n
    return this.#pages[slot >>> PAGE_BITS]!.ids[(slot & IN_PAGE) * LONGS + LONG.lease]!
  }

  previous(slot: Slot): Slot {
    return this.#word(slot, WORD.previous)
  }

  next(slot: Slot): Slot {
    return this.#word(slot, WORD.next)
  }

  size(slot: Slot): number {
    return this.#word(slot, WORD.size)
  }

  /** `bytesOf` sums the sizes of records, with or without their values. It reads none. */
  bytesOf(slots: readonly Slot[], hasValues: boolean): number {
    let bytes = 0
    for (const slot of slots) bytes += hasValues ? this.size(slot) : AT.key + this.key(slot).length
    return bytes
  }

  checksum(slot: Slot): number {
    return this.#word(slot, WORD.checksum)
  }

  /** `isPut` is false for a delete and for `NONE`. */
  isPut(slot: Slot): boolean {
    return slot !== NONE && this.version(slot) !== 0
  }

  /** @throws StoreFailure if the record is damaged or unreadable */
  value(slot: Slot): Uint8Array {
    const size = this.size(slot)
    const headBytes = AT.key + this.key(slot).length
    if (size === headBytes) return NO_VALUE
    return this.segment(slot)!.valueNow(this.#word(slot, WORD.offset), size, headBytes, this.checksum(slot))
  }

  keyValue(slot: Slot, hasValue = true): KeyValue {
    return {
      key: this.key(slot),
      createRevision: this.create(slot),
      modRevision: this.mod(slot),
      version: this.version(slot),
      value: hasValue ? this.value(slot) : NO_VALUE,
      lease: this.lease(slot),
    }
  }

  #allocate(): Slot {
    const slot = this.#free
    if (slot !== NONE) {
      this.#free = this.next(slot)
      return slot
    }
    if (this.#used === this.#pages.length * PAGE_SLOTS) this.#pages.push(new Page())
    return this.#used++
  }

  #number(slot: Slot, field: number): number {
    return this.#pages[slot >>> PAGE_BITS]!.numbers[(slot & IN_PAGE) * LONGS + field]!
  }

  #word(slot: Slot, field: number): number {
    return this.#pages[slot >>> PAGE_BITS]!.words[(slot & IN_PAGE) * WORDS + field]!
  }

  #setWord(slot: Slot, field: number, value: number): void {
    this.#pages[slot >>> PAGE_BITS]!.words[(slot & IN_PAGE) * WORDS + field] = value
  }
}
