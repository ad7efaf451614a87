import { hash } from 'node:crypto'
import { UpdateError } from '../../release/failure.ts'
import { VERITY_BLOCK } from '../../slots/verity.ts'
import { type ByteRange, joinRanges, type Source } from '../source.ts'
import { ReadAhead } from './ahead.ts'
import type { Wanted } from './wanted.ts'

/** `ChunkStream` prefetches the missing chunks of an image for a reader that consumes them in order. */
export class ChunkStream {
  readonly #source: Source
  readonly #path: string
  readonly #parts: ReadAhead
  /** Total number of bytes to request. */
  readonly bytesAhead: number

  constructor(source: Source, path: string, missing: readonly Wanted[], rangeBytesMax: number) {
    this.#source = source
    this.#path = path
    const ranges = joinRanges(
      missing.map(({ offset, blocks }) => ({ offset, length: blocks * VERITY_BLOCK })),
      rangeBytesMax,
    )
    this.#parts = new ReadAhead(source, path, ranges)
    this.bytesAhead = ranges.reduce((sum, { length }) => sum + length, 0)
  }

  /** The bytes of the next missing chunk, verified. */
  async take(chunk: Wanted): Promise<Buffer> {
    let part = this.#parts.first
    for (; part !== undefined && !holds(part, chunk); part = this.#parts.first) this.#parts.drop()
    if (part === undefined) throw new Error(`nobody has asked for byte ${chunk.offset}`)
    const at = chunk.offset - part.offset
    const bytes = (await part.bytes).subarray(at, at + chunk.blocks * VERITY_BLOCK)
    if (isWhole(bytes, chunk)) return bytes
    const again = await this.#source.range(this.#path, {
      offset: chunk.offset,
      length: chunk.blocks * VERITY_BLOCK,
    })
    if (isWhole(again, chunk)) return again
    throw new UpdateError(
      'chunk',
      `${this.#source.name}/${this.#path}: the bytes from ${chunk.offset} on are not those of the release`,
      'the mirror has to be filled anew',
    )
  }
}

function holds({ offset, length }: ByteRange, chunk: Wanted): boolean {
  return chunk.offset >= offset && chunk.offset + chunk.blocks * VERITY_BLOCK <= offset + length
}

function isWhole(bytes: Buffer, chunk: Wanted): boolean {
  return hash('sha256', bytes, 'buffer').equals(chunk.sha256)
}
