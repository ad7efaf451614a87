import type { Answer, DiskError } from '../../env.ts'
import { isNoRoom } from './failure.ts'
import type { Folder } from './folder.ts'
import { Reserve, ROOM_RETRY_MS } from './reserve.ts'
import type { Segment } from './segment.ts'

/** One write takes at most so many chunks, so that other tasks get their turn. */
const WRITE_CHUNKS_MAX = 16

/**
 * `Tail` writes appended records to their segments, in order. The log has made them durable already, so it waits for a
 * whole chunk and does not sync. Records that find no room stay in memory.
 */
export class Tail {
  readonly reserve: Reserve
  readonly #folder: Folder
  /** The segments that are unsealed or have unwritten records. Each is held. */
  readonly #segments: Segment[] = []
  #appendedBytes = 0
  #writtenBytes = 0
  /**
   * At least so much of the unwritten is deletes. They do not put the store behind: the keys bound their number, and on
   * a full disk the compaction after them must still be applied.
   */
  #deleteBytes = 0
  /** There is one for each snapshot in progress. */
  #flushes: { bytes: number; done: Answer }[] = []
  #isWriting = false
  #isPaused = false
  #isStuck = false

  constructor(folder: Folder) {
    this.#folder = folder
    this.reserve = new Reserve(folder)
  }

  get isBehind(): boolean {
    const { limits, isReadOnly } = this.#folder
    return this.#appendedBytes - this.#writtenBytes - this.#deleteBytes >= limits.behindBytes && !isReadOnly
  }

  get isFull(): boolean {
    return this.#isStuck || this.reserve.isSpent
  }

  /** `begin` returns a new segment, which the caller holds too. */
  begin(): Segment {
    const segment = this.#folder.segment()
    this.#folder.hold([segment])
    this.#segments.push(segment)
    return segment
  }

  appended(bytes: number, isDelete: boolean): void {
    this.#appendedBytes += bytes
    if (isDelete) this.#deleteBytes += bytes
  }

  /** `flush` calls back when all that was appended so far is written, or has found no room. Something must be unwritten. */
  flush(done: Answer): void {
    this.#flushes.push({ bytes: this.#appendedBytes, done })
    this.work()
  }

  /** `keepReserve` runs in each turn. A small store has nothing to give back that is worth a reserve. */
  keepReserve(storeBytes: number): void {
    const isWanted = storeBytes > this.#folder.limits.reserveBytes || this.reserve.isSpent
    if (isWanted && !this.#isStuck) this.reserve.keep()
  }

  work(): void {
    if (this.#isWriting) return
    const segment = this.#first()
    while (this.#flushes.length > 0 && this.#flushes[0]!.bytes <= this.#writtenBytes)
      this.#flushes.shift()!.done(undefined)
    const { limits, isReadOnly } = this.#folder
    if (segment === undefined || segment.written === segment.length) {
      this.#isStuck = false
      return
    }
    const isDue = segment.isSealed || this.#isStuck || segment.length - segment.written >= limits.chunkBytes
    if (this.#flushes.length > 0 || (isDue && !this.#isPaused && !isReadOnly)) this.#write(segment)
  }

  /** `#first` lets go of the segments that are complete, or that nobody else needs any more. */
  #first(): Segment | undefined {
    for (;;) {
      const segment = this.#segments[0]
      if (segment === undefined || !segment.isSealed) return segment
      if (segment.written < segment.length && segment.holds > 1) return segment
      this.#segments.shift()
      this.#passed(segment.length - segment.written)
      segment.trim(0)
      this.#folder.drop([segment])
      this.#folder.events.changed()
    }
  }

  #write(segment: Segment): void {
    const folder = this.#folder
    const { written } = segment
    const pieces = segment.buffered(written, WRITE_CHUNKS_MAX * folder.limits.chunkBytes)
    this.#isWriting = true
    folder.lane.run(folder.append(segment, pieces), error => {
      const wasHeldUp = this.isBehind || this.#isStuck
      this.#isWriting = false
      if (error !== undefined) {
        this.#failed(error)
        return
      }
      this.#isStuck = false
      this.#passed(segment.written - written)
      segment.trim(folder.limits.cacheBytes)
      this.work()
      if (wasHeldUp) folder.events.changed()
    })
  }

  #passed(bytes: number): void {
    this.#writtenBytes += bytes
    this.#deleteBytes = Math.max(0, this.#deleteBytes - bytes)
  }

  #failed(error: DiskError): void {
    const folder = this.#folder
    if (isNoRoom(error) && this.reserve.spend()) {
      this.work()
      return
    }
    const flushes = this.#flushes
    this.#flushes = []
    if (isNoRoom(error)) {
      if (!this.#isStuck)
        folder.note(`no room in ${folder.path}: keeping changes in memory until there is some`)
      this.#isStuck = true
      this.#pause()
    } else {
      this.#isPaused = true
      folder.events.failed(error)
    }
    for (const { done } of flushes) done(error)
  }

  #pause(): void {
    if (this.#isPaused) return
    this.#isPaused = true
    this.#folder.later(ROOM_RETRY_MS, () => {
      this.#isPaused = false
      this.work()
    })
  }
}
