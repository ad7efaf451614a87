// The stream between stores: docs/protocols/etcd-v3-storage.md, "Exports".
import assert from 'node:assert'
import type { Answer } from '../env.ts'
import type { Folder } from './files/folder.ts'
import type { Task } from './files/lane.ts'
import { SEGMENT_HEADER, type Segment } from './files/segment.ts'
import type { StoreExport } from './hosted.ts'

/** An export begins with the length of its manifest. */
export const LENGTH_BYTES = 4

/** `Export` reads a frozen state. It checks each record, so that a backup never hides damage. */
export class Export implements StoreExport {
  readonly totalBytes: number
  readonly #folder: Folder
  readonly #segments: readonly Segment[]
  readonly #lengths: readonly number[]
  #manifest: Uint8Array | undefined
  #at = 0
  #offset = SEGMENT_HEADER.length
  #isReading = false
  #isClosed = false

  constructor(
    folder: Folder,
    manifest: Uint8Array,
    segments: readonly Segment[],
    lengths: readonly number[],
  ) {
    this.#folder = folder
    this.#manifest = manifest
    this.#segments = segments
    this.#lengths = lengths
    this.totalBytes = lengths.reduce(
      (bytes, length) => bytes + length - SEGMENT_HEADER.length,
      LENGTH_BYTES + manifest.length,
    )
    folder.hold(segments)
  }

  next(done: Answer<Uint8Array | undefined>): void {
    assert(!this.#isReading && !this.#isClosed, 'an export is read piece by piece, until it is closed')
    this.#isReading = true
    this.#folder.lane.run(this.#read(), (error, piece) => {
      this.#isReading = false
      if (error?.code === 'ECORRUPT') this.#folder.events.failed(error)
      if (this.#isClosed) this.#folder.drop(this.#segments)
      else done(error, piece)
    })
  }

  close(): void {
    if (!this.#isClosed && !this.#isReading) this.#folder.drop(this.#segments)
    this.#isClosed = true
  }

  *#read(): Task<Uint8Array | undefined> {
    const manifest = this.#manifest
    if (manifest !== undefined) {
      const first = Buffer.allocUnsafe(LENGTH_BYTES + manifest.length)
      first.set(manifest, first.writeUInt32LE(manifest.length))
      this.#manifest = undefined
      return first
    }
    const end = this.#lengths[this.#at]
    if (end === undefined) return undefined
    const piece = yield* this.#segments[this.#at]!.read(this.#offset, end, this.#folder.limits.sliceBytes)
    this.#offset += piece.length
    if (this.#offset === end) {
      this.#at += 1
      this.#offset = SEGMENT_HEADER.length
    }
    return piece
  }
}
