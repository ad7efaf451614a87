import { UserError } from '#lib/errors.ts'

/**
 * The file of an extension: an erofs, its hash tree, the signed document, and a trailer that says how long that is. So
 * it is one thing to copy, and the file system in it can be used where it lies.
 */
export const TRAILER_BYTES = 16
/** The same limit as for release documents. */
export const ENVELOPE_BYTES_MAX = 256 * 1024

const MAGIC = Buffer.from('ORLEXT1\0', 'latin1')

/** The last bytes of the file. */
export function encodeTrailer(envelopeBytes: number): Buffer {
  const trailer = Buffer.alloc(TRAILER_BYTES)
  MAGIC.copy(trailer)
  trailer.writeUInt32LE(envelopeBytes, MAGIC.length)
  return trailer
}

/** Length of the document before the trailer. @throws UserError when the file is not an extension, or its end is missing */
export function decodeTrailer(trailer: Buffer, what: string): number {
  const bytes = trailer.length === TRAILER_BYTES ? trailer.readUInt32LE(MAGIC.length) : 0
  if (trailer.subarray(0, MAGIC.length).equals(MAGIC) && bytes > 0 && bytes <= ENVELOPE_BYTES_MAX)
    return bytes
  throw new UserError(`${what} is not an extension, or is truncated`, 'copy it again')
}
