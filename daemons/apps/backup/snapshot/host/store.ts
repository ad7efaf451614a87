// The store of a snapshot: a file on STATE whose blocks are written as a device. docs/protocols/state-snapshot.md,
// "The store"

import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { type FileHandle, open, rm } from 'node:fs/promises'
import { UserError } from '#lib/errors.ts'
import { isThere, readFully, writeFully } from '#lib/host/files.ts'
import { runTool } from '#lib/host/run.ts'
import { BLOCK_BYTES, type Extent, judgeExtents, markedOffsets } from '../extents.ts'
import { type Backing, cowTable } from '../tables.ts'
import { COW, createDevice, type Device, dmsetup, listDevices } from './devices.ts'

/** `Store` is the file with the device on its blocks. Tests have one without a kernel. */
export interface Store {
  file: string
  map(table: string): Promise<Device>
  /** `unmap` returns only when the device does not exist. */
  unmap(): Promise<void>
}

const STATE_STORE: Store = {
  // The file is made before any device, and removed when nothing can write to it. The initrd and grow-state know it too.
  file: '/state/snapshot.cow',
  map: table => createDevice(COW, table),
  async unmap() {
    if ((await listDevices()).has(COW)) await dmsetup(['remove', '--retry', COW])
  },
}
const MARK_BYTES = 32
/**
 * By path, the file of each store. A person who looks for room may unlink it, after `chattr -i`. Its blocks then stay
 * its own for as long as it is open, so the kernel's copies overwrite no other file.
 */
const held = new Map<string, FileHandle>()

/** Random bytes by their offset in the file. Each fills its block. */
type Marks = ReadonlyMap<number, Buffer>

/**
 * `makeStore` reserves the file, and returns a device that has proved to lie on it.
 *
 * @throws UserError on any doubt. Nothing has been written through the device then, and `removeStore` is due.
 */
export async function makeStore(
  backing: Backing,
  bytes: number,
  store: Store = STATE_STORE,
): Promise<Device> {
  const { file } = store
  held.set(file, await open(file, 'wx', 0o600))
  // From then on not even root can delete, shorten or defragment the file, which would give its blocks to another.
  const protect = () => runTool('chattr', ['+i', file])
  return await layDevice(backing, bytes, { name: 'STATE', file, protect, map: table => store.map(table) })
}

/**
 * `layDevice` gives an empty file its blocks, and returns a device that has proved to lie on them.
 *
 * @param protect keeps the blocks with the file, whatever happens to this process
 */
export async function layDevice(
  backing: Backing,
  bytes: number,
  { name, file, protect, map }: Pick<Store, 'file' | 'map'> & { name: string; protect(): Promise<unknown> },
): Promise<Device> {
  await runTool('fallocate', ['--length', String(bytes), file])
  const extents = await extentsOf(file, bytes, backing, name)
  const marks = await writeMarks(file, extents)
  await protect()
  const table = cowTable(backing, extents)
  // Blocks that the file has left before that would still have their marks.
  if (cowTable(backing, await extentsOf(file, bytes, backing, name)) !== table)
    throw new UserError(`${file} has moved on the disk`)
  const device = await map(table)
  await checkMarks(device, marks)
  return device
}

/** `removeStore` frees the file's blocks, but only when no device lies on them. */
export async function removeStore(store: Store = STATE_STORE): Promise<void> {
  const { file } = store
  await store.unmap()
  await held.get(file)?.close()
  held.delete(file)
  if (!(await isThere(file))) return
  await runTool('chattr', ['-i', file])
  await rm(file)
}

/** `isStoreUnlinked` tells whether the file of this process's store has lost its name. */
export function isStoreUnlinked({ file }: Store = STATE_STORE): boolean {
  return held.has(file) && !existsSync(file)
}

async function extentsOf(file: string, bytes: number, { sectors }: Backing, name: string): Promise<Extent[]> {
  const verdict = judgeExtents(
    (await runTool('filefrag', ['-e', '-b512', file])).toString(),
    bytes,
    sectors,
    name,
  )
  if (verdict.kind === 'declined') throw new UserError(verdict.why)
  return verdict.extents
}

async function writeMarks(path: string, extents: readonly Extent[]): Promise<Marks> {
  const marks = new Map(markedOffsets(extents).map(offset => [offset, randomBytes(MARK_BYTES)]))
  await using file = await open(path, 'r+')
  for (const [offset, mark] of marks) await writeFully(file, Buffer.alloc(BLOCK_BYTES, mark), offset)
  // The flush also commits the allocation, so the blocks are this file's after a power cut too.
  await file.sync()
  return marks
}

/** `checkMarks` reads the disk itself: the device is younger than the marks, and has a page cache of its own. */
async function checkMarks({ node }: Device, marks: Marks): Promise<void> {
  await using device = await open(node, 'r')
  const block = Buffer.alloc(BLOCK_BYTES)
  for (const [offset, mark] of marks) {
    await readFully(device, block, offset, node)
    if (!block.equals(Buffer.alloc(BLOCK_BYTES, mark)))
      throw new UserError(`byte ${offset} of the reserved file is not where filefrag says`)
  }
}
