import { createHash } from 'node:crypto'
import { mkdir, open, readdir, rm, statfs } from 'node:fs/promises'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { failpoint } from '#lib/failpoint.ts'
import { syncDirectory } from '#lib/host/durable.ts'
import { UpdateError } from '../../release/failure.ts'
import type { Release } from '../../release/release.ts'
import { encodeChecksum } from '../../slots/checksums.ts'
import { inheritedArguments } from '../../slots/host/arguments.ts'
import type { Esp } from '../../slots/host/esp.ts'
import { encodeSlotConfig } from '../../slots/slotcfg.ts'
import type { SlotName } from '../../slots/state.ts'
import { BOOT_NAMES, type BootSupply } from './bootsupply.ts'
import { hashFile, readPieces } from './pieces.ts'

/** The files that were written for a slot: the SHA-256 of each by its name. */
export type BootFiles = ReadonlyMap<string, string>

/**
 * `writeBootFiles` replaces a slot's kernel, initrd and boot loader configuration with those of a release. It deletes
 * the old files first, since there may be no room for both sets. Nothing boots the slot until it is marked bootable.
 */
export async function writeBootFiles(
  { folder }: Esp,
  slot: SlotName,
  { release, supply }: { release: Release; supply: BootSupply },
): Promise<BootFiles> {
  const own = join(folder, slot)
  await mkdir(own, { recursive: true })
  for (const name of await readdir(own)) await rm(join(own, name), { recursive: true })
  await syncDirectory(own)
  const { version, words, root, signatures } = release
  const described = { slot, version, verity: root.verity, words }
  // A signature covers the release's lines alone.
  const inherited = signatures === undefined ? await inheritedArguments(folder, described) : ''
  const config = Buffer.from(encodeSlotConfig(described) + inherited)
  await checkRoom(folder, [
    ...BOOT_NAMES.map(name => release.boot[name].size),
    encodeChecksum(0).length,
    config.length,
  ])
  const files = new Map<string, string>()
  const write = async (name: string, pieces: Iterable<Buffer> | AsyncIterable<Buffer>): Promise<number> => {
    const { sha256, crc } = await writePieces(join(own, name), pieces)
    files.set(name, sha256)
    failpoint('update.bootFile')
    return crc
  }
  const checksum = await write('vmlinuz', readPieces(supply.pathOf('vmlinuz')))
  await write('initrd', readPieces(supply.pathOf('initrd')))
  for (const name of BOOT_NAMES)
    if (files.get(name) !== release.boot[name].sha256)
      throw new UpdateError(
        'readBack',
        `${supply.pathOf(name)} changed after it was verified`,
        'the disk is failing',
      )
  await write('checksums', [Buffer.from(encodeChecksum(checksum))])
  await write('slot.cfg', [config])
  if (signatures !== undefined) {
    const { vmlinuz, initrd, slots } = signatures
    for (const [name, text] of Object.entries({ vmlinuz, initrd, 'slot.cfg': slots[slot] }))
      await write(`${name}.sig`, [Buffer.from(text, 'base64')])
  }
  await syncDirectory(own)
  await syncDirectory(folder)
  return files
}

async function checkRoom(folder: string, sizes: readonly number[]): Promise<void> {
  const needed = sizes.reduce((sum, size) => sum + size, 0)
  const { bavail, bsize } = await statfs(folder)
  if (bavail * bsize < needed + sizes.length * bsize)
    throw new UpdateError(
      'bootFull',
      `the boot partition has room for ${bavail * bsize} bytes, and ${needed} are needed`,
      'remove the files that do not belong there',
    )
}

async function writePieces(
  path: string,
  pieces: Iterable<Buffer> | AsyncIterable<Buffer>,
): Promise<{ sha256: string; crc: number }> {
  const hash = createHash('sha256')
  let crc = 0
  await using file = await open(path, 'w')
  for await (const piece of pieces) {
    hash.update(piece)
    crc = crc32(piece, crc)
    await file.writeFile(piece)
  }
  await file.sync()
  return { sha256: hash.digest('hex'), crc }
}

/** `checkBootFiles` reads the files back. The file system was remounted, so the data comes from the disk. */
export async function checkBootFiles({ folder }: Esp, slot: SlotName, files: BootFiles): Promise<void> {
  for (const [name, sha256] of files) {
    if ((await hashFile(join(folder, slot, name))) !== sha256)
      throw new UpdateError(
        'readBack',
        `${name} of slot ${slot} differs from what was written`,
        'the disk is failing',
      )
  }
}
