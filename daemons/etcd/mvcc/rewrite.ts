import type { Folder } from './files/folder.ts'
import type { Task } from './files/lane.ts'
import { checksumAt, sizeAt } from './files/record.ts'
import { NONE, SEGMENT_HEADER, type Segment } from './files/segment.ts'
import type { State } from './state.ts'

/** `Rewrite` copies the living records of neighbouring segments into a new one, while the store goes on. */
export class Rewrite {
  readonly sources: readonly Segment[]
  readonly copy: Segment
  readonly #folder: Folder
  /** The size and checksum of each copied record, in case a compaction frees it before the commit. */
  readonly #sizes: number[] = []
  readonly #checksums: number[] = []

  constructor(folder: Folder, sources: readonly Segment[]) {
    this.#folder = folder
    this.sources = sources
    this.copy = folder.segment()
    this.copy.isSealed = true
  }

  *write(): Task {
    const folder = this.#folder
    for (const source of this.sources) {
      let position = 0
      for (let offset = SEGMENT_HEADER.length; offset < source.length;) {
        const bytes = yield* source.read(offset, source.length, folder.limits.sliceBytes)
        const living = Buffer.allocUnsafe(bytes.length)
        let end = 0
        for (let at = 0; at < bytes.length; at += sizeAt(bytes, at)) {
          const slot = source.slots[position++]!
          if (slot === NONE) continue
          this.copy.list(slot, bytes, at)
          this.#sizes.push(sizeAt(bytes, at))
          this.#checksums.push(checksumAt(bytes, at))
          end += bytes.copy(living, end, at, at + sizeAt(bytes, at))
        }
        if (end > 0) yield* folder.append(this.copy, [living.subarray(0, end)])
        offset += bytes.length
      }
    }
  }

  /** `commit` puts the copy in the place of its sources, and returns the segments that the state does not hold. */
  commit(state: State): readonly Segment[] {
    const { copy, sources } = this
    const sourceSet = new Set<Segment | undefined>(sources)
    let offset = SEGMENT_HEADER.length
    copy.slots.forEach((slot, position) => {
      const size = this.#sizes[position]!
      // A slot that was freed meanwhile is unused, or belongs to a record of a later segment.
      if (sourceSet.has(state.records.segment(slot))) state.records.move(slot, copy, position, offset)
      else copy.free(position, size, this.#checksums[position]!)
      offset += size
    })
    state.replace(sources, copy.liveCount > 0 ? [copy] : [])
    return copy.liveCount > 0 ? sources : [...sources, copy]
  }
}
