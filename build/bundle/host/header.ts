import { type FileHandle, open } from 'node:fs/promises'
import { readUpTo, writeFully } from '#lib/host/files.ts'

/** `TYPE` and the next three constants give field offsets in a program header of 64-bit little-endian ELF. */
const TYPE = 0
const OFFSET = 8
const FILE_SIZE = 32
const MEMORY_SIZE = 40
const LOAD = 1
const NOTE = 4
/** A note's header holds the length of its name, the length of its contents, and its type. */
const NOTE_HEAD = 12
/** The note in which Node finds its program. */
const PROGRAM = 'NODE_SEA_BLOB\0'

interface Segment {
  /** File offset of the segment's header. */
  at: number
  type: number
  offset: number
  size: number
}

/**
 * `steadyHeader` makes the ELF headers of a packed binary independent of the length of its program. This keeps updates
 * small: one changed byte makes machines fetch everything that is compressed with it.
 *
 * - The section table, whose offset is in the first block, is removed. Nothing needs sections at run time.
 * - The program's note is extended to the end of its loaded segment, a multiple of 64 KiB. Node reads the program
 *   from its beginning, and only as far as the program's own length.
 *
 * @throws Error when the file is not a packed binary
 */
export async function steadyHeader(path: string): Promise<void> {
  await using file = await open(path, 'r+')
  const header = await read(file, 0, 64)
  const segments = await segmentsOf(file, header)
  const loaded = segments.filter(({ type }) => type === LOAD).reduce((a, b) => (a.offset > b.offset ? a : b))
  const end = loaded.offset + loaded.size
  const note = segments.find(({ type, offset }) => type === NOTE && offset >= loaded.offset && offset < end)
  if (note === undefined) throw new Error(`${path}: the last segment has no notes`)
  const { headAt, from, size } = await findProgram(file, note, path)
  await file.truncate(end)
  await writeFully(file, Buffer.alloc(end - from - size), from + size)
  await writeFully(file, uint32(end - from), headAt + 4)
  for (const field of [FILE_SIZE, MEMORY_SIZE])
    await writeFully(file, uint64(end - note.offset), note.at + field)
  // e_shoff; e_shnum and e_shstrndx
  await writeFully(file, Buffer.alloc(8), 0x28)
  await writeFully(file, Buffer.alloc(4), 0x3c)
}

async function segmentsOf(file: FileHandle, header: Buffer): Promise<Segment[]> {
  const [first, length, count] = [
    Number(header.readBigUInt64LE(0x20)),
    header.readUInt16LE(0x36),
    header.readUInt16LE(0x38),
  ]
  const table = await read(file, first, length * count)
  return Array.from({ length: count }, (_, index) => {
    const entry = table.subarray(index * length)
    return {
      at: first + index * length,
      type: entry.readUInt32LE(TYPE),
      offset: Number(entry.readBigUInt64LE(OFFSET)),
      size: Number(entry.readBigUInt64LE(FILE_SIZE)),
    }
  })
}

/** The last note of a segment is the program's. */
async function findProgram(
  file: FileHandle,
  { offset, size }: Segment,
  path: string,
): Promise<{ headAt: number; from: number; size: number }> {
  for (let at = offset; at < offset + size;) {
    const head = await read(file, at, NOTE_HEAD + PROGRAM.length)
    const [nameLength, length] = [head.readUInt32LE(0), head.readUInt32LE(4)]
    const from = at + NOTE_HEAD + aligned(nameLength)
    if (head.toString('latin1', NOTE_HEAD) === PROGRAM) return { headAt: at, from, size: length }
    at = from + aligned(length)
  }
  throw new Error(`${path}: it holds no Node program`)
}

function aligned(length: number): number {
  return (length + 3) & ~3
}

async function read(file: FileHandle, offset: number, length: number): Promise<Buffer> {
  const buffer = Buffer.alloc(length)
  await readUpTo(file, buffer, offset)
  return buffer
}

function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4)
  bytes.writeUInt32LE(value)
  return bytes
}

function uint64(value: number): Buffer {
  const bytes = Buffer.alloc(8)
  bytes.writeBigUInt64LE(BigInt(value))
  return bytes
}
