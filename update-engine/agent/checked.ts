// Files of a release are verified as they arrive, so that wrong bytes count against the mirror that gave them.
import { hash } from 'node:crypto'
import { type CodeName, UpdateError } from '../release/failure.ts'
import { type ByteRange, fromAny, type Source } from './source.ts'

/** `REFILL` is the advice for a mirror with a damaged file. */
export const REFILL = 'copy the release to the mirror again'
/** Wrong bytes are fetched once more from the same mirror, since they may have been damaged on the way. */
const TRIES = 2

export interface HashedPart extends ByteRange {
  sha256: Buffer
}

/** `groupParts` assigns parts to the ranges that `joinRanges` made of them. */
export function groupParts(
  ranges: readonly ByteRange[],
  parts: readonly HashedPart[],
): Map<ByteRange, HashedPart[]> {
  const groups = new Map<ByteRange, HashedPart[]>()
  let next = 0
  for (const range of ranges) {
    const first = next
    while (next < parts.length && parts[next]!.offset < range.offset + range.length) next++
    groups.set(range, parts.slice(first, next))
  }
  return groups
}

/**
 * `fetchChecked` returns the bytes from the start of the first part to the end of the last. Right parts are kept, and
 * the others are asked of the next mirror.
 *
 * @throws UpdateError
 */
export async function fetchChecked(
  source: Source,
  path: string,
  parts: readonly HashedPart[],
  damage: { code: CodeName; describe: (offset: number) => string },
): Promise<Buffer> {
  const start = parts[0]!.offset
  let bytes: Buffer | undefined
  let wrong = parts
  return await fromAny(source, async mirror => {
    for (let tries = 0; tries < TRIES; tries++) {
      const { offset } = wrong[0]!
      const last = wrong.at(-1)!
      const fresh = await mirror.range(path, { offset, length: last.offset + last.length - offset })
      bytes ??= fresh
      const left: HashedPart[] = []
      for (const part of wrong) {
        const own = fresh.subarray(part.offset - offset, part.offset - offset + part.length)
        if (!hash('sha256', own, 'buffer').equals(part.sha256)) left.push(part)
        else if (fresh !== bytes) own.copy(bytes, part.offset - start)
      }
      if (left.length === 0) return bytes
      wrong = left
    }
    throw new UpdateError(damage.code, `${mirror.name}/${path}: ${damage.describe(wrong[0]!.offset)}`, REFILL)
  })
}

/** `readOptional` returns a file that only saves bytes, or undefined if the mirrors lack it. @throws UpdateError */
export async function readOptional(
  source: Source,
  path: string,
  { size, sha256 }: { size: number; sha256: string },
): Promise<Buffer | undefined> {
  return await fromAny(source, async mirror => {
    const bytes = await mirror.read(path, size, { isOptional: true })
    if (bytes === undefined || (bytes.length === size && hash('sha256', bytes) === sha256)) return bytes
    throw new UpdateError('index', `${mirror.name}/${path} is damaged`, REFILL)
  })
}
