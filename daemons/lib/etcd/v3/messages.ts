/** gRPC puts a flag for compression and a 32-bit length before each message. */
const PREFIX_BYTES = 5

/** `withPrefix` returns a message as it is sent. */
export function withPrefix(message: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(PREFIX_BYTES + message.length)
  bytes[0] = 0
  bytes.writeUInt32BE(message.length, 1)
  bytes.set(message, PREFIX_BYTES)
  return bytes
}

/** A `MessageReader` cuts a server's stream into messages. It copies a byte at most twice. */
export class MessageReader {
  readonly #bytesMax: number
  #chunks: Buffer[] = []
  #held = 0
  /** Nothing can be read before this many bytes are held. */
  #needed = PREFIX_BYTES

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** `isPartial` is true within a message. */
  get isPartial(): boolean {
    return this.#held > 0
  }

  /**
   * `push` takes the next bytes and returns the messages that they complete.
   *
   * @throws RangeError for a message that is too large or compressed
   */
  push(chunk: Buffer): Buffer[] {
    this.#chunks.push(chunk)
    this.#held += chunk.length
    if (this.#held < this.#needed) return []
    let rest = this.#chunks.length === 1 ? chunk : Buffer.concat(this.#chunks)
    const messages: Buffer[] = []
    for (;;) {
      this.#needed = PREFIX_BYTES + (rest.length < PREFIX_BYTES ? 0 : this.#lengthOf(rest))
      if (rest.length < this.#needed) break
      messages.push(rest.subarray(PREFIX_BYTES, this.#needed))
      rest = rest.subarray(this.#needed)
    }
    this.#chunks = rest.length === 0 ? [] : [rest]
    this.#held = rest.length
    return messages
  }

  #lengthOf(bytes: Buffer): number {
    if (bytes[0] !== 0)
      throw new RangeError('grpc: the server sent a compressed message, which was not offered')
    const length = bytes.readUInt32BE(1)
    if (length <= this.#bytesMax) return length
    throw new RangeError(`grpc: received message larger than max (${length} vs. ${this.#bytesMax})`)
  }
}
