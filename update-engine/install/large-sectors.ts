import { convertFat, type Slices } from './large-fat.ts'
import { convertTable, TABLE_BYTES } from './large-table.ts'
import { type Extent, type InstallList, PIECE_BYTES, pieceSize } from './pieces.ts'
import { isZeros, sha256 } from './unpack.ts'
import { HEAD_BYTES } from './write.ts'

export interface Image {
  list: InstallList
  /** A piece that is not empty; undefined for those of the root. */
  piece(index: number): Buffer | undefined
}

/**
 * Converts an image for a disk with sectors of 4096 bytes. Only the partition tables and the ESP change: the other
 * file systems have blocks of that size already. A changed piece is made when it is asked for, since the machine runs
 * from memory and has little to spare.
 *
 * @throws UserError as `convertFat` does
 */
export function withLargeSectors({ list, piece: original }: Image): Image {
  const slices: Slices = (at, size) =>
    indexesOf({ offset: at, size }).map(index => {
      const [from, to] = within(index, { offset: at, size })
      return original(index)?.subarray(from, to) ?? Buffer.alloc(to - from)
    })
  const table = convertTable(Buffer.concat(slices(0, TABLE_BYTES)), list.size)
  const esp = table.parts.get('ESP')
  if (esp === undefined) throw new Error('the image has no ESP')
  const patches = [...table.patches, ...convertFat(slices, esp)]
  const replaced = [
    { offset: 0, size: HEAD_BYTES },
    esp,
    { offset: list.size - HEAD_BYTES, size: HEAD_BYTES },
  ]
  const changed = new Set(replaced.flatMap(indexesOf))
  const make = (index: number): Buffer => {
    const bytes = Buffer.alloc(pieceSize(list, index))
    original(index)?.copy(bytes)
    for (const extent of replaced) bytes.subarray(...within(index, extent)).fill(0)
    for (const patch of patches) {
      const [from, to] = within(index, { offset: patch.at, size: patch.bytes.length })
      if (from < to) patch.bytes.copy(bytes, from, index * PIECE_BYTES + from - patch.at)
    }
    return bytes
  }
  const sums = list.pieces.map((sum, index) => {
    if (!changed.has(index)) return sum
    const bytes = make(index)
    return isZeros(bytes) ? undefined : sha256(bytes)
  })
  return {
    list: { ...list, pieces: sums },
    piece: index => (changed.has(index) ? make(index) : original(index)),
  }
}

/** The pieces that an extent touches. */
function indexesOf({ offset, size }: Extent): number[] {
  const first = Math.floor(offset / PIECE_BYTES)
  return Array.from({ length: Math.ceil((offset + size) / PIECE_BYTES) - first }, (_, step) => first + step)
}

/** The start and end of an extent within a piece; they are equal when it lies elsewhere. */
function within(index: number, { offset, size }: Extent): [number, number] {
  const clamp = (at: number) => Math.min(Math.max(at - index * PIECE_BYTES, 0), PIECE_BYTES)
  return [clamp(offset), clamp(offset + size)]
}
