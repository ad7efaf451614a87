import { dirname } from 'node:path'
import { errorCode, UserError } from '#lib/errors.ts'
import type { Progress } from '#lib/progress.ts'
import { type ChunkedImage, diffImages } from '../diff.ts'
import { imageOfRelease } from './chunks.ts'
import type { StoredRelease } from './folder.ts'

/** Machines that are further behind fetch chunks. */
const RELEASES_BACK = 3

/**
 * `makePatches` compares an image with the last releases before it, and returns the patches by their root hashes.
 *
 * @param earlier by rising version
 */
export async function makePatches(
  image: ChunkedImage,
  earlier: readonly StoredRelease[],
  { progress, signal }: { progress: Progress; signal?: AbortSignal | undefined },
): Promise<Map<string, Buffer>> {
  const patches = new Map<string, Buffer>()
  for (const { file, release } of earlier.slice(-RELEASES_BACK)) {
    signal?.throwIfAborted()
    const task = progress.begin(`Comparing with release ${release.version}`)
    try {
      const patch = await diffImages(await imageOfRelease(dirname(file), release), image)
      if (patch !== undefined) patches.set(release.root.verity.rootHash, patch)
      task.end(patch ? `a patch of ${Math.ceil(patch.length / 1000)} kB` : 'its machines fetch chunks')
    } catch (error) {
      // Operators delete old images to make room, and that must not hold up a release.
      if (!(error instanceof UserError) && errorCode(error) !== 'ENOENT') throw error
      task.end('its image is missing or incomplete here, so its machines fetch chunks')
    }
  }
  return patches
}
