import type { FileHandle } from 'node:fs/promises'
import { readFully as readAll } from '#lib/host/files.ts'
import { runTool } from '#lib/host/run.ts'

export { writeFully } from '#lib/host/files.ts'

const FLUSH_TIMEOUT_MS = 300_000

/** `readFully` fills the buffer from a slot. @throws UserError if the slot ends first */
export async function readFully(file: FileHandle, bytes: Buffer, position: number): Promise<void> {
  await readAll(file, bytes, position, 'the slot')
}

/** `sizeOf` returns the size in bytes of a block device, or of the file that replaces it in tests. */
export async function sizeOf(file: FileHandle): Promise<number> {
  const stats = await file.stat()
  if (!stats.isBlockDevice()) return stats.size
  // stat gives no size for a block device. Reads past the end return nothing, so a binary search finds the end.
  let low = 0
  let high = 2 ** 46
  const byte = Buffer.alloc(1)
  while (low < high) {
    const middle = Math.floor((low + high) / 2)
    const { bytesRead } = await file.read(byte, 0, 1, middle)
    if (bytesRead === 1) low = middle + 1
    else high = middle
  }
  return low
}

/** `forgetBuffers` drops the kernel's cache of a device, so that the next read goes to the disk. */
export async function forgetBuffers(path: string, file: FileHandle): Promise<void> {
  await file.sync()
  if ((await file.stat()).isBlockDevice())
    await runTool('blockdev', ['--flushbufs', path], { timeoutMs: FLUSH_TIMEOUT_MS })
}
