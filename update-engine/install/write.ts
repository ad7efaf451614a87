import { UserError } from '#lib/errors.ts'
import { decodeTable, type Entry, encodeTable } from './gpt.ts'
import { type InstallList, PIECE_BYTES, pieceSize } from './pieces.ts'
import { stubSector } from './stub.ts'
import { isZeros, sha256 } from './unpack.ts'

/** Bytes before the first partition: boot code and the partition table. They are written last. */
export const HEAD_BYTES: number = 1 << 20
const CUT_TEXT = 'Orlop: the installation on this disk was cut short. Install it again.'
const ZEROS = Buffer.alloc(PIECE_BYTES)

export interface Target {
  size: number
  read(at: number, size: number): Promise<Buffer>
  write(at: number, bytes: Uint8Array): Promise<void>
  /** Ends when all that was written is on the disk, and lets later reads come from there. */
  flush(): Promise<void>
}

export interface Job {
  list: Pick<InstallList, 'size' | 'pieces'>
  /** Bytes of a piece that does not hold zeros alone. */
  read(index: number): Promise<Buffer>
  progress(phase: 'write' | 'check', done: number, total: number): void
  /** Partitions behind the image that stay, with their numbers in the new table. */
  kept?: { entries: readonly Entry[]; sectorSize: number } | undefined
}

/**
 * Writes a disk so that after an interruption at any point it either boots the complete system or says why it cannot.
 * The partition tables at both ends are erased first. The pieces are then verified, written and read back. The piece
 * with the backup table follows, and the primary table comes last. Kept partitions are in a valid table at every moment,
 * so the installation after a power cut finds them.
 *
 * @throws UserError when a piece does not match its hash, or the disk does not hold what was written
 */
export async function writeDisk(target: Target, { list, read, progress, kept }: Job): Promise<void> {
  const head = Buffer.alloc(HEAD_BYTES)
  head.set(stubSector(CUT_TEXT))
  const tables = kept && tablesOf(kept, target.size, await readPiece(list, read, 0), head)
  if (tables) await writeTable(target, tables.during)
  else {
    await target.write(0, head)
    await target.write(target.size - HEAD_BYTES, ZEROS.subarray(0, HEAD_BYTES))
    await target.flush()
  }

  const last = list.pieces.length - 1
  const pieceOf = async (index: number) => await readPiece(list, read, index)
  for (let index = 0; index < last; index++) {
    const piece = await pieceOf(index)
    const skipped = index === 0 ? HEAD_BYTES : 0
    await writeUnlessZeros(target, index * PIECE_BYTES + skipped, piece.subarray(skipped))
    progress('write', (index + 1) * PIECE_BYTES, list.size)
  }
  await target.flush()
  const first = await pieceOf(0)
  first.copy(head)
  for (let index = 0; index < last; index++) {
    const piece = Buffer.from(await target.read(index * PIECE_BYTES, pieceSize(list, index)))
    if (index === 0) head.copy(piece)
    check(list, index, piece)
    progress('check', (index + 1) * PIECE_BYTES, list.size)
  }

  await target.write(last * PIECE_BYTES, await pieceOf(last))
  await target.flush()
  check(list, last, await target.read(last * PIECE_BYTES, pieceSize(list, last)))
  if (tables) await writeTable(target, tables.after)
  else {
    await target.write(0, head)
    await target.flush()
    check(list, 0, await target.read(0, PIECE_BYTES))
  }
  progress('check', list.size, list.size)
}

/** `tablesOf` returns a table of the kept partitions alone, and one that also has those of the image. */
function tablesOf(
  { entries, sectorSize }: NonNullable<Job['kept']>,
  size: number,
  first: Buffer,
  stub: Buffer,
) {
  const disk = { size, sectorSize }
  const image = first.subarray(0, HEAD_BYTES)
  const system = decodeTable(image, 'primary', disk)
  if (typeof system === 'string') throw new Error('the image has no valid GPT')
  return {
    during: encodeTable(entries, disk, image, stub),
    after: encodeTable([...system, ...entries], disk, image, image),
  }
}

/** `writeTable` finishes one copy before it touches the other. */
async function writeTable(target: Target, { head, tail }: ReturnType<typeof encodeTable>): Promise<void> {
  for (const bytes of [tail, head]) {
    const at = bytes === head ? 0 : target.size - tail.length
    await target.write(at, bytes)
    await target.flush()
    if (!bytes.equals(await target.read(at, bytes.length)))
      throw new UserError('the disk does not hold the partition table that was written', 'it is failing')
  }
}

async function readPiece(list: Job['list'], read: Job['read'], index: number): Promise<Buffer> {
  if (list.pieces[index] === undefined) return ZEROS.subarray(0, pieceSize(list, index))
  const piece = await read(index)
  if (sha256(piece) !== list.pieces[index])
    throw new UserError(
      `piece ${index} does not match its hash in the install list`,
      'the disk holds no system now; restart this machine and install again',
    )
  return piece
}

/** Skips a piece of zeros if the disk already holds zeros there. That covers most of an empty disk. */
async function writeUnlessZeros(target: Target, at: number, piece: Buffer): Promise<void> {
  if (isZeros(piece) && isZeros(await target.read(at, piece.length))) return
  await target.write(at, piece)
}

function check(list: Job['list'], index: number, piece: Buffer): void {
  const sum = list.pieces[index]
  if (sum === undefined ? isZeros(piece) : sha256(piece) === sum) return
  throw new UserError(
    `the disk does not hold what was written at ${index * 2} MiB`,
    'it is failing; it holds no system now',
  )
}
