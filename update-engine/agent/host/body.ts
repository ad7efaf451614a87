import { pipeline } from 'node:stream'
import { createGunzip } from 'node:zlib'
import { errorCode, UserError } from '#lib/errors.ts'
import { type Download, gather } from '#lib/http/host/download.ts'
import type { ByteRange } from '../source.ts'
import type { Meter } from './meter.ts'

/** gzip hardly enlarges anything. A stream that yields less than half of what it costs, beyond this, is cut off. */
const PACKING_BYTES_MAX = 1024 * 1024
const PAGE = /^\s*<(?:!doctype\s+html|html)/i

/** `Body` reads an answer once from start to end, unpacks gzip, and holds only one piece of it in memory. */
export class Body {
  readonly #download: Download
  readonly #meter: Meter
  readonly #pieces: AsyncGenerator<Buffer>
  #piece: Buffer = Buffer.alloc(0)
  /** The offset of the next byte. */
  position = 0

  constructor(download: Download, meter: Meter) {
    this.#download = download
    this.#meter = meter
    this.#pieces = isPacked(download) ? this.#unpacked() : this.#counted()
  }

  /** `isPage` recognises the HTML that some hosts send with 200 in place of a missing file. */
  async isPage(): Promise<boolean> {
    await this.#fill()
    const start = this.#piece.toString('utf8', 0, 256)
    const isDeclared = /^text\/html/i.test(this.#download.headers['content-type'] ?? '')
    // The type alone is not enough: some servers give it to every file that they do not know.
    return PAGE.test(start) || (isDeclared && /^\s*<[!?a-z][\t\n\r -~]{6}/i.test(start))
  }

  /** `rest` returns all that is left. @throws TooLargeError */
  async rest(bytesMax: number): Promise<Buffer> {
    return await gather(this.#left(), bytesMax)
  }

  /** `take` skips to a range at or after `position`, and returns it; undefined if the body ends first. */
  async take({ offset, length }: ByteRange): Promise<Buffer | undefined> {
    const bytes = Buffer.alloc(length)
    while (this.position < offset + length) {
      await this.#meter.keepRate()
      if (!(await this.#fill())) return undefined
      const used = Math.min(this.#piece.length, offset + length - this.position)
      const skipped = Math.max(0, offset - this.position)
      if (skipped < used) this.#piece.copy(bytes, this.position + skipped - offset, skipped, used)
      this.#piece = this.#piece.subarray(used)
      this.position += used
    }
    return bytes
  }

  close(): void {
    this.#download.close()
    // An iterator that stands still would keep the rest of a complete answer, and with it the connection.
    this.#pieces.return(undefined).catch(() => {})
  }

  async #fill(): Promise<boolean> {
    while (this.#piece.length === 0) {
      const { done, value } = await this.#pieces.next()
      if (done) return false
      this.#piece = value
    }
    return true
  }

  async *#left(): AsyncGenerator<Buffer> {
    yield this.#piece
    yield* this.#pieces
  }

  async *#counted(): AsyncGenerator<Buffer> {
    for await (const piece of this.#download.pieces()) {
      this.#meter.count(piece.length)
      yield piece
    }
  }

  async *#unpacked(): AsyncGenerator<Buffer> {
    const gunzip = createGunzip()
    let unpacked = 0
    async function* bounded(pieces: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
      let received = 0
      for await (const piece of pieces) {
        received += piece.length
        if (received > 2 * unpacked + PACKING_BYTES_MAX) throw new UserError('has invalid gzip encoding')
        yield piece
      }
    }
    pipeline(bounded(this.#counted()), gunzip, () => {}) // An error of either side ends the loop below.
    try {
      for await (const piece of gunzip as AsyncIterable<Buffer>) {
        unpacked += piece.length
        yield piece
      }
    } catch (error) {
      throw errorCode(error)?.startsWith('Z_') ? new UserError('has invalid gzip encoding') : error
    }
  }
}

/** `isPacked` tells whether a server has used gzip although it was asked not to. */
export function isPacked({ headers }: Download): boolean {
  return /\b(?:x-)?gzip\b/i.test(headers['content-encoding'] ?? '')
}
