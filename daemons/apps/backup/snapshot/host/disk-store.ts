// The store on a data disk. Its file has no name: the top of the disk may be an app's data, and after a power cut any
// release must get the room back, which ext4 sees to. docs/protocols/state-snapshot.md, "Data disks"

import { constants } from 'node:fs'
import { open } from 'node:fs/promises'
import { UserError } from '#lib/errors.ts'
import { runTool } from '#lib/host/run.ts'
import { BLOCK_BYTES } from '../extents.ts'
import { anchorLine, type Backing } from '../tables.ts'
import type { Volume } from '../volumes.ts'
import { createDevice, type Device, dmsetup, listDevices } from './devices.ts'
import { layDevice } from './store.ts'

/** Node lacks this constant. With O_EXCL the file can never be given a name. */
const O_TMPFILE = 0o20000000 | constants.O_DIRECTORY

/** `Anchor` is a loop device that only keeps a file open. The kernel holds it, so it outlives a killed process. */
interface Anchor {
  node: string
  /** The file's `MAJOR:MINOR` and inode. */
  device: string
  inode: string
}

/**
 * `makeDiskStore` reserves the file, and returns a device that has proved to lie on it.
 *
 * @throws UserError on any doubt. Nothing has been written through the device then, and `removeDiskStore` is due.
 */
export async function makeDiskStore(volume: Volume, backing: Backing, bytes: number): Promise<Device> {
  await using handle = await open(volume.folder, O_TMPFILE | constants.O_EXCL | constants.O_RDWR, 0o600)
  const file = `/proc/${process.pid}/fd/${handle.fd}`
  let loop = ''
  const protect = async (): Promise<void> => {
    const words = ['--find', '--read-only', '--sizelimit', String(BLOCK_BYTES), '--loop-ref', volume.cow]
    await runTool('losetup', [...words, file])
    // losetup resolves the path first, and a container could have made a file of the name that the kernel shows.
    const [anchor, ...more] = await anchorsOf(volume)
    const origin = (await listDevices()).get(volume.origin)
    const { ino } = await handle.stat({ bigint: true })
    if (anchor?.inode !== String(ino) || anchor.device !== origin?.number || more.length > 0)
      throw new UserError(`no loop device holds the reserved file on ${volume.name}`)
    loop = anchor.node
  }
  // As a part of the table, the anchor cannot be detached before the device is gone.
  const map = (table: string) => createDevice(volume.cow, table + anchorLine(bytes, loop))
  return await layDevice(backing, bytes, { name: volume.name, file, protect, map })
}

/** `removeDiskStore` frees the file's blocks, but only when no device lies on them. */
export async function removeDiskStore(volume: Volume): Promise<void> {
  if ((await listDevices()).has(volume.cow)) await dmsetup(['remove', '--retry', volume.cow])
  for (const { node } of await anchorsOf(volume)) await runTool('losetup', ['--detach', node])
}

async function anchorsOf({ cow }: Volume): Promise<Anchor[]> {
  const text = await runTool('losetup', [
    '--list',
    '--noheadings',
    '--output',
    'REF,NAME,BACK-MAJ:MIN,BACK-INO',
  ])
  return `${text}`.split('\n').flatMap(line => {
    const [reference, node = '', device = '', inode = ''] = line.trim().split(/ +/)
    return reference === cow ? { node, device, inode } : []
  })
}
