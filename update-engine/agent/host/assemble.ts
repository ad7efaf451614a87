import type { FileHandle } from 'node:fs/promises'
import { failpoint } from '#lib/failpoint.ts'
import { writeFully } from '#lib/host/files.ts'
import { UpdateError } from '../../release/failure.ts'
import { VERITY_BLOCK, VerityHasher, type VerityParameters } from '../../slots/verity.ts'
import { readFully } from './device.ts'
import type { ChunkStream } from './stream.ts'
import type { Wanted } from './wanted.ts'

/** `assemble` builds and writes at most this many bytes at a time. */
const BATCH_BYTES = 1024 * 1024
/** `DIRTY_BYTES_MAX` limits unsynced data. More would only fill memory and delay other processes' writes. */
const DIRTY_BYTES_MAX = 16 * 1024 * 1024

export interface Assembly {
  wanted: readonly Wanted[]
  running: FileHandle
  target: FileHandle
  stream: ChunkStream
  verity: VerityParameters
  /** `progress` receives the completed fraction, from 0 to 1. */
  progress: (part: number) => void
}

/**
 * `assemble` writes the image into its slot, followed by the hash tree. It skips data that is already in place, which
 * resumes an interrupted attempt and saves disk writes.
 */
export async function assemble(assembly: Assembly): Promise<void> {
  const { wanted, target, verity, progress } = assembly
  const hasher = new VerityHasher(verity.salt)
  const old = Buffer.alloc(BATCH_BYTES)
  const fresh = Buffer.alloc(BATCH_BYTES)
  let dirty = 0
  for (const batch of batchesOf(wanted)) {
    const { offset } = batch[0]!
    const bytes = bytesOf(batch)
    await readFully(target, old.subarray(0, bytes), offset)
    await fill(batch, fresh.subarray(0, bytes), old, assembly)
    hasher.update(fresh.subarray(0, bytes))
    if (!fresh.subarray(0, bytes).equals(old.subarray(0, bytes))) {
      await writeFully(target, fresh.subarray(0, bytes), offset)
      dirty += bytes
      failpoint('update.wrote')
    }
    if (dirty >= DIRTY_BYTES_MAX) {
      await target.datasync()
      dirty = 0
    }
    progress((offset + bytes) / (verity.dataBlocks * VERITY_BLOCK))
  }
  const { tree, rootHash } = hasher.finish()
  if (rootHash !== verity.rootHash)
    throw new UpdateError(
      'readBack',
      `the assembled image has the root hash ${rootHash}, not ${verity.rootHash}`,
      'the release is broken and must be rebuilt',
    )
  await writeFully(target, tree, verity.dataBlocks * VERITY_BLOCK)
  await target.datasync()
  failpoint('update.data')
}

async function fill(
  batch: readonly Wanted[],
  fresh: Buffer,
  old: Buffer,
  { running, stream }: Assembly,
): Promise<void> {
  const start = batch[0]!.offset
  for (let index = 0; index < batch.length; index++) {
    const chunk = batch[index]!
    const at = chunk.offset - start
    let bytes = chunk.blocks * VERITY_BLOCK
    if (chunk.isThere) old.copy(fresh, at, at, at + bytes)
    else if (chunk.stagedIn) await readFully(chunk.stagedIn, fresh.subarray(at, at + bytes), chunk.offset)
    else if (chunk.seedOffset === undefined) (chunk.patched ?? (await stream.take(chunk))).copy(fresh, at)
    else {
      // The running slot has most data in the same order, so adjacent chunks are read in one call.
      for (; batch[index + 1]?.seedOffset === chunk.seedOffset + bytes; index++)
        bytes += batch[index + 1]!.blocks * VERITY_BLOCK
      await readFully(running, fresh.subarray(at, at + bytes), chunk.seedOffset)
    }
  }
}

function* batchesOf(wanted: readonly Wanted[]): Generator<Wanted[]> {
  let batch: Wanted[] = []
  let bytes = 0
  for (const chunk of wanted) {
    const own = chunk.blocks * VERITY_BLOCK
    if (bytes + own > BATCH_BYTES) {
      yield batch
      batch = []
      bytes = 0
    }
    batch.push(chunk)
    bytes += own
  }
  if (batch.length > 0) yield batch
}

function bytesOf(batch: readonly Wanted[]): number {
  return batch.reduce((sum, { blocks }) => sum + blocks * VERITY_BLOCK, 0)
}
