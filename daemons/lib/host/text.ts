import { open } from 'node:fs/promises'
import { errorCode, UserError } from '../errors.ts'
import { textOf } from '../text/decode.ts'

/** The limit for a file that a person wrote, unless its format has another. */
export const TEXT_BYTES_MAX = 8 * 1024 * 1024
const PIECE_BYTES = 64 * 1024

export interface TextOptions {
  /** The name of the file in messages; by default its path. */
  place?: string | undefined
  bytesMax?: number | undefined
}

/**
 * Reads a file that a person wrote, in any format and however it was saved (see `decodeText`).
 *
 * @throws UserError that names the file, or the system's error with its `code` when the file cannot be opened
 */
export async function readText(path: string, options: TextOptions = {}): Promise<string> {
  return textOf(await readBounded(path, options), options.place ?? path)
}

/** Reads a file or a pipe, and stops at the limit: a disk image or /dev/zero that is named by mistake costs nothing. */
export async function readBounded(path: string, options: TextOptions = {}): Promise<Buffer> {
  const { place = path, bytesMax = TEXT_BYTES_MAX } = options
  await using file = await open(path, 'r')
  const pieces: Buffer[] = []
  for (let total = 0; total <= bytesMax;) {
    const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(PIECE_BYTES)).catch((cause: unknown) => {
      // The error of a read has no path.
      if (errorCode(cause) === 'EISDIR')
        throw new UserError(`${place} is a directory`, 'name a file', { cause })
      throw cause
    })
    if (bytesRead === 0) return Buffer.concat(pieces, total)
    // A copy, because a pipe gives a few bytes at a time.
    pieces.push(Buffer.from(buffer.subarray(0, bytesRead)))
    total += bytesRead
  }
  throw new UserError(
    `${place} is larger than the limit of ${bytesMax} bytes`,
    'check that it is the right file',
  )
}
