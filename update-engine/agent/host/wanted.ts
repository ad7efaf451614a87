import { hash } from 'node:crypto'
import type { FileHandle } from 'node:fs/promises'
import { type Chunk, CUT_RULE } from '../../release/chunks.ts'
import { UpdateError, withCode } from '../../release/failure.ts'
import { decodeHead, decodePage, type IndexHead } from '../../release/pages.ts'
import { releaseFolder } from '../../release/places.ts'
import type { Release, ReleaseRoot } from '../../release/release.ts'
import { VERITY_BLOCK } from '../../slots/verity.ts'
import { fetchChecked, groupParts } from '../checked.ts'
import { Seed } from '../seed.ts'
import { joinRanges, type Source } from '../source.ts'
import { readFully } from './device.ts'

const READ_BYTES = 1024 * 1024

/** A chunk of the new image, and where it comes from. */
export interface Wanted extends Chunk {
  /** Byte offset in the new image. */
  offset: number
  /** Byte offset in the running slot; undefined if that slot lacks the chunk. */
  seedOffset: number | undefined
  /** An earlier attempt has already written the chunk. Only chunks that the running slot lacks get this flag. */
  isThere: boolean
  /** A patch has made these bytes, and their hash is right. */
  patched?: Buffer
  /** A patch has written the chunk to its offset in this file, and its hash is right. */
  stagedIn?: FileHandle
}

/** A file system of a release, and the folder in which it is. */
export interface Image {
  folder: string
  root: ReleaseRoot
}

/** The file system that goes into a slot. */
export function rootOf({ version, arch, root }: Release): Image {
  return { folder: releaseFolder(version, arch), root }
}

/** `readSeed` splits the running slot's data into chunks. */
export async function readSeed(slot: FileHandle, dataBlocks: number): Promise<Seed> {
  const seed = new Seed(CUT_RULE)
  const buffer = Buffer.alloc(READ_BYTES)
  for (let at = 0; at < dataBlocks * VERITY_BLOCK; at += READ_BYTES) {
    const bytes = buffer.subarray(0, Math.min(READ_BYTES, dataBlocks * VERITY_BLOCK - at))
    await readFully(slot, bytes, at)
    seed.update(bytes)
  }
  seed.finish()
  return seed
}

async function readHead(source: Source, { folder, root }: Image): Promise<IndexHead> {
  const { index } = root
  const path = `${folder}/${index.name}`
  const what = `${source.name}/${path}`
  const part = { offset: 0, length: index.headBytes, sha256: Buffer.from(index.headSha256, 'hex') }
  const bytes = await fetchChecked(source, path, [part], {
    code: 'index',
    describe: () => 'the head is damaged',
  })
  const head = withCode('index', () => decodeHead(bytes, index.size, what))
  if (head.blocks !== root.verity.dataBlocks)
    throw new UpdateError(
      'index',
      `${what} lists ${head.blocks} blocks, but the release has ${root.verity.dataBlocks}`,
    )
  return head
}

/** `listWanted` lists all chunks of the new image. It fetches only the index pages that the running slot lacks. */
export async function listWanted(source: Source, image: Image, seed: Seed): Promise<Wanted[]> {
  const head = await readHead(source, image)
  const path = `${image.folder}/${image.root.index.name}`
  const missing = head.pages
    .filter(({ sha256 }) => seed.page(sha256) === undefined)
    .map(({ offset, size, sha256 }) => ({ offset, length: size, sha256 }))
  const describe = (offset: number): string => `the page at byte ${offset} is damaged`
  const fetched = new Map<number, Buffer>()
  for (const [range, pages] of groupParts(joinRanges(missing), missing)) {
    const bytes = await fetchChecked(source, path, pages, { code: 'index', describe })
    for (const { offset, length } of pages) {
      const at = offset - range.offset
      // The page is copied so that it does not keep the whole fetched range in memory.
      fetched.set(offset, Buffer.from(bytes.subarray(at, at + length)))
    }
  }
  const wanted: Wanted[] = []
  let offset = 0
  for (const page of head.pages) {
    const bytes = seed.page(page.sha256) ?? fetched.get(page.offset)!
    for (const chunk of withCode('index', () => decodePage(bytes, page, `${source.name}/${path}`))) {
      wanted.push({ ...chunk, offset, seedOffset: seed.find(chunk), isThere: false })
      offset += chunk.blocks * VERITY_BLOCK
    }
  }
  return wanted
}

/** `findWritten` marks chunks that an earlier attempt wrote. It reads the disk, since a journal could be wrong. */
export async function findWritten(target: FileHandle, wanted: readonly Wanted[]): Promise<void> {
  const buffer = Buffer.alloc(CUT_RULE.chunkBlocksMax * VERITY_BLOCK)
  for (const chunk of wanted) {
    if (chunk.seedOffset !== undefined) continue
    const bytes = buffer.subarray(0, chunk.blocks * VERITY_BLOCK)
    await readFully(target, bytes, chunk.offset)
    chunk.isThere = hash('sha256', bytes, 'buffer').equals(chunk.sha256)
  }
}

/** `missingOf` returns the chunks that must be fetched. */
export function missingOf(wanted: readonly Wanted[]): Wanted[] {
  return wanted.filter(
    ({ seedOffset, isThere, patched, stagedIn }) =>
      seedOffset === undefined && !isThere && !patched && !stagedIn,
  )
}
