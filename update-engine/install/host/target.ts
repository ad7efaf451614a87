import { constants, type FileHandle, open, realpath } from 'node:fs/promises'
import { errorCode, UserError } from '#lib/errors.ts'
import { readUpTo, unlessAbsent, writeFully } from '#lib/host/files.ts'
import { runTool, tryTool } from '#lib/host/run.ts'
import { COLUMNS, type Disk, type Need, parseDisks, takeDisk, takeSmallest } from '../disks.ts'
import { SMALLEST } from '../install-flags.ts'
import type { Target } from '../write.ts'

/** The exit status of blkid(8) for a device on which it recognizes nothing. */
const NOTHING_FOUND = 2

/** Finds the disk that was asked for, when it can be taken. @throws UserError that says why not */
export async function findDisk(wanted: string, need: Need): Promise<Disk> {
  const text = await runTool('lsblk', ['--json', '--bytes', '--output', COLUMNS.join(',')])
  const disks = parseDisks(text.toString())
  if (wanted === SMALLEST) return takeSmallest(disks, need)
  // Names such as /dev/disk/by-id/… are links.
  const path = (await unlessAbsent(realpath(wanted))) ?? wanted
  return takeDisk(disks, path, need)
}

/** `needBlank` probes the disk itself. lsblk asks udev, and shows a disk as empty until udev has examined it. */
export async function needBlank({ path }: Disk): Promise<void> {
  const { status, stdout, stderr } = await tryTool('blkid', ['--probe', '--output', 'export', path])
  if (status === NOTHING_FOUND && stderr === '') return
  const type = /^(?:PT)?TYPE=(.*)$/m.exec(stdout.toString())?.[1]
  if (status === 0 && type === undefined) return
  const why = type === undefined ? `may hold data: blkid exited with ${status}` : `is not empty: ${type}`
  throw new UserError(`${path} ${why}`, 'use --overwrite to erase it')
}

/**
 * Opens a disk exclusively, so that nobody can mount it or its partitions meanwhile.
 *
 * @throws UserError when the disk is in use
 */
export async function withTarget<T>({ path, size }: Disk, use: (target: Target) => Promise<T>): Promise<T> {
  await using file = await open(path, constants.O_RDWR | constants.O_EXCL).catch((error: unknown) => {
    if (errorCode(error) !== 'EBUSY') throw error
    throw new UserError(`${path} is in use`, 'nothing was written; lsblk shows what uses it')
  })
  return await use({
    size,
    read: (at, length) => readFully(file, at, length),
    write: (at, bytes) => writeFully(file, bytes, at),
    flush: async () => {
      await file.sync()
      await runTool('blockdev', ['--flushbufs', path])
    },
  })
}

/** Reads `length` bytes. Bytes past the end of the file read as zeros. */
export async function readFully(file: FileHandle, at: number, length: number): Promise<Buffer> {
  const buffer = Buffer.alloc(length)
  await readUpTo(file, buffer, at)
  return buffer
}
