import { createHash } from 'node:crypto'
import { zstdDecompressSync } from 'node:zlib'
import { errorCode, UserError } from '#lib/errors.ts'
import { type InstallList, originOf, PIECE_BYTES, pieceSize } from './pieces.ts'

/** SHA-256 as lists name it. */
export function sha256(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('hex')
}

const ZEROS = Buffer.alloc(PIECE_BYTES)

/** `isZeros` tells whether a piece is empty. */
export function isZeros(piece: Uint8Array): boolean {
  return ZEROS.subarray(0, piece.length).equals(piece)
}

/**
 * Gives the pieces that a file of an installation holds, by their indexes, when each of them is what the list says.
 *
 * @throws UserError when it is another file, or a part of one
 */
export function unpackPieces(list: InstallList, packed: Uint8Array): Map<number, Buffer> {
  const { name, size, sha256: sum } = list.file
  const wrong = (why: string) =>
    new UserError(`${name} does not match version ${list.version}: ${why}`, 'nothing was written')
  if (packed.length !== size) throw wrong(`it has ${packed.length} bytes, not ${size}`)
  if (sha256(packed) !== sum) throw wrong('its SHA-256 sum differs')
  const indexes = list.pieces.keys().filter(index => originOf(list, index) === 'file')
  const all = unpack(packed, list.size, wrong)
  const pieces = new Map<number, Buffer>()
  let at = 0
  for (const index of indexes) {
    const piece = all.subarray(at, at + pieceSize(list, index))
    if (sha256(piece) !== list.pieces[index]) throw wrong(`piece ${index} differs`)
    pieces.set(index, piece)
    at += piece.length
  }
  return pieces
}

function unpack(packed: Uint8Array, bytesMax: number, wrong: (why: string) => UserError): Buffer {
  try {
    return zstdDecompressSync(packed, { maxOutputLength: bytesMax })
  } catch (error) {
    if (errorCode(error) === undefined) throw error
    throw wrong('it cannot be unpacked')
  }
}
