import { createHash, hash } from 'node:crypto'
import { open, stat } from 'node:fs/promises'
import type { ReleaseFile } from '../../release/release.ts'
import { PIECE_BYTES, type Piece } from '../../release/sums.ts'

/** Files are read `READ_BYTES` at a time, because they are too large for the agent to hold in memory. */
const READ_BYTES = 256 * 1024

/** `readPieces` yields a file's content. Each buffer is valid only until the next one is requested. */
export async function* readPieces(path: string): AsyncGenerator<Buffer> {
  const buffer = Buffer.alloc(READ_BYTES)
  await using file = await open(path)
  for (;;) {
    const { bytesRead } = await file.read(buffer, 0, READ_BYTES)
    if (bytesRead === 0) return
    yield buffer.subarray(0, bytesRead)
  }
}

/** The SHA-256 of a file, in hex digits. */
export async function hashFile(path: string): Promise<string> {
  const sum = createHash('sha256')
  for await (const piece of readPieces(path)) sum.update(piece)
  return sum.digest('hex')
}

/**
 * `holdsFile` checks that a file exists with this content. Any error counts as false, since the file can be fetched
 * elsewhere.
 */
export async function holdsFile(
  path: string,
  { size, sha256 }: Pick<ReleaseFile, 'size' | 'sha256'>,
): Promise<boolean> {
  try {
    return (await stat(path)).size === size && (await hashFile(path)) === sha256
  } catch {
    return false
  }
}

/**
 * `findPieces` yields the pieces that a file has at their offsets. The bytes are valid until the next piece is
 * requested. An unreadable piece counts as missing, since the mirror has it too.
 */
export async function* findPieces(
  path: string,
  pieces: readonly Piece[],
): AsyncGenerator<{ piece: Piece; bytes: Buffer }> {
  await using file = await open(path).catch(() => undefined)
  if (file === undefined) return
  const buffer = Buffer.alloc(PIECE_BYTES)
  for (const piece of pieces) {
    const read = await file.read(buffer, 0, piece.length, piece.offset).catch(() => undefined)
    const bytes = buffer.subarray(0, read?.bytesRead ?? 0)
    if (hash('sha256', bytes, 'buffer').equals(piece.sha256)) yield { piece, bytes }
  }
}
