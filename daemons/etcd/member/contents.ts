import type { Frozen } from '../mvcc/hosted.ts'
import { ByteReader, ByteWriter } from '../store/bytes.ts'
import { SnapshotReader } from '../store/restore.ts'
import { SnapshotWriter } from '../store/snapshot.ts'
import type { Store, StoreState } from '../store/store.ts'
import { Sessions } from './sessions.ts'
import { decodePart, encodePart, type V3Part } from './v3/part.ts'

/*
 * A snapshot starts with a header chunk (version, sessions). Each further chunk holds a one-byte part tag and bytes of
 * that part. Part 1 is the v2 store. Part 2 follows it once v3 is used. The member records are in the v2 store, and the
 * voters are in the snapshot's meta. Between members, an empty part 3 says that the rest is the v3 store's export.
 *
 *   length 32 bit │ version │ sessions        tag │ length 32 bit │ bytes       tag │ …
 */

const VERSION = 1
const PART_STORE = 1
const PART_V3 = 2
const PART_SEGMENTS = 3
const V3_PIECE_BYTES = 1024 * 1024
const LENGTH_BYTES = 4
const PART_BYTES = 1 + LENGTH_BYTES
const PIECE_BYTES_MAX = 64 * 1024 * 1024
const WHAT = 'the snapshot'
const HEADER_BYTES_FIRST = 4096

/** `SEGMENTS_FOLLOW` stands between a snapshot and its segments when both are sent to another member. */
export const SEGMENTS_FOLLOW = Uint8Array.of(PART_SEGMENTS, 0, 0, 0, 0)

export interface Contents {
  sessions: Sessions
  store: StoreState
  v3?: V3Part | undefined
  /** The v3 store that came with a snapshot from another member. */
  imported?: Frozen | undefined
}

/** `chunksOfV3` returns part 2 as the last chunks of a snapshot. */
export function chunksOfV3(part: V3Part): Buffer[] {
  const bytes = encodePart(part)
  const chunks: Buffer[] = []
  for (let at = 0; at < bytes.length; at += V3_PIECE_BYTES) {
    const chunk = Buffer.concat([Buffer.alloc(PART_BYTES), bytes.subarray(at, at + V3_PIECE_BYTES)])
    chunk[0] = PART_V3
    chunk.writeUInt32LE(chunk.length - PART_BYTES, 1)
    chunks.push(chunk)
  }
  return chunks
}

/**
 * `ContentsWriter` writes a point-in-time copy of the state in chunks, while the state keeps changing. Call `abandon`
 * if it is not read to the end.
 */
export class ContentsWriter implements Iterator<Uint8Array> {
  /** Written so far. */
  bytes = 0
  readonly #store: SnapshotWriter
  readonly #v3: Buffer[]
  #header: Buffer | undefined
  #isStoreWritten = false

  constructor(sessions: Sessions, store: Store, v3?: V3Part) {
    this.#v3 = v3 === undefined ? [] : chunksOfV3(v3)
    const writer = new ByteWriter(HEADER_BYTES_FIRST)
    writer.byte(VERSION)
    sessions.write(writer)
    const body = writer.take()
    const header = Buffer.allocUnsafe(LENGTH_BYTES + body.length)
    header.writeUInt32LE(body.length, 0)
    body.copy(header, LENGTH_BYTES)
    this.#header = header
    this.#store = new SnapshotWriter(store.state, PART_BYTES)
  }

  next(): IteratorResult<Uint8Array, undefined> {
    const header = this.#header
    if (header !== undefined) {
      this.#header = undefined
      this.bytes += header.length
      return { done: false, value: header }
    }
    const piece = this.#isStoreWritten ? undefined : this.#store.next()
    if (piece === undefined) return this.#nextOfV3()
    piece[0] = PART_STORE
    piece.writeUInt32LE(piece.length - PART_BYTES, 1)
    this.bytes += piece.length
    return { done: false, value: piece }
  }

