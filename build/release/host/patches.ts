import { readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { errorCode, UserError } from '#lib/errors.ts'
import { collectGarbage } from '#lib/host/collect.ts'
import type { Progress } from '#lib/progress.ts'
import { type ChunkedImage, diffImages } from '../diff.ts'
import { Differ, type PatchFile, patchesOfInitrd, patchesOfRoot, readableOf } from '../diff2.ts'
import { imageOfRelease } from './chunks.ts'
import type { StoredRelease } from './folder.ts'

/** Machines that are further behind fetch chunks. */
const RELEASES_BACK = 3
const INCOMPLETE = 'its image is missing or incomplete here, so its machines fetch chunks'

interface Context {
  progress: Progress
  signal?: AbortSignal | undefined
}

/**
 * `makeAllPatches` yields the patches of both formats from the last releases, for root and initrd. Of two patches from
 * the same root, the one that today's agent takes comes first.
 *
 * @param earlier by rising version
 */
export async function* makeAllPatches(
  { image, initrd }: { image: ChunkedImage; initrd: Buffer },
  earlier: readonly StoredRelease[],
  { progress, signal }: Context,
): AsyncGenerator<PatchFile> {
  const differ = new Differ(readableOf(interruptible(image, signal)))
  const seen = new Set<string>()
  const isFirst = (from: string): boolean => seen.size < seen.add(from).size
  for (const { file, release } of earlier.slice(-RELEASES_BACK)) {
    signal?.throwIfAborted()
    const task = progress.begin(`Comparing with release ${release.version}`)
    const made: PatchFile[] = []
    const { rootHash } = release.root.verity
    const { name, sha256 } = release.boot.initrd
    const isWhole = await unlessDeleted(async () => {
      if (isFirst(rootHash)) {
        // The unpacked parts of the release before must not lie in memory beside those of this one.
        collectGarbage()
        const before = interruptible(await imageOfRelease(dirname(file), release), signal)
        made.push(...(await patchesOfRoot(before, rootHash, image, differ)))
      }
      if (isFirst(sha256))
        made.push(...(await patchesOfInitrd(await readFile(join(dirname(file), name)), initrd)))
    })
    const sizes = made.map(({ bytes }) => Math.ceil(bytes.length / 1000))
    if (sizes.length > 0)
      task.end(`${sizes.length === 1 ? 'a patch' : 'patches'} of ${sizes.join(' and ')} kB`)
    else task.end(isWhole ? 'its machines fetch chunks' : INCOMPLETE)
    yield* made
  }
}

/**
 * `makePatches` compares an image with the last releases before it, and returns the patches of format 1 by their root
 * hashes.
 *
 * @param earlier by rising version
 */
export async function makePatches(
  image: ChunkedImage,
  earlier: readonly StoredRelease[],
  { progress, signal }: Context,
): Promise<Map<string, Buffer>> {
  const patches = new Map<string, Buffer>()
  for (const { file, release } of earlier.slice(-RELEASES_BACK)) {
    signal?.throwIfAborted()
    const task = progress.begin(`Comparing with release ${release.version}`)
    const isWhole = await unlessDeleted(async () => {
      const patch = await diffImages(await imageOfRelease(dirname(file), release), image)
      if (patch !== undefined) patches.set(release.root.verity.rootHash, patch)
    })
    task.end(isWhole ? undefined : INCOMPLETE)
  }
  return patches
}

/** `unlessDeleted` returns false if a file was missing or cut short. Operators delete old images to make room. */
async function unlessDeleted(work: () => Promise<void>): Promise<boolean> {
  try {
    await work()
    return true
  } catch (error) {
    if (!(error instanceof UserError) && errorCode(error) !== 'ENOENT') throw error
    return false
  }
}

/** `interruptible` makes each read look at the signal, since one comparison can take a minute. */
function interruptible(image: ChunkedImage, signal: AbortSignal | undefined): ChunkedImage {
  const read: ChunkedImage['read'] = async (offset, length) => {
    signal?.throwIfAborted()
    return await image.read(offset, length)
  }
  return { ...image, read }
}
