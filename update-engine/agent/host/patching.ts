import { hash } from 'node:crypto'
import type { FileHandle } from 'node:fs/promises'
import { withCode } from '../../release/failure.ts'
import { applyPatch, decodePatch, PATCH_BYTES_MAX, PATCH_FORMAT } from '../../release/patch.ts'
import type { Release } from '../../release/release.ts'
import { VERITY_BLOCK } from '../../slots/verity.ts'
import { readOptional } from '../checked.ts'
import type { Source } from '../source.ts'
import { readFully } from './device.ts'
import type { Running } from './machine.ts'
import { missingOf, rootOf, type Wanted } from './wanted.ts'

/**
 * `takePatch` fills `patched` of the wanted chunks, if the release has a patch for the running system, and returns the
 * bytes that it fetched. A chunk that does not come out right stays missing.
 *
 * @throws UpdateError
 */
export async function takePatch(
  {
    source,
    release,
    running,
    downloadMax,
  }: { source: Source; release: Release; running: Running; downloadMax: number },
  own: FileHandle,
  wanted: readonly Wanted[],
): Promise<number> {
  const file = release.patches?.find(
    ({ format, from }) => format === PATCH_FORMAT && from === running.rootHash,
  )
  const missingBytes = missingOf(wanted).reduce((sum, { blocks }) => sum + blocks * VERITY_BLOCK, 0)
  if (file === undefined || file.size > Math.min(missingBytes, PATCH_BYTES_MAX, downloadMax || missingBytes))
    return 0
  const path = `${rootOf(release).folder}/${file.name}`
  const what = `${source.name}/${path}`
  const bytes = await readOptional(source, path, file)
  // Mirrors that copy only known names lack the patch.
  if (bytes === undefined) return 0
  const patch = withCode('index', () => decodePatch(bytes, running.dataBlocks * VERITY_BLOCK, what))
  const old = patch.old.map(({ length }) => Buffer.alloc(length))
  for (const [index, { offset }] of patch.old.entries()) await readFully(own, old[index]!, offset)
  const result = applyPatch(patch, old)
  if (result !== undefined) handOut(result, wanted)
  return bytes.length
}

function handOut(result: Buffer, wanted: readonly Wanted[]): void {
  let at = 0
  for (const chunk of wanted) {
    if (chunk.seedOffset !== undefined) continue
    const bytes = result.subarray(at, at + chunk.blocks * VERITY_BLOCK)
    if (hash('sha256', bytes, 'buffer').equals(chunk.sha256)) chunk.patched = bytes
    at += bytes.length
  }
}
