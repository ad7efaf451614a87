import { execFile } from 'node:child_process'
import type { FileHandle } from 'node:fs/promises'
import { promisify } from 'node:util'
import { UserError } from '#lib/errors.ts'

const run = promisify(execFile)
const FLUSH_TIMEOUT_MS = 300_000

/** `readFully` fills the whole buffer, or throws. */
export async function readFully(file: FileHandle, bytes: Buffer, position: number): Promise<void> {
  for (let done = 0; done < bytes.length; ) {
    const { bytesRead } = await file.read(bytes, done, bytes.length - done, position + done)
    if (bytesRead === 0) throw new UserError(`the slot ends at byte ${position + done}, too early`)
    done += bytesRead
  }
}

/** Writes all of the bytes. */
export async function writeFully(file: FileHandle, bytes: Uint8Array, position: number): Promise<void> {
  for (let done = 0; done < bytes.length; ) {
    const { bytesWritten } = await file.write(bytes, done, bytes.length - done, position + done)
    done += bytesWritten
  }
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
    await run('blockdev', ['--flushbufs', path], { timeout: FLUSH_TIMEOUT_MS })
}
