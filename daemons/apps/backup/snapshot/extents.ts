// Decides which sectors of a volume a snapshot may write to. They are written past the file system, so a wrong one is a
// lost file. docs/protocols/state-snapshot.md, "The store"

export const SECTOR_BYTES = 512
/** A block of STATE, which is also the largest sector of a disk. */
export const BLOCK_BYTES = 4096
const BLOCK_SECTORS = BLOCK_BYTES / SECTOR_BYTES
const MIB = 2 ** 20

const STORE_BYTES_MIN = 256 * MIB
const STORE_BYTES_MAX = 16 * 1024 * MIB
/** The store leaves at least this much to the machine. */
const LEFT_BYTES_MIN = 256 * MIB
/** Below this a snapshot gives its room back. It is twice the room at which STATE counts as full. */
export const FREE_BYTES_MIN = 128 * MIB
/** Each extent costs two scattered writes and two reads before each snapshot. */
export const EXTENTS_MAX = 8192

/** Any other flag says that the sectors are shared, not yet chosen, or do not hold the file's bytes as they are. */
const HARMLESS_FLAGS = ['unwritten', 'last', 'eof']
const HEAD = [
  /^Filesystem type is: ef53$/,
  /^File size of .+ is \d+ \(\d+ blocks of 512 bytes\)$/,
  /^ *ext: +logical_offset: +physical_offset: +length: +expected: +flags:$/,
]
const ROW = /^ *\d+: *(\d+)\.\. *(\d+): *(\d+)\.\. *(\d+): *(\d+):(?: +\d+:)? *(\S*)$/
const FOOT = /: \d+ extents? found$/

/** A run of the file that is contiguous on the device. All three are in sectors. */
export interface Extent {
  logical: number
  physical: number
  length: number
}

export interface Declined {
  kind: 'declined'
  why: string
}

export type SizeVerdict = { kind: 'size'; bytes: number } | Declined
export type ExtentsVerdict = { kind: 'extents'; extents: Extent[] } | Declined

/** `declined` is the verdict that no snapshot is taken. */
export function declined(why: string): Declined {
  return { kind: 'declined', why }
}

/** `chooseSize` gives the store a quarter of a volume's free room, in whole MiB and within its bounds. */
export function chooseSize(freeBytes: number, name = 'STATE'): SizeVerdict {
  const needed = STORE_BYTES_MIN + LEFT_BYTES_MIN
  if (!(freeBytes >= needed))
    return declined(
      `${name} has ${Math.floor(freeBytes / MIB)} MiB free, and a snapshot needs ${needed / MIB}`,
    )
  const quarter = Math.floor(freeBytes / 4 / MIB) * MIB
  return { kind: 'size', bytes: Math.min(Math.max(quarter, STORE_BYTES_MIN), STORE_BYTES_MAX) }
}

/**
 * `judgeExtents` accepts the output of `filefrag -e -b512` only if it places each sector of the file exactly once
 * within the device. Neighbours are joined, so the result does not depend on which parts have been written.
 */
export function judgeExtents(
  listing: string,
  fileBytes: number,
  deviceSectors: number,
  name = 'STATE',
): ExtentsVerdict {
  const lines = listing.trimEnd().split('\n')
  if (!HEAD.every((pattern, index) => pattern.test(lines[index] ?? '')) || !FOOT.test(lines.at(-1)!))
    return declined('filefrag did not list the extents of a file on ext4')
  const extents: Extent[] = []
  let next = 0
  for (const line of lines.slice(HEAD.length, -1)) {
    const row = parseRow(line)
    if (row.kind === 'declined') return row
    const { logical, physical, length } = row.extent
    if (logical !== next) return declined(`the extents do not meet at sector ${next} of the file`)
    // Block 0 has the superblock, and is also what the kernel reports when it knows no place.
    if (physical === 0 || physical + length > deviceSectors)
      return declined(`the extent at sector ${logical} of the file is outside ${name}'s data`)
    const last = extents.at(-1)
    if (last !== undefined && last.physical + last.length === physical) last.length += length
    else extents.push(row.extent)
    next += length
  }
  if (next === 0 || next * SECTOR_BYTES !== fileBytes)
    return declined(`the extents have ${next * SECTOR_BYTES} bytes, and the file has ${fileBytes}`)
  if (hasOverlap(extents)) return declined('two extents share a sector')
  if (extents.length > EXTENTS_MAX)
    return declined(
      `${name}'s free room is too fragmented: ${extents.length} extents, of at most ${EXTENTS_MAX}`,
    )
  return { kind: 'extents', extents }
}

function parseRow(line: string): { kind: 'extent'; extent: Extent } | Declined {
  const found = ROW.exec(line)
  if (found === null) return declined(`filefrag printed an invalid line: ${line.trim()}`)
  const field = (index: number) => Number(found[index])
  const extent = { logical: field(1), physical: field(3), length: field(5) }
  const { logical, physical, length } = extent
  const what = `the extent at sector ${logical} of the file`
  if (length === 0 || field(2) !== logical + length - 1 || field(4) !== physical + length - 1)
    return declined(`${what} does not have its stated length`)
  if (physical % BLOCK_SECTORS !== 0 || length % BLOCK_SECTORS !== 0)
    return declined(`${what} is not made of whole blocks`)
  const flag = found[6]!.split(',').find(name => name !== '' && !HARMLESS_FLAGS.includes(name))
  return flag === undefined ? { kind: 'extent', extent } : declined(`${what} has the flag ${flag}`)
}

function hasOverlap(extents: readonly Extent[]): boolean {
  const sorted = extents.toSorted((a, b) => a.physical - b.physical)
  return sorted
    .slice(1)
    .some(({ physical }, index) => physical < sorted[index]!.physical + sorted[index]!.length)
}

/** `markedOffsets` lists the first and the last block of each extent, in bytes from the start of the file. */
export function markedOffsets(extents: readonly Extent[]): number[] {
  const sectors = extents.flatMap(({ logical, length }) => [logical, logical + length - BLOCK_SECTORS])
  return [...new Set(sectors)].map(sector => sector * SECTOR_BYTES)
}
