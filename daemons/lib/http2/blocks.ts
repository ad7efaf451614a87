import { HeaderList } from './fields.ts'
import { ConnectionError, ERROR, FLAG, FRAME } from './frame.ts'
import { HpackDecoder } from './hpack.ts'
import type { Http2Limits } from './limits.ts'
import type { FrameReader } from './reader.ts'

const EMPTY = Buffer.alloc(0)

/** `HeaderBlocks` joins HEADERS and CONTINUATION frames, and decodes them. */
export class HeaderBlocks {
  /** The stream whose block is incomplete, or 0. No other frame may come between the pieces (RFC 9113 §6.10). */
  openId = 0
  /** The latest block ends its stream. */
  endsStream = false
  readonly #limits: Http2Limits
  readonly #decoder = new HpackDecoder()
  #pieces: Buffer = EMPTY
  #length = 0

  constructor(limits: Http2Limits) {
    this.#limits = limits
  }

  /** The memory of the incomplete block. */
  get heldBytes(): number {
    return this.#pieces.length
  }

  /** `add` takes the current frame, and returns the fields if it completes a block. @throws ConnectionError */
  add({ type, flags, streamId, bytes, start, end }: FrameReader): HeaderList | undefined {
    const isLast = (flags & FLAG.endHeaders) !== 0
    if (type === FRAME.headers) {
      this.endsStream = (flags & FLAG.endStream) !== 0
      if (isLast) return this.#decode(bytes, start, end)
    }
    this.#append(bytes, start, end)
    this.openId = isLast ? 0 : streamId
    if (!isLast) return undefined
    const list = this.#decode(this.#pieces, 0, this.#length)
    this.clear()
    return list
  }

  /** `clear` frees the incomplete block. */
  clear(): void {
    this.#pieces = EMPTY
    this.#length = 0
  }

  #append(bytes: Buffer, start: number, end: number): void {
    const length = this.#length + end - start
    const { headerBlockBytesMax } = this.#limits
    if (length > headerBlockBytesMax)
      throw new ConnectionError(
        ERROR.enhanceYourCalm,
        `header block is larger than ${headerBlockBytesMax} bytes`,
      )
    if (length > this.#pieces.length)
      this.#pieces = Buffer.concat([this.#pieces], Math.min(2 * length, headerBlockBytesMax))
    bytes.copy(this.#pieces, this.#length, start, end)
    this.#length = length
  }

  #decode(bytes: Buffer, start: number, end: number): HeaderList {
    const list = new HeaderList(this.#limits.headerListBytesMax)
    this.#decoder.decode(bytes, start, end, list)
    return list
  }
}
