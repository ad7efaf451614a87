import { type FileHandle, open } from 'node:fs/promises'
import { readAsStream } from '../../lib/formats/stream.ts'

const CHUNK_BYTES = 1 << 20
const ZEROS = Buffer.alloc(CHUNK_BYTES)

/**
 * Compares a raw image with a VMDK that is read as a stream. The disk of the VMDK may be larger, with zeros there.
 *
 * @returns the offset of a piece where they differ, undefined when they are the same
 */
export async function differsFromStream(raw: string, vmdk: string): Promise<number | undefined> {
  const [disk, stream] = [await open(raw, 'r'), await open(vmdk, 'r')]
  try {
    let at = 0
    for await (const { offset, data } of readAsStream(stream)) {
      if (!(await isEmpty(disk, at, offset))) return at
      if (!(await readPadded(disk, offset, data.length)).equals(data)) return offset
      at = offset + data.length
    }
    return (await isEmpty(disk, at, (await disk.stat()).size)) ? undefined : at
  } finally {
    await disk.close()
    await stream.close()
  }
}

async function isEmpty(disk: FileHandle, from: number, to: number): Promise<boolean> {
  const end = Math.min(to, (await disk.stat()).size)
  for (let at = from; at < end; at += CHUNK_BYTES) {
    const length = Math.min(CHUNK_BYTES, end - at)
    if (!(await readPadded(disk, at, length)).equals(ZEROS.subarray(0, length))) return false
  }
  return true
}

/** `readPadded` reads a range, with zeros behind the end of the file. */
async function readPadded(disk: FileHandle, offset: number, length: number): Promise<Buffer> {
  const buffer = Buffer.alloc(length)
  await disk.read(buffer, 0, length, offset)
  return buffer
}
