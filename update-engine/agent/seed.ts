import { createHash } from 'node:crypto'
import { type Chunk, type CutRule, Cutter } from '../release/chunks.ts'
import { encodePage, PageCutter } from '../release/pages.ts'
import { VERITY_BLOCK } from '../slots/verity.ts'

/** `Seed` indexes the running slot: it holds each chunk's offset, and the pages that the slot's index would have. */
export class Seed {
  /** Hash of a chunk → where it begins. */
  readonly #chunks = new Map<string, number>()
  /** `#pages` maps a page's hash to the page. Entries are short, to save memory. */
  readonly #pages = new Map<string, Buffer>()
  readonly #cutter: Cutter
  readonly #pageCutter: PageCutter
  #bytes = 0

  constructor(rule: CutRule) {
    this.#pageCutter = new PageCutter(chunks => {
      const page = encodePage(chunks)
      this.#pages.set(keyOf(createHash('sha256').update(page).digest()), page)
    })
    this.#cutter = new Cutter(rule, chunk => {
      const key = keyOf(chunk.sha256)
      if (!this.#chunks.has(key)) this.#chunks.set(key, this.#bytes)
      this.#bytes += chunk.blocks * VERITY_BLOCK
      this.#pageCutter.add(chunk)
    })
  }

  update(bytes: Uint8Array): void {
    this.#cutter.update(bytes)
  }

  finish(): void {
    this.#cutter.finish()
    this.#pageCutter.finish()
  }

  /** `find` returns the chunk's offset in the slot, or undefined if the slot lacks it. */
  find({ sha256 }: Chunk): number | undefined {
    return this.#chunks.get(keyOf(sha256))
  }

  page(sha256: Buffer): Buffer | undefined {
    return this.#pages.get(keyOf(sha256))
  }
}

/** `keyOf` encodes a hash as 32 one-byte characters, half the size of hex. */
function keyOf(sha256: Buffer): string {
  return sha256.toString('latin1')
}
