import type { FileHandle } from 'node:fs/promises'
import { readFully } from '#lib/host/files.ts'
import { VERITY_BLOCK, VerityHasher, type VerityParameters } from '../verity.ts'

const READ_BYTES = 1 << 20

/** Hashes `bytes` of a file from `offset` on. */
export async function hashRange(file: FileHandle, range: { offset: number; bytes: number }, salt: string) {
  const hasher = new VerityHasher(salt)
  const buffer = Buffer.alloc(READ_BYTES)
  for (let done = 0; done < range.bytes;) {
    const wanted = Math.min(buffer.length, range.bytes - done)
    await readFully(file, buffer.subarray(0, wanted), range.offset + done)
    hasher.update(buffer.subarray(0, wanted))
    done += wanted
  }
  return hasher.finish()
}

/** Checks data and stored tree against the root hash. Returns what is wrong, or undefined. */
export async function verifyRange(
  file: FileHandle,
  offset: number,
  parameters: VerityParameters,
): Promise<string | undefined> {
  const bytes = parameters.dataBlocks * VERITY_BLOCK
  const { tree, rootHash } = await hashRange(file, { offset, bytes }, parameters.salt)
  if (rootHash !== parameters.rootHash) return `the data hashes to ${rootHash}, not to ${parameters.rootHash}`
  const stored = Buffer.alloc(tree.length)
  await readFully(file, stored, offset + bytes)
  for (let at = 0; at < tree.length; at += VERITY_BLOCK) {
    if (Buffer.compare(tree.subarray(at, at + VERITY_BLOCK), stored.subarray(at, at + VERITY_BLOCK)) !== 0) {
      return `hash block ${at / VERITY_BLOCK} of the tree is wrong`
    }
  }
  return undefined
}
