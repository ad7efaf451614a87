import { hash } from 'node:crypto'
import { crc32 } from 'node:zlib'
import { VERITY_BLOCK } from '../slots/verity.ts'

/**
 * `CutRule` defines how an image is split into chunks. Boundaries depend on block content alone, so data that has moved
 * by whole blocks is split the same way.
 */
export interface CutRule {
  /** A chunk ends after a block whose CRC-32 has this many low zero bits: every 2^cutBits blocks on average. */
  cutBits: number
  chunkBlocksMax: number
}

/** Chunks average 8 KiB. Smaller ones cost more index than they save, and larger ones carry more unchanged data. */
export const CUT_RULE: CutRule = { cutBits: 1, chunkBlocksMax: 8 }

export interface Chunk {
  blocks: number
  sha256: Buffer
}

/** Cuts blocks, given in order, into chunks. */
export class Cutter {
  readonly #mask: number
  readonly #add: (chunk: Chunk) => void
  /** `#begun` buffers the current chunk to hash it in one call. Incremental hashers are a hundred times its size. */
  readonly #begun: Buffer
  #bytes = 0

  constructor({ cutBits, chunkBlocksMax }: CutRule, add: (chunk: Chunk) => void) {
    this.#mask = 2 ** cutBits - 1
    this.#begun = Buffer.alloc(chunkBlocksMax * VERITY_BLOCK)
    this.#add = add
  }

  /** Adds data; its length must be a multiple of the block size. */
  update(bytes: Uint8Array): void {
    if (bytes.length % VERITY_BLOCK !== 0) throw new Error(`${bytes.length} bytes are not whole blocks`)
    for (let at = 0; at < bytes.length; at += VERITY_BLOCK) {
      const block = bytes.subarray(at, at + VERITY_BLOCK)
      this.#begun.set(block, this.#bytes)
      this.#bytes += VERITY_BLOCK
      if ((crc32(block) & this.#mask) === 0 || this.#bytes === this.#begun.length) this.finish()
    }
  }

  finish(): void {
    if (this.#bytes === 0) return
    const blocks = this.#bytes / VERITY_BLOCK
    const sha256 = hash('sha256', this.#begun.subarray(0, this.#bytes), 'buffer')
    this.#bytes = 0
    this.#add({ blocks, sha256 })
  }
}
