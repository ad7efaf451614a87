import { hash } from 'node:crypto'
import type { Chunk } from '../../update-engine/release/chunks.ts'
import {
  encodePatch,
  LEVEL_MAX,
  lengthOf,
  type NewPart,
  type OldPart,
  PARTS_MAX,
  PATCH_BYTES_MAX,
  PATCH_FORMAT,
  PLAIN_BYTES_MAX,
  packFrame,
} from '../../update-engine/release/patch.ts'
import type { ReleasePatch } from '../../update-engine/release/release.ts'
import { VERITY_BLOCK } from '../../update-engine/slots/verity.ts'
import { type Stretch, splitFrames } from './frames.ts'
import { lackingPieces } from './pieces.ts'

/** A patch that is larger than this share of its chunks is not worth a machine's work. */
const SHARE_MAX = 0.75

export interface ChunkedImage {
  chunks: readonly Chunk[]
  read(offset: number, length: number): Promise<Buffer>
}

/** `diffImages` returns a patch file; undefined when the images differ too much, or when a patch would save little. */
export async function diffImages(before: ChunkedImage, after: ChunkedImage): Promise<Buffer | undefined> {
  const added = await readOwn(after, before)
  const removed = added && (await readOwn(before, after))
  if (added === undefined || removed === undefined) return undefined
  const old = removed.map(
    ({ at, bytes, plain }): OldPart => ({ offset: at, length: bytes.length, isFrame: plain !== undefined }),
  )
  const dictionary = Buffer.concat(removed.map(({ bytes, plain }) => plain ?? bytes))
  const { fresh, plain } = describeAdded(added)
  const patch = encodePatch({ old, fresh, body: packFrame(plain, LEVEL_MAX, { dictionary }) })
  return patch.length <= Math.min(PATCH_BYTES_MAX, lengthOf(fresh) * SHARE_MAX) ? patch : undefined
}

/** `describePatch` returns the entry of the release document for a patch from the root hash `from`. */
export function describePatch(from: string, patch: Buffer): ReleasePatch {
  const name = `root.${from.slice(0, 16)}.patch`
  return { format: PATCH_FORMAT, from, name, size: patch.length, sha256: hash('sha256', patch) }
}

/** `readOwn` reads the chunks of `image` that `other` lacks; undefined when they exceed the limits of a patch. */
async function readOwn(image: ChunkedImage, other: ChunkedImage): Promise<Stretch[] | undefined> {
  const known = new Set(other.chunks.map(({ sha256 }) => sha256.toString('hex')))
  const stretches: Stretch[] = []
  let room = PLAIN_BYTES_MAX
  for (const { start, blocks } of lackingPieces(image.chunks, known, Number.POSITIVE_INFINITY)) {
    const [offset, length] = [start * VERITY_BLOCK, blocks * VERITY_BLOCK]
    if (length > room) return undefined
    for (const stretch of splitFrames(await image.read(offset, length))) {
      room -= Math.max(stretch.bytes.length, stretch.plain?.length ?? 0)
      if (room < 0 || stretches.length === PARTS_MAX) return undefined
      stretches.push({ ...stretch, at: offset + stretch.at })
    }
  }
  return stretches
}

/** `describeAdded` finds the level that packs each frame to the same bytes. A frame without one travels packed. */
function describeAdded(added: readonly Stretch[]): { fresh: NewPart[]; plain: Buffer } {
  let levels = Array.from({ length: LEVEL_MAX }, (_, index) => index + 1)
  const contents: Buffer[] = []
  const fresh: NewPart[] = []
  for (const { bytes, plain } of added) {
    const level = plain && levels.find(tried => packFrame(plain, tried).equals(bytes))
    // The next frame most likely has the same level.
    if (level !== undefined) levels = [...new Set([level, ...levels])]
    const content = level === undefined ? bytes : plain!
    contents.push(content)
    fresh.push({ plainLength: content.length, length: bytes.length, level: level ?? 0 })
  }
  return { fresh, plain: Buffer.concat(contents) }
}
