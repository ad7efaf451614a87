import type { File } from '../../env.ts'
import { asBuffer } from '../fields.ts'
import { damaged, StoreFailure } from './failure.ts'
import { call, type Task } from './lane.ts'
import { AT, checksumAt, computeChecksum, headBytesAt, sizeAt } from './record.ts'

/** A `Slot` is the place of a living record in `Records`. It stays the same when the record moves to another segment. */
export type Slot = number
export const NONE: Slot = -1

/** A segment begins with eight letters and its format's version. */
export const SEGMENT_HEADER = Buffer.from('orlopseg\x01\0\0\0', 'latin1')
/** This bounds the loops over one segment, which do not go in slices. */
export const SEGMENT_RECORDS_MAX = 128 * 1024

/** A `Chunk` holds whole records in memory, from `offset` of the segment on. Its bytes are never overwritten. */
interface Chunk {
  offset: number
  bytes: Buffer
}

/** A `Segment` is a file of records in the order of their revisions, with its unwritten tail. */
export class Segment {
  readonly name: string
  readonly path: string
  /** It is undefined until the first write. */
  file: File | undefined
  /** The ends of what is listed, of what the file has, and of what is durable. */
  length = SEGMENT_HEADER.length
  written = SEGMENT_HEADER.length
  synced = 0
  isSealed = false
  /** The store's state no longer has this segment. */
  isRetired = false
  /** The file is removed when its last holder lets go: the state, a `Frozen`, or a task. */
  holds = 1
  hint: 'none' | 'stored' | 'skipped' = 'none'

  /** One item for each record. A freed record has the slot `NONE`. */
  readonly slots: Slot[] = []
  readonly revisions: number[] = []
  /** The sum of the checksums, and the size without values, of all records. */
  checksum = 0
  headBytes = 0
  /** These count the living records only. */
  liveHash = 0
  liveBytes = 0
  liveCount = 0

  #freed = new Uint8Array(0)
  readonly #chunks: Chunk[] = []

  constructor(name: string, path: string) {
    this.name = name
    this.path = path
  }

  /** `freed` has a bit for each freed record, the lowest bit first. It may end before the records do. */
  get freed(): Uint8Array {
    return this.#freed
  }

  get freedBytes(): number {
    return this.length - SEGMENT_HEADER.length - this.liveBytes
  }

  /** `list` accounts for the next record, whose head is at `at`, and returns its position. */
  list(slot: Slot, bytes: Buffer, at: number): number {
    const size = sizeAt(bytes, at)
    const checksum = checksumAt(bytes, at)
    this.length += size
    this.checksum = (this.checksum + checksum) | 0
    this.headBytes += headBytesAt(bytes, at)
    this.liveHash = (this.liveHash + checksum) | 0
    this.liveBytes += size
    this.liveCount += 1
    this.revisions.push(bytes.readDoubleLE(at + AT.mod))
    return this.slots.push(slot) - 1
  }

  free(position: number, size: number, checksum: number): void {
    this.slots[position] = NONE
    this.liveHash = (this.liveHash - checksum) | 0
    this.liveBytes -= size
    this.liveCount -= 1
    if (position >>> 3 >= this.#freed.length) {
      const grown = new Uint8Array(Math.max((this.slots.length + 7) >>> 3, 2 * this.#freed.length))
      grown.set(this.#freed)
      this.#freed = grown
    }
    this.#freed[position >>> 3]! |= 1 << (position & 7)
  }

  /** `chunkFor` returns the chunk that has room for `size` more bytes at the segment's end. */
  chunkFor(size: number, chunkBytes: number): Chunk {
    const last = this.#chunks[this.#chunks.length - 1]
    if (last !== undefined && this.length + size <= last.offset + last.bytes.length) return last
    const chunk = { offset: this.length, bytes: Buffer.allocUnsafeSlow(Math.max(size, chunkBytes)) }
    this.#chunks.push(chunk)
    return chunk
  }

  /** `buffered` returns the records in memory from `offset` on, up to the first chunk that reaches `bytesMax`. */
  buffered(offset: number, bytesMax: number): Buffer[] {
    const chunks = this.#chunks
    const pieces: Buffer[] = []
    for (
      let at = this.#chunkAt(offset), from = offset;
      from < this.length && from - offset < bytesMax;
      at++
    ) {
      const end = chunks[at + 1]?.offset ?? this.length
      pieces.push(chunks[at]!.bytes.subarray(from - chunks[at]!.offset, end - chunks[at]!.offset))
      from = end
    }
    return pieces
  }

  /** `trim` drops the chunks that are written, except for the last `keptBytes`. */
  trim(keptBytes: number): void {
    const chunks = this.#chunks
    const before = Math.min(this.written, this.length - keptBytes)
    while (chunks.length > 0 && (chunks[1]?.offset ?? this.length) <= before) chunks.shift()
  }

  /**
   * `valueNow` returns the value of a record, which the caller must not change.
   *
   * @throws StoreFailure if the file cannot be read, or does not have the record with that checksum
   */
  valueNow(offset: number, size: number, headBytes: number, checksum: number): Uint8Array {
    const chunk = this.#chunks[this.#chunkAt(offset)]
    if (chunk !== undefined && chunk.offset <= offset)
      return chunk.bytes.subarray(offset - chunk.offset + headBytes, offset - chunk.offset + size)
    const bytes = Buffer.allocUnsafe(size)
    const count = this.file!.readNow!(offset, bytes)
    if (typeof count !== 'number')
      throw new StoreFailure({ code: count.code, message: `cannot read ${this.path}: ${count.message}` })
    if (count < size || computeChecksum(bytes, 0, size) >>> 0 !== checksum >>> 0)
      throw this.#badRecord(offset)
    return bytes.subarray(headBytes)
  }

  /** `read` returns checked, whole records from `offset` on: at least one, about `bytesMax`, and none beyond `end`. */
  *read(offset: number, end: number, bytesMax: number): Task<Buffer> {
    if (offset >= this.written) return this.buffered(offset, 1)[0]!.subarray(0, end - offset)
    const left = Math.min(end, this.written) - offset
    let bytes = yield* this.#readExactly(offset, Math.min(left, Math.max(bytesMax, AT.key)))
    if (bytes.length < AT.key || sizeAt(bytes, 0) > left) throw this.#badRecord(offset)
    if (sizeAt(bytes, 0) > bytes.length) bytes = yield* this.#readExactly(offset, sizeAt(bytes, 0))
    let at = 0
    while (at + AT.key <= bytes.length && at + sizeAt(bytes, at) <= bytes.length) {
      const size = sizeAt(bytes, at)
      if (size < headBytesAt(bytes, at) || computeChecksum(bytes, at, size) !== checksumAt(bytes, at))
        throw this.#badRecord(offset + at)
      at += size
    }
    return bytes.subarray(0, at)
  }

  *#readExactly(offset: number, length: number): Task<Buffer> {
    const bytes = yield* call<Uint8Array>(done => this.file!.read(offset, length, done))
    if (bytes.length < length) throw damaged(this.path, `it ends before byte ${offset + length}`)
    return asBuffer(bytes)
  }

  /** `#chunkAt` returns the place of the last chunk that begins at or before `offset`, or 0. */
  #chunkAt(offset: number): number {
    let low = 0
    let high = this.#chunks.length - 1
    while (low < high) {
      const middle = (low + high + 1) >>> 1
      if (this.#chunks[middle]!.offset <= offset) low = middle
      else high = middle - 1
    }
    return low
  }

  #badRecord(offset: number): StoreFailure {
    return damaged(this.path, `the record at byte ${offset} fails its checksum`)
  }
}
