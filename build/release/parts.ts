// Finds what a patch of format 2 compares: the zstd frames that have changed, and the changed bytes between them.

import { hash } from 'node:crypto'
import type { ByteRange } from '../../update-engine/agent/source.ts'
import { type BasePart, LIMITS } from '../../update-engine/release/patch2.ts'
import { splitFrames } from './frames.ts'

/** A file is searched for frames this much at a time, plus the length of the longest one. */
const WINDOW_BYTES = 8 * 1024 * 1024
/** Bytes between frames are cut to this length, so that a patch can leave out those that it does not shrink. */
const RAW_BYTES_MAX = 64 * 1024

export interface Readable {
  size: number
  read(offset: number, length: number): Promise<Buffer>
}

/** `Frame` locates a zstd frame. Frames with the same bytes have the same key. */
export interface Frame extends BasePart {
  key: string
}

/** `listFrames` returns the zstd frames of a file that fit into a part, in their order. */
export async function listFrames({ size, read }: Readable): Promise<Frame[]> {
  const frames: Frame[] = []
  for (let start = 0; start < size;) {
    const window = await read(start, Math.min(size - start, WINDOW_BYTES + LIMITS.partBytes))
    let done = WINDOW_BYTES
    for (const { at, bytes, plain } of splitFrames(window)) {
      if (at >= WINDOW_BYTES) break
      if (plain === undefined || plain.length === 0 || bytes.length > LIMITS.partBytes) continue
      const key = hash('sha256', bytes, 'base64')
      frames.push({ offset: start + at, length: bytes.length, plainLength: plain.length, key })
      done = Math.max(done, at + bytes.length)
    }
    start += done
  }
  return frames
}

/**
 * `partsOf` covers rising ranges with parts. A frame that touches a range is taken whole, unless the other file has it
 * too: then it has only moved, and is cheaper to copy than to pack.
 */
export function partsOf(
  ranges: readonly ByteRange[],
  frames: readonly Frame[],
  others: readonly Frame[],
): BasePart[] {
  const known = new Set(others.map(({ key }) => key))
  const changed = frames.filter(({ key }) => !known.has(key))
  const parts: BasePart[] = []
  let [at, next] = [0, 0]
  for (const range of ranges) {
    const end = range.offset + range.length
    for (at = Math.max(at, range.offset); at < end;) {
      while (next < changed.length && changed[next]!.offset + changed[next]!.length <= at) next++
      const frame = changed[next]
      const rawEnd = Math.min(end, at + RAW_BYTES_MAX, frame?.offset ?? end)
      const { offset, length, plainLength } =
        rawEnd > at ? { offset: at, length: rawEnd - at, plainLength: 0 } : frame!
      parts.push({ offset, length, plainLength })
      at = offset + length
    }
  }
  return parts
}
