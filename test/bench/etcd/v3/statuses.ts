/** The fields of HPACK's static table have the indexes below this one. None of them is gRPC's status. */
const DYNAMIC_FIRST = 62
/** The name `grpc-status` as it is, and in HPACK's Huffman code. */
const NAMES = [Buffer.from('grpc-status'), Buffer.from('9acac8b21234da8f', 'hex')]

/**
 * `StatusReader` finds `grpc-status` in the header blocks (RFC 7541) of one connection, and decodes nothing else. It
 * evicts nothing from its table: indexes count from the newest entry, and a server does not name an evicted one.
 */
export class StatusReader {
  /** An entry is the status that a field holds, or undefined for a field of another name. */
  readonly #table: (string | undefined)[] = []
  #bytes: Buffer = Buffer.alloc(0)
  #at = 0

  /** `read` returns the status in a block, if it has one. */
  read(bytes: Buffer, start: number, end: number): string | undefined {
    this.#bytes = bytes
    this.#at = start
    let status: string | undefined
    while (this.#at < end) status = this.#field() ?? status
    return status
  }

  #field(): string | undefined {
    const first = this.#bytes[this.#at]!
    if (first & 0x80) return this.#entry(this.#integer(0x7f))
    const isKept = (first & 0x40) !== 0
    const isTableSize = !isKept && (first & 0x20) !== 0
    const index = this.#integer(isKept ? 0x3f : isTableSize ? 0x1f : 0x0f)
    if (isTableSize) return undefined
    const isStatus = index === 0 ? this.#isStatusName() : this.#entry(index) !== undefined
    const start = this.#skipString()
    // Encoders leave one or two digits as they are, because Huffman's code would be no shorter.
    const status = isStatus ? this.#bytes.toString('latin1', start, this.#at) : undefined
    if (isKept) this.#table.push(status)
    return status
  }

  #entry(index: number): string | undefined {
    return index < DYNAMIC_FIRST ? undefined : this.#table[this.#table.length - 1 - (index - DYNAMIC_FIRST)]
  }

  #isStatusName(): boolean {
    const start = this.#skipString()
    for (const name of NAMES) {
      if (name.length !== this.#at - start) continue
      let same = 0
      while (same < name.length && name[same] === this.#bytes[start + same]) same++
      if (same === name.length) return true
    }
    return false
  }

  /** `#skipString` returns where the string's bytes begin. */
  #skipString(): number {
    const length = this.#integer(0x7f)
    this.#at += length
    return this.#at - length
  }

  #integer(mask: number): number {
    let value = this.#bytes[this.#at++]! & mask
    if (value < mask) return value
    for (let shift = 0; ; shift += 7) {
      const byte = this.#bytes[this.#at++] ?? 0
      value += (byte & 0x7f) << shift
      if (byte < 0x80) return value
    }
  }
}
