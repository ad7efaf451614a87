import { type FileHandle, open } from 'node:fs/promises'
import { writeFully } from '#lib/host/files.ts'
import type { SlotContent } from '../../disk/host/disk.ts'
import { frameFile } from '../../fs/cpio.ts'
import { writeOutput } from '../../fs/host/output.ts'
import { copySparse } from '../../fs/host/sparse.ts'
import { sizeOf } from '../../rootfs/content.ts'
import type { Content, FileEntry } from '../../rootfs/entry.ts'
import { readContent } from '../../rootfs/host/read-content.ts'

/** The kernel looks for the next archive at a multiple of this. */
const ALIGNMENT = 4

/** The inputs of a network boot, and the timestamp of its files in seconds since the epoch. */
export interface NetbootParts {
  slot: SlotContent
  time: number
}

/**
 * Writes the initrd of a machine without a disk: that of the slot as it is, an archive with the root's hash, one with
 * the list by which the machine can put its system on a disk, and one with the root itself. The kernel unpacks them one
 * after the other. The root is compressed already, so its archive is not. Trust in the earlier archives extends to the
 * root, because they contain its hash.
 *
 * @returns the offset of the root in the file
 */
export async function writeNetbootInitrd(
  out: string,
  { slot, time, pieces }: NetbootParts & { pieces: string },
): Promise<number> {
  const { rootHash, salt, dataBlocks } = slot.root.verity
  let rootAt = 0
  await writeOutput(out, async partial => {
    await using file = await open(partial, 'w')
    let at = await writeContent(file, slot.initrd, 0)
    const texts = { 'root.verity': `${rootHash} ${salt} ${dataBlocks}\n`, 'install.json': pieces }
    for (const [name, text] of Object.entries(texts)) {
      const bytes = Buffer.from(text)
      at = await writeArchive(file, at, fileEntry(name, time), bytes.length, position =>
        writeFully(file, bytes, position),
      )
    }
    await writeArchive(file, at, fileEntry('root.img', time), slot.root.size, position => {
      rootAt = position
      return copySparse(slot.root.path, file, position)
    })
  })
  return rootAt
}

/** Writes the kernel as a file of its own. */
export async function writeNetbootKernel(out: string, { slot }: NetbootParts): Promise<void> {
  await writeOutput(out, async partial => {
    await using file = await open(partial, 'w')
    await writeContent(file, slot.vmlinuz, 0)
  })
}

/** @returns where it ends */
async function writeContent(file: FileHandle, content: Content, at: number): Promise<number> {
  await writeFully(file, readContent(content), at)
  return at + sizeOf(content)
}

/** Writes an archive with one file. @returns where it ends */
async function writeArchive(
  file: FileHandle,
  end: number,
  entry: FileEntry,
  size: number,
  writeBody: (position: number) => Promise<void>,
): Promise<number> {
  const at = Math.ceil(end / ALIGNMENT) * ALIGNMENT
  const { before, after } = frameFile(entry, size)
  await writeFully(file, before, at)
  await writeBody(at + before.length)
  await writeFully(file, after, at + before.length + size)
  return at + before.length + size + after.length
}

function fileEntry(path: string, time: number): FileEntry {
  const content: Content = { kind: 'bytes', bytes: new Uint8Array() }
  return { type: 'file', path, content, mode: 0o644, uid: 0, gid: 0, mtime: time, origin: 'orlop' }
}
