import assert from 'node:assert'
import type { Answer, DiskError } from '../env.ts'
import { LENGTH_BYTES } from './export.ts'
import { damaged, StoreFailure } from './files/failure.ts'
import type { Job, Task } from './files/lane.ts'
import type { Segment } from './files/segment.ts'
import { FrozenState } from './frozen.ts'
import type { Frozen, StoreImport } from './hosted.ts'
import { load } from './load.ts'
import { decodeManifest, type Manifest } from './manifest.ts'
import type { Parts } from './parts.ts'
import type { State } from './state.ts'

/** A manifest is held in memory. This is enough for ten million leases. */
const MANIFEST_BYTES_MAX = 256 * 1024 * 1024
const NAME = 'the copy of the v3 store'
const OVER: DiskError = { code: 'ECANCELED', message: `${NAME} was finished or given up` }

/** `Import` writes an export to new segments as it arrives, and loads them as a start would. */
export class Import implements StoreImport {
  readonly #parts: Parts
  /** The pieces of the manifest's length, and then those of the manifest. */
  #pieces: Uint8Array[] = []
  #missingBytes = LENGTH_BYTES
  #hasLength = false
  #manifest: Manifest | undefined
  readonly #segments: Segment[] = []
  #job: Job | undefined
  /** The reason why it takes no more calls. */
  #ended: DiskError | undefined

  constructor(parts: Parts) {
    this.#parts = parts
  }

  write(piece: Uint8Array, done: Answer): void {
    this.#run(this.#write(piece), done)
  }

  finish(done: Answer<Frozen>): void {
    this.#run(this.#finish(), (error, state) => {
      if (error !== undefined) {
        done(error, undefined as never)
        return
      }
      const frozen = new FrozenState(this.#parts, state)
      frozen.imported = state
      this.#end(OVER)
      done(undefined, frozen)
    })
  }

  abort(): void {
    if (this.#job === undefined) this.#end(OVER)
    else this.#job.isCancelled = true
  }

  #run<T>(task: Task<T>, done: Answer<T>): void {
    assert(this.#job === undefined, 'an import takes one call at a time')
    const job = this.#parts.folder.lane.run(task, (error, value) => {
      this.#job = undefined
      if (error !== undefined || job.isCancelled) this.#end(error ?? OVER)
      if (!job.isCancelled) done(error, value)
    })
    this.#job = job
  }

  #end(reason: DiskError): void {
    this.#ended ??= reason
    this.#parts.folder.drop(this.#segments.splice(0))
  }

  *#write(piece: Uint8Array): Task {
    if (this.#ended !== undefined) throw new StoreFailure(this.#ended)
    const { folder } = this.#parts
    const segments = this.#segments
    let rest = piece
    while (rest.length > 0 && this.#manifest === undefined) rest = this.#collect(rest)
    while (rest.length > 0) {
      const listed = this.#manifest!.segments
      if (this.#isBetweenSegments()) {
        if (segments.length === listed.length) throw damaged(NAME, 'bytes follow its end')
        segments.push(folder.segment())
      }
      const segment = segments.at(-1)!
      const part = rest.subarray(0, listed[segments.length - 1]!.length - segment.written)
      yield* folder.append(segment, [part])
      // Syncing as it goes keeps the last step short, and the log's own syncs quick.
      if (this.#isBetweenSegments()) yield* folder.sync([segment])
      rest = rest.subarray(part.length)
    }
  }

  #isBetweenSegments(): boolean {
    const at = this.#segments.length - 1
    return at < 0 || this.#segments[at]!.written === this.#manifest!.segments[at]!.length
  }

  /** `#collect` takes bytes of the manifest or of its length, and returns the others. */
  #collect(piece: Uint8Array): Uint8Array {
    const part = piece.subarray(0, this.#missingBytes)
    this.#pieces.push(Buffer.from(part))
    this.#missingBytes -= part.length
    if (this.#missingBytes === 0) {
      const bytes = Buffer.concat(this.#pieces)
      this.#pieces = []
      if (this.#hasLength) this.#manifest = decodeManifest(bytes)
      else this.#missingBytes = bytes.readUInt32LE(0)
      this.#hasLength = true
      if (this.#missingBytes > MANIFEST_BYTES_MAX)
        throw damaged(NAME, 'its manifest has an impossible length')
    }
    return piece.subarray(part.length)
  }

  *#finish(): Task<State> {
    if (this.#ended !== undefined) throw new StoreFailure(this.#ended)
    const manifest = this.#manifest
    if (manifest?.segments.length !== this.#segments.length || !this.#isBetweenSegments())
      throw damaged(NAME, 'it is cut off')
    return yield* load(this.#parts, manifest, this.#segments, new Set())
  }
}
