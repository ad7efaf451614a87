import { createHash } from 'node:crypto'
import { UserError } from '#lib/errors.ts'
import { type Chunk, CUT_RULE, type CutRule } from './chunks.ts'

/**
 * The index of an image, `root.idx`: a head, and the chunks in pages. A machine makes most pages from what it runs
 * already, knows them by their hashes in the head, and fetches the others. Integers are little endian.
 *
 *   head  "ORLIDX1\0" · u32 blocks · u8 cutBits · u8 chunkBlocksMax · u16 0 · u32 pages
 *         each page: u16 chunks · u16 blocks · SHA-256 of the page
 *   page  each chunk: u8 blocks · SHA-256 of its bytes
 */

const MAGIC = Buffer.from('ORLIDX1\0', 'latin1')
const HEAD_BYTES = 20
const PAGE_ENTRY_BYTES = 36
const CHUNK_BYTES = 33
const PAGE_CHUNKS_MAX = 256
/** A page ends after a chunk whose first hash byte has these bits clear: every 64 chunks on average. */
const PAGE_MASK = 0x3f

/** `Page` holds a page's entry in the index head. */
export interface Page {
  chunks: number
  blocks: number
  sha256: Buffer
  /** Byte offset of the page in the file. */
  offset: number
  size: number
}

export interface IndexHead {
  blocks: number
  rule: CutRule
  pages: Page[]
}

/** Gathers chunks into pages. */
export class PageCutter {
  readonly #add: (chunks: Chunk[]) => void
  #chunks: Chunk[] = []

  constructor(add: (chunks: Chunk[]) => void) {
    this.#add = add
  }

  add(chunk: Chunk): void {
    this.#chunks.push(chunk)
    if ((chunk.sha256[0]! & PAGE_MASK) === 0 || this.#chunks.length === PAGE_CHUNKS_MAX) this.finish()
  }

  finish(): void {
    if (this.#chunks.length === 0) return
    const chunks = this.#chunks
    this.#chunks = []
    this.#add(chunks)
  }
}

/** The bytes of a page. */
export function encodePage(chunks: readonly Chunk[]): Buffer {
  const page = Buffer.alloc(chunks.length * CHUNK_BYTES)
  for (const [index, { blocks, sha256 }] of chunks.entries()) {
    page.writeUInt8(blocks, index * CHUNK_BYTES)
    sha256.copy(page, index * CHUNK_BYTES + 1)
  }
  return page
}

/** Head and whole file for the chunks of an image. */
export function encodeIndex(
  chunks: readonly Chunk[],
  rule: CutRule = CUT_RULE,
): { head: Buffer; file: Buffer } {
  const pages: { bytes: Buffer; blocks: number; count: number }[] = []
  const cutter = new PageCutter(of => {
    pages.push({ bytes: encodePage(of), blocks: blocksOf(of), count: of.length })
  })
  for (const chunk of chunks) cutter.add(chunk)
  cutter.finish()
  const head = Buffer.alloc(HEAD_BYTES + pages.length * PAGE_ENTRY_BYTES)
  MAGIC.copy(head)
  head.writeUInt32LE(blocksOf(chunks), 8)
  head.writeUInt8(rule.cutBits, 12)
  head.writeUInt8(rule.chunkBlocksMax, 13)
  head.writeUInt32LE(pages.length, 16)
  for (const [index, { bytes, blocks, count }] of pages.entries()) {
    const at = HEAD_BYTES + index * PAGE_ENTRY_BYTES
    head.writeUInt16LE(count, at)
    head.writeUInt16LE(blocks, at + 2)
    sha256Of(bytes).copy(head, at + 4)
  }
  return { head, file: Buffer.concat([head, ...pages.map(({ bytes }) => bytes)]) }
}

/** `decodeHead` parses a head whose hash the caller has verified, and computes page offsets. @throws UserError */
export function decodeHead(head: Buffer, fileBytes: number, what: string): IndexHead {
  if (head.length < HEAD_BYTES || !head.subarray(0, MAGIC.length).equals(MAGIC))
    throw new UserError(`${what} is not an image index`)
  const count = head.readUInt32LE(16)
  const rule = { cutBits: head.readUInt8(12), chunkBlocksMax: head.readUInt8(13) }
  if (rule.cutBits > 16 || rule.chunkBlocksMax === 0)
    throw new UserError(`${what} uses an unknown chunking rule`)
  if (head.length !== HEAD_BYTES + count * PAGE_ENTRY_BYTES)
    throw new UserError(`${what} has a head of ${head.length} bytes for ${count} pages`)
  const pages: Page[] = []
  let offset = head.length
  for (let at = HEAD_BYTES; at < head.length; at += PAGE_ENTRY_BYTES) {
    const chunks = head.readUInt16LE(at)
    const blocks = head.readUInt16LE(at + 2)
    if (chunks === 0 || chunks > PAGE_CHUNKS_MAX || blocks < chunks || blocks > chunks * rule.chunkBlocksMax)
      throw new UserError(`${what}: page ${pages.length} has ${chunks} chunks of ${blocks} blocks`)
    const size = chunks * CHUNK_BYTES
    pages.push({ chunks, blocks, sha256: head.subarray(at + 4, at + PAGE_ENTRY_BYTES), offset, size })
    offset += size
  }
  const blocks = head.readUInt32LE(8)
  if (offset !== fileBytes || blocksOf(pages) !== blocks)
    throw new UserError(
      `${what} does not add up: ${offset} of ${fileBytes} bytes, ${blocksOf(pages)} of ${blocks} blocks`,
    )
  return { blocks, rule, pages }
}

/** `decodePage` checks a page against its hash in the head and returns its chunks. @throws UserError */
export function decodePage(bytes: Buffer, page: Page, what: string): Chunk[] {
  if (bytes.length !== page.size || !sha256Of(bytes).equals(page.sha256))
    throw new UserError(`${what}: the page at byte ${page.offset} is damaged`)
  const chunks: Chunk[] = []
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES)
    chunks.push({ blocks: bytes.readUInt8(at), sha256: bytes.subarray(at + 1, at + CHUNK_BYTES) })
  if (blocksOf(chunks) !== page.blocks || chunks.some(({ blocks }) => blocks === 0))
    throw new UserError(`${what}: the page at byte ${page.offset} has the wrong number of blocks`)
  return chunks
}

function blocksOf(parts: readonly { blocks: number }[]): number {
  return parts.reduce((sum, { blocks }) => sum + blocks, 0)
}

function sha256Of(bytes: Uint8Array): Buffer {
  return createHash('sha256').update(bytes).digest()
}
