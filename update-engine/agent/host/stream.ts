import { VERITY_BLOCK } from '../../slots/verity.ts'
import { fetchChecked, groupParts } from '../checked.ts'
import { type ByteRange, joinRanges, type Source } from '../source.ts'
import { ReadAhead } from './ahead.ts'
import type { Wanted } from './wanted.ts'

/** `ChunkStream` prefetches the missing chunks of an image for a reader that consumes them in order. */
export class ChunkStream {
  readonly #parts: ReadAhead
  /** Total number of bytes to request. */
  readonly bytesAhead: number

  constructor(source: Source, path: string, missing: readonly Wanted[], rangeBytesMax: number) {
    const chunks = missing.map(({ offset, blocks, sha256 }) => ({
      offset,
      length: blocks * VERITY_BLOCK,
      sha256,
    }))
    const ranges = joinRanges(chunks, rangeBytesMax)
    const groups = groupParts(ranges, chunks)
    this.#parts = new ReadAhead(source, path, ranges, range =>
      fetchChecked(source, path, groups.get(range)!, {
        code: 'chunk',
        describe: offset => `the chunk at byte ${offset} does not match the release's hash`,
      }),
    )
    this.bytesAhead = ranges.reduce((sum, { length }) => sum + length, 0)
  }

  /** The bytes of the next missing chunk, verified. */
  async take(chunk: Wanted): Promise<Buffer> {
    let part = this.#parts.first
    for (; part !== undefined && !holds(part, chunk); part = this.#parts.first) this.#parts.drop()
    if (part === undefined) throw new Error(`byte ${chunk.offset} was not requested`)
    const at = chunk.offset - part.offset
    return (await part.bytes).subarray(at, at + chunk.blocks * VERITY_BLOCK)
  }
}

function holds({ offset, length }: ByteRange, chunk: Wanted): boolean {
  return chunk.offset >= offset && chunk.offset + chunk.blocks * VERITY_BLOCK <= offset + length
}
