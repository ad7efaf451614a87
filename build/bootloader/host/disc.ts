import { mkdtempDisposable, readFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ARCHITECTURES, type Arch, DEFAULT_ARCH, efiProgram } from '#lib/architecture.ts'
import { DISC_SECTOR } from '../../fs/iso9660.ts'
import type { ToolRunner } from '../../fs/runner.ts'
import type { Content } from '../../rootfs/entry.ts'

/** Commands of `image/boot/disc.cfg`, and what GRUB needs to read a disc and a stick. */
// biome-ignore format: one name a line would fill a screen
const MODULES = [
  'biosdisk', 'iso9660', 'part_gpt', 'part_msdos', 'normal', 'configfile', 'linux', 'linux16', 'test',
  'true', 'echo', 'serial', 'terminal', 'sleep', 'reboot', 'search', 'search_label', 'boot', 'minicmd',
]
/** 512-byte sectors in one sector of a disc. */
const BLOCKS = DISC_SECTOR / 512
/** Offsets in cdboot.img, of what mkisofs calls the boot information table. */
const INFORMATION = { at: 8, summedFrom: 64 }
/** Offset in boot_hybrid.img of the sector at which the core begins. */
const MBR_CORE = 0x1b0
/** Offset of the sector with the rest of the core, in the core's first one. */
const CORE_REST = 0x1f4
/** First sector of the volume, which the boot code asks for. */
const VOLUME_SECTOR = 16

/** GRUB for a medium that is a disc and a stick at once. */
export interface DiscGrub {
  /** A BIOS loads the start of this image from a disc. On a USB stick, the boot code loads the part after that. */
  image: Buffer
  /** Boot code for the first sector of a USB stick. */
  mbr: Buffer
}

/** Links GRUB for BIOS. */
export async function makeDiscGrub(tools: ToolRunner): Promise<DiscGrub> {
  await using work = await mkdtempDisposable(join(tmpdir(), 'orlop-grub-'))
  const [core, folder] = [join(work.path, 'core.img'), tools.path('usr/lib/grub/i386-pc')]
  const args = ['-d', folder, '-O', 'i386-pc', '-p', '/boot/grub', '-o', core, ...MODULES]
  await tools.run('grub-mkimage', args)
  return {
    image: Buffer.concat([await readFile(join(folder, 'cdboot.img')), await readFile(core)]),
    mbr: await readFile(join(folder, 'boot_hybrid.img')),
  }
}

/**
 * Patches GRUB with its position on the medium, as mkisofs and xorriso do with --grub2-boot-info and --grub2-mbr.
 * Source: GRUB 2, grub-core/boot/i386/pc/{cdboot,boot,diskboot}.S.
 *
 * @param sector of the disc, at which the image begins
 */
export function placeDiscGrub(grub: DiscGrub, sector: number): DiscGrub {
  const [image, mbr] = [Buffer.from(grub.image), Buffer.from(grub.mbr)]
  const core = BigInt((sector + 1) * BLOCKS)
  mbr.writeBigUInt64LE(core, MBR_CORE)
  image.writeBigUInt64LE(core + 1n, DISC_SECTOR + CORE_REST)
  let sum = 0
  const padded = Buffer.concat([image, Buffer.alloc(-image.length & 3)])
  for (let at = INFORMATION.summedFrom; at < padded.length; at += 4)
    sum = (sum + padded.readUInt32LE(at)) >>> 0
  for (const [index, value] of [VOLUME_SECTOR, sector, image.length, sum].entries())
    image.writeUInt32LE(value, INFORMATION.at + 4 * index)
  return { image, mbr }
}

/** Returns the UEFI loader files by path: Debian's signed shim, and the GRUB that searches for a disc. */
export async function discLoader(
  tools: ToolRunner,
  arch: Arch = DEFAULT_ARCH,
): Promise<Map<string, Content>> {
  const { efi, grub } = ARCHITECTURES[arch]
  const read = async (path: string): Promise<Content> => ({
    kind: 'bytes',
    bytes: await readFile(tools.path(path)),
  })
  return new Map([
    [efiProgram(arch), await read(`usr/lib/shim/shim${efi}.efi.signed`)],
    [`EFI/BOOT/grub${efi}.efi`, await read(`usr/lib/grub/${grub}-signed/gcd${efi}.efi.signed`)],
  ])
}
