import { gunzipSync } from 'node:zlib'

/** The limit on all packed contents of a configuration together, once unpacked. */
const UNPACKED_BYTES_MAX = 64 * 1024 * 1024
/** gzip ends with the unpacked size (RFC 1952, ISIZE). */
const SIZE_BYTES = 4
const CHUNK_BYTES_MIN = 64
/** Deflate packs no better than this. */
const RATIO_MAX = 1032

/** Unpacks the gzip contents of one configuration within a common limit, since a few kilobytes can hold gigabytes. */
export class Unpacker {
  readonly tooLarge: string
  #bytesLeft: number

  constructor(bytesMax: number = UNPACKED_BYTES_MAX) {
    this.#bytesLeft = bytesMax
    this.tooLarge = `packed contents unpack to more than ${bytesMax / 1024 / 1024} MiB together`
  }

  /** Returns the unpacked bytes, or why there are none. */
  unpack(packed: Uint8Array): Buffer | 'too large' | 'invalid' {
    const bytes = Buffer.from(packed.buffer, packed.byteOffset, packed.length)
    const maxOutputLength = Math.max(1, this.#bytesLeft)
    const possible = Math.min(maxOutputLength, bytes.length * RATIO_MAX)
    const stated = bytes.length < SIZE_BYTES ? 0 : bytes.readUInt32LE(bytes.length - SIZE_BYTES)
    // With one chunk that holds it all, zlib makes no second copy. The stated size may be wrong, so it is only a hint.
    const chunkSize = Math.max(CHUNK_BYTES_MIN, bytes.length, Math.min(stated, possible) + 1)
    try {
      const plain = gunzipSync(bytes, { maxOutputLength, chunkSize })
      this.#bytesLeft -= plain.length
      return plain
    } catch (error) {
      const isTooLarge = (error as { code?: string }).code === 'ERR_BUFFER_TOO_LARGE'
      // A failure has had its cost too.
      this.#bytesLeft -= possible
      return isTooLarge ? 'too large' : 'invalid'
    }
  }
}
