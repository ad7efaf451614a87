import { mkdtempDisposable, readFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { BOOT_CODE_BYTES, SECTOR } from '../../disk/gpt.ts'
import type { ToolRunner } from '../../fs/runner.ts'

/**
 * Commands of `image/boot/grub.cfg` and what a person needs at GRUB's prompt. They are linked in: nothing is loaded
 * from disk but grub.cfg, so a damaged ESP cannot leave half a boot loader.
 */
// biome-ignore format: one name a line would fill a screen
const MODULES = [
  'biosdisk', 'linux16', 'part_gpt', 'fat', 'normal', 'configfile', 'linux', 'loadenv', 'test', 'true',
  'echo', 'sleep', 'reboot', 'halt', 'serial', 'terminal', 'keystatus', 'hashsum', 'file', 'gcry_crc',
  'ls', 'cat', 'search', 'search_label', 'search_fs_file', 'probe', 'minicmd', 'boot',
]

const PLATFORM = 'i386-pc'

/** The folder of grub.cfg, on the second partition of the disk that booted. */
const BIOS_PREFIX = '(,gpt2)/grub'

/** The boot loader for machines that start by BIOS. */
export interface Grub {
  /** Boot code for sector 0, at most 440 bytes of it are used. */
  boot: Buffer
  /** The image for the BIOS boot partition. `placeBiosGrub` adapts it to the partition's first sector. */
  core: Buffer
}

/** Links GRUB's image from the modules in the tools tree. */
export async function makeGrub(tools: ToolRunner): Promise<Grub> {
  await using work = await mkdtempDisposable(join(tmpdir(), 'orlop-grub-'))
  const output = join(work.path, PLATFORM)
  const folder = tools.path(`usr/lib/grub/${PLATFORM}`)
  await tools.run('grub-mkimage', ['-d', folder, '-O', PLATFORM, '-p', BIOS_PREFIX, '-o', output, ...MODULES])
  return { boot: await readFile(join(folder, 'boot.img')), core: await readFile(output) }
}

/** Offsets in boot.img: sector of the core image, and the jump that would ask the BIOS for another drive. */
const BOOT_CORE_LBA = 0x5c
const BOOT_DRIVE_CHECK = 0x66
/** Offset in the core's first sector of its list of blocks: where the rest of the core is, and where it is loaded. */
const CORE_BLOCKLIST = 0x1f4
const CORE_LOAD_SEGMENT = 0x820
/** The list has one entry, which counts sectors in 16 bits; the BIOS loads below 640 KiB anyway. */
const CORE_SECTORS_MAX = 1024

/**
 * Does the work of grub-bios-setup without a block device. It returns boot code for sector 0 that loads the core, and a
 * core that loads the rest of itself. Source: GRUB 2, grub-core/boot/i386/pc/{boot,diskboot}.S and util/setup.c.
 * @param lba first sector of the BIOS boot partition
 * @param sectors its length
 */
export function placeBiosGrub(
  grub: Pick<Grub, 'boot' | 'core'>,
  lba: number,
  sectors: number,
): { bootCode: Buffer; core: Buffer } {
  const bootCode = Buffer.from(grub.boot.subarray(0, BOOT_CODE_BYTES))
  bootCode.writeBigUInt64LE(BigInt(lba), BOOT_CORE_LBA)
  bootCode.fill(0x90, BOOT_DRIVE_CHECK, BOOT_DRIVE_CHECK + 2) // keep the drive that the BIOS gave
  const used = Math.ceil(grub.core.length / SECTOR)
  if (used > Math.min(sectors, CORE_SECTORS_MAX)) {
    throw new UserError(
      `GRUB's core image needs ${used} sectors, the BIOS boot partition takes ${Math.min(sectors, CORE_SECTORS_MAX)}`,
    )
  }
  const core = Buffer.alloc(used * SECTOR)
  grub.core.copy(core)
  core.writeBigUInt64LE(BigInt(lba + 1), CORE_BLOCKLIST)
  core.writeUInt16LE(used - 1, CORE_BLOCKLIST + 8)
  core.writeUInt16LE(CORE_LOAD_SEGMENT, CORE_BLOCKLIST + 10)
  return { bootCode, core }
}
