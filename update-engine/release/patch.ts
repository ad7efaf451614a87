import { constants, zstdCompressSync, zstdDecompressSync } from 'node:zlib'
import { UserError } from '#lib/errors.ts'

/** Agents ignore a patch of another format. See docs/protocols/update.md, "Patches". */
export const PATCH_FORMAT = 1
/** `PATCH_BYTES_MAX` limits the file, which is fetched in one request. */
export const PATCH_BYTES_MAX = 1024 * 1024
/** `PLAIN_BYTES_MAX` limits the old and the new side of a patch, unpacked. The agent holds both in memory. */
export const PLAIN_BYTES_MAX = 4 * 1024 * 1024
export const PARTS_MAX = 4096
/** Higher levels of zstd need much more memory. */
export const LEVEL_MAX = 19

const HEAD_BYTES = 4
const ROW_BYTES = 11

/** `OldPart` names bytes of the running slot. A zstd frame is unpacked before it is used. */
export interface OldPart {
  offset: number
  length: number
  isFrame: boolean
}

/** `NewPart` turns `plainLength` bytes of the body into `length` bytes of the image. Level 0 copies them. */
export interface NewPart {
  plainLength: number
  length: number
  level: number
}

/**
 * `Patch` makes the chunks that one older release lacks. One changed byte changes a whole zstd frame of the image, so
 * the patch compares frames unpacked, and the machine packs them again.
 */
export interface Patch {
  old: OldPart[]
  fresh: NewPart[]
  /** The new parts, unpacked, in one zstd frame whose dictionary is the old parts. */
  body: Buffer
}

/** `encodePatch` writes the file. */
export function encodePatch({ old, fresh, body }: Patch): Buffer {
  const rows = [
    ...old.map(({ offset, length, isFrame }) => [offset, length, Number(isFrame)] as const),
    ...fresh.map(({ plainLength, length, level }) => [plainLength, length, level] as const),
  ]
  const table = Buffer.alloc(HEAD_BYTES + rows.length * ROW_BYTES)
  table.writeUInt16LE(old.length, 0)
  table.writeUInt16LE(fresh.length, 2)
  for (const [index, [first, length, kind]] of rows.entries()) {
    const at = HEAD_BYTES + index * ROW_BYTES
    table.writeUIntLE(first, at, 6)
    table.writeUInt32LE(length, at + 6)
    table.writeUInt8(kind, at + 10)
  }
  return Buffer.concat([table, body])
}

/** `decodePatch` reads a patch for an image of `oldBytes`, and checks all limits. @throws UserError */
export function decodePatch(bytes: Buffer, oldBytes: number, what: string): Patch {
  if (bytes.length < HEAD_BYTES) throw new UserError(`${what} has a truncated header`)
  const [oldCount, freshCount] = [bytes.readUInt16LE(0), bytes.readUInt16LE(2)]
  const bodyAt = HEAD_BYTES + (oldCount + freshCount) * ROW_BYTES
  if (Math.max(oldCount, freshCount) > PARTS_MAX || bodyAt > bytes.length)
    throw new UserError(`${what} has too many parts`)
  const patch: Patch = { old: [], fresh: [], body: bytes.subarray(bodyAt) }
  for (let at = HEAD_BYTES; at < bodyAt; at += ROW_BYTES) {
    const [first, length, kind] = [bytes.readUIntLE(at, 6), bytes.readUInt32LE(at + 6), bytes[at + 10]!]
    const isOld = patch.old.length < oldCount
    if (isOld ? kind > 1 || first + length > oldBytes : kind > LEVEL_MAX)
      throw new UserError(`${what}: the part at byte ${at} is out of range`)
    if (isOld) patch.old.push({ offset: first, length, isFrame: kind === 1 })
    else patch.fresh.push({ plainLength: first, length, level: kind })
  }
  const plainBytes = patch.fresh.reduce((sum, { plainLength }) => sum + plainLength, 0)
  if (Math.max(lengthOf(patch.old), lengthOf(patch.fresh), plainBytes) > PLAIN_BYTES_MAX)
    throw new UserError(`${what} covers more than ${PLAIN_BYTES_MAX} bytes`)
  return patch
}

/**
 * `applyPatch` returns the lacking chunks, one after the other; undefined if something cannot be unpacked. The caller
 * must check each chunk, because another version of zstd may pack a frame differently.
 *
 * @param old the bytes of each of `patch.old`
 */
export function applyPatch(patch: Patch, old: readonly Buffer[]): Buffer | undefined {
  const dictionary = Buffer.alloc(PLAIN_BYTES_MAX)
  let filled = 0
  for (const [index, { isFrame }] of patch.old.entries()) {
    const bytes = isFrame ? unpackFrame(old[index]!) : old[index]
    if (bytes === undefined || filled + bytes.length > PLAIN_BYTES_MAX) return undefined
    filled += bytes.copy(dictionary, filled)
  }
  // With one chunk of output, Node does not copy the result again.
  const plain = unpackFrame(patch.body, {
    dictionary: dictionary.subarray(0, filled),
    chunkSize: PLAIN_BYTES_MAX,
  })
  if (plain === undefined) return undefined
  const result = Buffer.alloc(lengthOf(patch.fresh))
  let [from, to] = [0, 0]
  for (const { plainLength, length, level } of patch.fresh) {
    const bytes = plain.subarray(from, from + plainLength)
    result.set((level === 0 ? bytes : packFrame(bytes, level)).subarray(0, length), to)
    from += plainLength
    to += length
  }
  return result
}

/** `packFrame` compresses as mkfs.erofs does: in one go, with the size known. */
export function packFrame(plain: Buffer, level: number, more: { dictionary?: Buffer } = {}): Buffer {
  const params = { [constants.ZSTD_c_compressionLevel]: level }
  return zstdCompressSync(plain, { pledgedSrcSize: plain.length, params, ...more })
}

/** `unpackFrame` returns undefined for bytes that are not a zstd frame, or that unpack to more than a patch may hold. */
export function unpackFrame(
  frame: Buffer,
  more: { dictionary?: Buffer; chunkSize?: number } = {},
): Buffer | undefined {
  try {
    return zstdDecompressSync(frame, { maxOutputLength: PLAIN_BYTES_MAX, ...more })
  } catch {
    return undefined
  }
}

/** `lengthOf` adds up the lengths of parts. */
export function lengthOf(parts: readonly { length: number }[]): number {
  return parts.reduce((sum, { length }) => sum + length, 0)
}
