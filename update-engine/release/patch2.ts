// The reader of patch format 2: docs/protocols/update.md, "Format 2". It holds one section and one part at a time.

import { constants, zstdCompressSync, zstdDecompressSync } from 'node:zlib'
import { UserError } from '#lib/errors.ts'
import { applyDelta, type Base, Reader } from './delta.ts'
import { LEVEL_MAX } from './patch.ts'

export const PATCH2_FORMAT = 2

/** `LIMITS` bounds what a patch can ask of a machine. */
export const LIMITS = {
  fileBytes: 32 * 1024 * 1024,
  /** The old parts together, unpacked. They take this much of STATE, and of the publisher's memory. */
  baseBytes: 256 * 1024 * 1024,
  /** The new parts together, unpacked. The time for packing them follows from it. */
  plainBytes: 512 * 1024 * 1024,
  /** One part, packed or unpacked. */
  partBytes: 4 * 1024 * 1024,
  /** The parts of each side. */
  parts: 65_536,
  /** The streams of one section together, unpacked; and the table of old parts. */
  sectionBytes: 4 * 1024 * 1024,
} as const

/** A packet begins with its packed and its unpacked length. */
export const PACKET_HEAD_BYTES = 8
/** A packer is a level of zstd, plus `WITH_CHECKSUM` if the frame has one. `COPY` leaves the bytes as they are. */
export const COPY = 0
export const WITH_CHECKSUM = 32
/** mkfs.erofs limits the window to 1 MiB. That also keeps zstd's tables at 17 MiB on the highest level. */
const WINDOW_LOG = 20

/** `BasePart` names bytes of the old file. A `plainLength` other than 0 says that they are a zstd frame of that size. */
export interface BasePart {
  offset: number
  length: number
  plainLength: number
}

/** `MadePart` is a range of the new file. */
export interface MadePart {
  offset: number
  length: number
  /** Packs the part, which is most of the work. It is valid until the next part is asked for. */
  pack(): Buffer
}

/** `Patch2` reads a patch whose hash the caller has checked. Its methods throw UserError for an invalid one. */
export class Patch2 {
  readonly #file: Base
  #at = 0
  readonly oldParts: BasePart[] = []
  /** The old parts have this many bytes together, unpacked. */
  readonly baseBytes: number

  /** @param oldBytes the size of the old file */
  constructor(file: Base, oldBytes: number) {
    this.#file = file
    const table = new Reader(this.#packet(LIMITS.sectionBytes))
    let [end, baseBytes] = [0, 0]
    while (!table.isAtEnd) {
      const { offset, length } = readRange(table, end, oldBytes)
      const plainLength = table.number('the unpacked length of a part', LIMITS.partBytes)
      end = offset + length
      baseBytes += plainLength || length
      if (this.oldParts.push({ offset, length, plainLength }) > LIMITS.parts || baseBytes > LIMITS.baseBytes)
        throw new UserError('the old parts exceed the limits')
    }
    this.baseBytes = baseBytes
  }

  /**
   * `newParts` yields the parts in rising order. The caller must check what it makes of them, because another version
   * of zstd may pack a frame differently.
   *
   * @param base the old parts one after the other, unpacked
   * @param newBytes the size of the new file
   */
  *newParts(base: Base, newBytes: number): Generator<MadePart> {
    const buffer = Buffer.alloc(LIMITS.partBytes)
    let [end, count, plainBytes] = [0, 0, 0]
    while (this.#at < this.#file.length) {
      const { table, ...streams } = this.#section()
      do {
        const { offset, length } = readRange(table, end, newBytes)
        const packer = table.byte()
        if (packer !== COPY && !isLevel(packer & ~WITH_CHECKSUM))
          throw new UserError(`packer ${packer} is unknown`)
        const plainLength =
          packer === COPY ? length : table.number('the unpacked length of a part', LIMITS.partBytes)
        end = offset + length
        plainBytes += plainLength
        if (++count > LIMITS.parts || plainBytes > LIMITS.plainBytes)
          throw new UserError('the new parts exceed the limits')
        const plain = buffer.subarray(0, plainLength)
        applyDelta(plain, base, streams)
        yield { offset, length, pack: () => packWith(packer, plain).subarray(0, length) }
      } while (!table.isAtEnd)
      if (!Object.values(streams).every(({ isAtEnd }) => isAtEnd))
        throw new UserError('a stream has bytes left over')
    }
  }

  #section() {
    let room: number = LIMITS.sectionBytes
    const next = (): Reader => {
      const bytes = this.#packet(room)
      room -= bytes.length
      return new Reader(bytes)
    }
    return { table: next(), runs: next(), gaps: next(), differences: next(), literals: next() }
  }

  #packet(bytesMax: number): Buffer {
    const head = this.#take(PACKET_HEAD_BYTES)
    const [length, plainLength] = [head.readUInt32LE(0), head.readUInt32LE(4)]
    if (plainLength > bytesMax || length > packedBytesMax(plainLength))
      throw new UserError('a section exceeds the limits')
    return unpackExactly(this.#take(length), plainLength)
  }

  #take(length: number): Buffer {
    if (this.#at + length > this.#file.length) throw new UserError('the patch is truncated')
    const bytes = Buffer.alloc(length)
    this.#file.read(bytes, this.#at)
    this.#at += length
    return bytes
  }
}

/** `readRange` reads a range that begins at or after `from`, and ends within `size`. */
function readRange(table: Reader, from: number, size: number): { offset: number; length: number } {
  const offset = from + table.number('the offset of a part', size - from)
  return { offset, length: table.number('the length of a part', Math.min(size - offset, LIMITS.partBytes)) }
}

function isLevel(level: number): boolean {
  return level >= 1 && level <= LEVEL_MAX
}

/** `packedBytesMax` is a little above zstd's own bound for a frame. */
function packedBytesMax(plainLength: number): number {
  return plainLength + (plainLength >> 7) + 1024
}

/** `packWith` compresses as mkfs.erofs does, in one call. Node's asynchronous zstd gives other bytes. */
export function packWith(packer: number, plain: Buffer): Buffer {
  if (packer === COPY) return plain
  return zstdCompressSync(plain, {
    params: {
      [constants.ZSTD_c_compressionLevel]: packer & ~WITH_CHECKSUM,
      [constants.ZSTD_c_checksumFlag]: Number(packer >= WITH_CHECKSUM),
      [constants.ZSTD_c_windowLog]: WINDOW_LOG,
    },
    pledgedSrcSize: plain.length,
    // With less room for its output, zstd works through a ring buffer, and packs more than a window differently.
    chunkSize: packedBytesMax(plain.length),
  })
}

/** `unpackExactly` unpacks a zstd frame of a known size. @throws UserError */
export function unpackExactly(frame: Buffer, plainLength: number): Buffer {
  let plain: Buffer | undefined
  try {
    // With all output in one chunk, zstd needs no window and Node makes no copy.
    const chunkSize = plainLength + constants.Z_MIN_CHUNK
    plain = zstdDecompressSync(frame, { chunkSize, maxOutputLength: chunkSize })
  } catch {}
  if (plain?.length !== plainLength) throw new UserError(`a frame does not unpack to ${plainLength} bytes`)
  return plain
}
