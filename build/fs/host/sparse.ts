import { type FileHandle, open } from 'node:fs/promises'
import { readFully, writeFully } from '#lib/host/files.ts'

export { writeFully }

/** `CHUNK_BYTES` sets the size of one read, and `HOLE_BYTES` the granularity of holes. */
const CHUNK_BYTES = 1 << 20
const HOLE_BYTES = 1 << 16
const ZEROS = Buffer.alloc(HOLE_BYTES)

/** Copies a file into another at `offset`; stretches of zeros are skipped, so the target must have a hole there. */
export async function copySparse(source: string, target: FileHandle, offset: number): Promise<void> {
  await using file = await open(source, 'r')
  const buffer = Buffer.alloc(CHUNK_BYTES)
  for (let at = 0; ;) {
    const { bytesRead } = await file.read(buffer, 0, CHUNK_BYTES, at)
    if (bytesRead === 0) return
    for (let start = 0; start < bytesRead; start += HOLE_BYTES) {
      const piece = buffer.subarray(start, Math.min(start + HOLE_BYTES, bytesRead))
      if (piece.equals(ZEROS.subarray(0, piece.length))) continue
      await writeFully(target, piece, offset + at + start)
    }
    at += bytesRead
  }
}

/** `readExactly` reads exactly `length` bytes. @throws UserError when the file ends early */
export async function readExactly(file: FileHandle, position: number, length: number): Promise<Buffer> {
  const buffer = Buffer.alloc(length)
  await readFully(file, buffer, position)
  return buffer
}
