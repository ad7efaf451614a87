import { hash } from 'node:crypto'

/**
 * The Merkle tree of dm-verity, format 1 without superblock (kernel: Documentation/admin-guide/device-mapper/
 * verity.rst): blocks of 4096 bytes, SHA-256 of salt then block, 128 hashes to a hash block, levels stored from the
 * root down. Computed here rather than by a tool because slots are also checked offline, on disks of any origin.
 */

/** Bytes of a data block and of a hash block. */
export const VERITY_BLOCK = 4096
const DIGEST_BYTES = 32
const HASHES_PER_BLOCK = VERITY_BLOCK / DIGEST_BYTES

/** The parameters that the kernel needs to check a root file system; each is on the kernel command line. */
export interface VerityParameters {
  /** 64 hex digits. */
  rootHash: string
  /** 64 hex digits. */
  salt: string
  /** Blocks of data; the tree starts right behind them. */
  dataBlocks: number
}

/** Levels of hashes over `dataBlocks` blocks, from the leaves up, each in hash blocks; none over a single block. */
function levelSizes(dataBlocks: number): number[] {
  const sizes: number[] = []
  for (let count = dataBlocks; count > 1;) {
    count = Math.ceil(count / HASHES_PER_BLOCK)
    sizes.push(count)
  }
  return sizes
}

/** Bytes of the tree over that many blocks of data. */
export function treeBytes(dataBlocks: number): number {
  return levelSizes(dataBlocks).reduce((sum, size) => sum + size, 0) * VERITY_BLOCK
}

/** Collects blocks in order and yields the tree. */
export class VerityHasher {
  /** The salt, and behind it the block that is hashed. */
  readonly #salted: Buffer
  /** Hashes of the data, one behind the other: as values of their own they would take ten times the memory. */
  #leaves = Buffer.alloc(VERITY_BLOCK)
  #count = 0

  constructor(saltHex: string) {
    const salt = Buffer.from(saltHex, 'hex')
    if (salt.length * 2 !== saltHex.length) throw new Error('the salt is not hexadecimal')
    this.#salted = Buffer.concat([salt], salt.length + VERITY_BLOCK)
  }

  /** Adds data; its length must be a multiple of the block size. */
  update(bytes: Uint8Array): void {
    if (bytes.length % VERITY_BLOCK !== 0)
      throw new Error(`${bytes.length} bytes are not whole verity blocks`)
    for (let at = 0; at < bytes.length; at += VERITY_BLOCK) {
      if (this.#count * DIGEST_BYTES === this.#leaves.length)
        this.#leaves = Buffer.concat([this.#leaves], this.#leaves.length * 2)
      this.#hash(bytes.subarray(at, at + VERITY_BLOCK)).copy(this.#leaves, this.#count * DIGEST_BYTES)
      this.#count++
    }
  }

  /** The tree as stored behind the data, and its root. */
  finish(): { tree: Buffer; rootHash: string; dataBlocks: number } {
    if (this.#count === 0) throw new Error('no data to verify')
    const tree = Buffer.alloc(treeBytes(this.#count))
    let digests = this.#leaves.subarray(0, this.#count * DIGEST_BYTES)
    let end = tree.length
    for (const blocks of levelSizes(this.#count)) {
      const level = tree.subarray(end - blocks * VERITY_BLOCK, end)
      digests.copy(level)
      digests = Buffer.alloc(blocks * DIGEST_BYTES)
      for (let block = 0; block < blocks; block++)
        this.#hash(level.subarray(block * VERITY_BLOCK, (block + 1) * VERITY_BLOCK)).copy(
          digests,
          block * DIGEST_BYTES,
        )
      end -= level.length
    }
    return { tree, rootHash: digests.toString('hex'), dataBlocks: this.#count }
  }

  #hash(block: Uint8Array): Buffer {
    this.#salted.set(block, this.#salted.length - VERITY_BLOCK)
    return hash('sha256', this.#salted, 'buffer')
  }
}