  abandon(): void {
    this.#store.abandon()
  }

  #nextOfV3(): IteratorResult<Uint8Array, undefined> {
    this.#isStoreWritten = true
    const chunk = this.#v3.shift()
    if (chunk === undefined) return { done: true, value: undefined }
    this.bytes += chunk.length
    return { done: false, value: chunk }
  }
}

/** Reads what the writer wrote, in pieces of any length. Nothing of the running state is touched. */
export class ContentsReader {
  #rest: Buffer = Buffer.alloc(0)
  #sessions: Sessions | undefined
  readonly #store = new SnapshotReader()
  readonly #v3: Buffer[] = []
  readonly #onSegments: ((piece: Uint8Array) => void) | undefined
  /** The bytes read before part 2. */
  v2Bytes = 0
  /** The snapshot has ended, and all further bytes go to `onSegments`. */
  isAtSegments = false

  /** @param onSegments takes the export of the v3 store, which only a snapshot from another member has */
  constructor(onSegments?: (piece: Uint8Array) => void) {
    this.#onSegments = onSegments
  }

  /** @throws UserError for bytes that are not a snapshot of a version that is known here */
  push(piece: Uint8Array): void {
    if (this.isAtSegments) {
      this.#onSegments!(piece)
      return
    }
    const bytes = Buffer.from(piece.buffer, piece.byteOffset, piece.byteLength)
    this.#rest = this.#rest.length === 0 ? Buffer.from(bytes) : Buffer.concat([this.#rest, bytes])
    if (this.#sessions === undefined && !this.#readHeader()) return
    let at = 0
    while (this.#rest.length - at >= PART_BYTES) {
      const tag = this.#rest[at]!
      const length = this.#rest.readUInt32LE(at + 1)
      const reader: ByteReader = new ByteReader(this.#rest, WHAT)
      if (tag === PART_SEGMENTS && this.#onSegments !== undefined) {
        this.isAtSegments = true
        this.#onSegments(this.#rest.subarray(at + PART_BYTES))
        at = this.#rest.length
        break
      }
      if (tag !== PART_STORE && tag !== PART_V3)
        reader.fail(`has part ${tag}, which this version does not know`)
      if (tag === PART_STORE && this.#v3.length > 0) reader.fail('has its parts out of order')
      if (length > PIECE_BYTES_MAX) reader.fail(`has a piece of ${length} bytes`)
      const end = at + PART_BYTES + length
      if (this.#rest.length < end) break
      const body = this.#rest.subarray(at + PART_BYTES, end)
      if (tag === PART_V3) {
        this.#v3.push(body)
      } else {
        this.#store.push(body)
        this.v2Bytes += end - at
      }
      at = end
    }
    this.#rest = this.#rest.subarray(at)
  }

  /** @throws UserError when something is missing */
  finish(): Contents {
    const reader: ByteReader = new ByteReader(this.#rest, WHAT)
    if (this.#sessions === undefined || this.#rest.length > 0) reader.fail('is cut off')
    const v3 = this.#v3.length === 0 ? undefined : decodePart(Buffer.concat(this.#v3))
    return { sessions: this.#sessions, store: this.#store.finish(), v3 }
  }

  #readHeader(): boolean {
    if (this.#rest.length < LENGTH_BYTES) return false
    const end = LENGTH_BYTES + this.#rest.readUInt32LE(0)
    if (this.#rest.length < end) return false
    const reader: ByteReader = new ByteReader(this.#rest.subarray(LENGTH_BYTES, end), WHAT)
    const version = reader.byte()
    if (version !== VERSION) reader.fail(`has format ${version}, which this version does not know`)
    const sessions = new Sessions()
    sessions.read(reader)
    reader.end()
    this.#sessions = sessions
    this.#rest = this.#rest.subarray(end)
    this.v2Bytes = end
    return true
  }
}
