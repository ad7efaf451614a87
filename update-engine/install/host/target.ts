import { constants, type FileHandle, open, realpath } from 'node:fs/promises'
import { errorCode, UserError } from '#lib/errors.ts'
import { COLUMNS, type Disk, type Need, parseDisks, takeDisk, takeSmallest } from '../disks.ts'
import { SMALLEST } from '../install-flags.ts'
import type { Target } from '../write.ts'
import { runTool } from './run.ts'

/** Finds the disk that was asked for, when it can be taken. @throws UserError that says why not */
export async function findDisk(wanted: string, need: Need): Promise<Disk> {
  const text = await runTool('lsblk', ['--json', '--bytes', '--output', COLUMNS.join(',')])
  const disks = parseDisks(text.toString())
  if (wanted === SMALLEST) return takeSmallest(disks, need)
  // Names such as /dev/disk/by-id/… are links.
  const path = await realpath(wanted).catch((error: unknown) => {
    if (errorCode(error) !== 'ENOENT') throw error
    return wanted
  })
  return takeDisk(disks, path, need)
}

/**
 * Opens a disk exclusively, so that nobody can mount it or its partitions meanwhile.
 *
 * @throws UserError when somebody else has it
 */
export async function withTarget<T>({ path, size }: Disk, use: (target: Target) => Promise<T>): Promise<T> {
  const file = await open(path, constants.O_RDWR | constants.O_EXCL).catch((error: unknown) => {
    if (errorCode(error) !== 'EBUSY') throw error
    throw new UserError(`${path} is in use`, 'nothing was written; lsblk shows by what')
  })
  try {
    return await use({
      size,
      read: (at, length) => readFully(file, at, length),
      write: (at, bytes) => writeFully(file, at, bytes),
      flush: async () => {
        await file.sync()
        await runTool('blockdev', ['--flushbufs', path])
      },
    })
  } finally {
    await file.close()
  }
}

/** Reads `length` bytes. Bytes past the end of the file read as zeros. */
export async function readFully(file: FileHandle, at: number, length: number): Promise<Buffer> {
  const buffer = Buffer.alloc(length)
  for (let done = 0; done < length; ) {
    const { bytesRead } = await file.read(buffer, done, length - done, at + done)
    if (bytesRead === 0) break
    done += bytesRead
  }
  return buffer
}

async function writeFully(file: FileHandle, at: number, bytes: Uint8Array): Promise<void> {
  for (let done = 0; done < bytes.length; ) {
    const { bytesWritten } = await file.write(bytes, done, bytes.length - done, at + done)
    done += bytesWritten
  }
}
