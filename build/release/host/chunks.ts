import { open, readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { namesIn, readFully, readIfThere } from '#lib/host/files.ts'
import { type Chunk, CUT_RULE, Cutter } from '../../../update-engine/release/chunks.ts'
import { decodeEnvelope } from '../../../update-engine/release/envelope.ts'
import { decodeHead, decodePage } from '../../../update-engine/release/pages.ts'
import { RELEASE_FILE, releaseFolder } from '../../../update-engine/release/places.ts'
import { decodeRelease, type Release } from '../../../update-engine/release/release.ts'
import type { Cache } from '../../cache/host/cache.ts'
import { findRootImage } from '../../fs/host/erofs.ts'
import type { ChunkedImage } from '../diff.ts'

const READ_BYTES = 4 << 20

/** Reads the beginning of a file in large pieces, which are overwritten by the next one. */
export async function* readPieces(path: string, size: number): AsyncGenerator<Buffer> {
  await using file = await open(path, 'r')
  const buffer = Buffer.alloc(READ_BYTES)
  for (let done = 0; done < size;) {
    const piece = buffer.subarray(0, Math.min(buffer.length, size - done))
    await readFully(file, piece, done, path)
    yield piece
    done += piece.length
  }
}

/** The chunks of a release's root, by its index. */
export async function chunksOfRelease(folder: string, { root }: Pick<Release, 'root'>): Promise<Chunk[]> {
  const path = join(folder, root.index.name)
  const file = await readFile(path)
  const { pages } = decodeHead(file.subarray(0, root.index.headBytes), file.length, path)
  return pages.flatMap(page => decodePage(file.subarray(page.offset, page.offset + page.size), page, path))
}

/** `imageOfRelease` opens the root of a release for a comparison. */
export async function imageOfRelease(folder: string, release: Pick<Release, 'root'>): Promise<ChunkedImage> {
  const path = join(folder, release.root.name)
  const read = async (offset: number, length: number): Promise<Buffer> => {
    await using file = await open(path, 'r')
    const bytes = Buffer.alloc(length)
    await readFully(file, bytes, offset, path)
    return bytes
  }
  return { chunks: await chunksOfRelease(folder, release), read }
}

/** Reads a release document without verifying its signatures. */
export async function readRelease(folder: string): Promise<Release | undefined> {
  const file = join(folder, RELEASE_FILE)
  const bytes = await readIfThere(file)
  return bytes && decodeRelease(decodeEnvelope(bytes, file).payload, file)
}

/** The locally known hashes of the system that a machine runs. */
export interface KnownSystem {
  /** Hashes of its chunks, in hex. */
  chunks: ReadonlySet<string>
  /** Hashes of its boot files; none unless it is a release of the folder. */
  boot: ReadonlySet<string>
}

/** Finds the system of that root hash among the releases of a folder, and among what was built on this host. */
export async function findSystem(
  rootHash: string,
  source: string,
  cache: Cache,
  arch?: string,
): Promise<KnownSystem> {
  const above = dirname(join(source, releaseFolder('0.0.0', arch)))
  for (const name of await namesIn(above)) {
    const release = await readRelease(join(above, name))
    if (release?.root.verity.rootHash !== rootHash) continue
    const { vmlinuz, initrd } = release.boot
    const chunks = await chunksOfRelease(join(above, name), release)
    return { chunks: hashesOf(chunks), boot: new Set([vmlinuz.sha256, initrd.sha256]) }
  }
  const image = await findRootImage(rootHash, cache)
  const chunks: Chunk[] = []
  if (image !== undefined) {
    const cutter = new Cutter(CUT_RULE, chunk => chunks.push(chunk))
    for await (const piece of readPieces(image.path, image.dataSize)) cutter.update(piece)
    cutter.finish()
  }
  return { chunks: hashesOf(chunks), boot: new Set() }
}

function hashesOf(chunks: readonly Chunk[]): Set<string> {
  return new Set(chunks.map(({ sha256 }) => sha256.toString('hex')))
}
