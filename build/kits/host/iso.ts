import { type FileHandle, open, stat, truncate, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ARCHITECTURES, type Arch, consoleWords, DEFAULT_ARCH } from '#lib/architecture.ts'
import { writeFully } from '#lib/host/files.ts'
import { discLoader, makeDiscGrub, placeDiscGrub } from '../../bootloader/host/disc.ts'
import { BOOT_CODE_BYTES, encodeGpt, SECTOR, SECTORS_BEHIND } from '../../disk/gpt.ts'
import { TYPES } from '../../disk/layout.ts'
import { derivedUuid } from '../../disk/uuid.ts'
import { makeFat } from '../../fs/host/fat.ts'
import { writeOutput } from '../../fs/host/output.ts'
import { copySparse } from '../../fs/host/sparse.ts'
import { DISC_SECTOR, type DiscLayout, planDisc } from '../../fs/iso9660.ts'
import type { BuildContext } from '../../host/parts.ts'
import { writeInstallFile } from './install.ts'
import { type NetbootParts, writeNetbootInitrd, writeNetbootKernel } from './netboot.ts'
import { withWorkFolder } from './work.ts'

/** The label by which GRUB and orlop-install find the medium. */
const LABEL = 'ORLOP'
const EFI_BYTES = 8 << 20
/** Padding after the data: optical drives read ahead, and some report an error at the very end. */
const BEHIND_BYTES = 300 * 1024
const BIOS_IMAGE = 'boot/grub/bios.img'
const UEFI_IMAGE = 'boot/grub/uefi.img'

export interface IsoParts extends NetbootParts {
  arch?: Arch | undefined
  raw: string
  /** `image/boot/disc.cfg`, where VERSION, SIZE and CONSOLES are filled in. */
  menu: string
}

/** Writes a hybrid image for CDs and USB sticks. It boots like a network boot, and holds the installer's data. */
export async function writeIso(out: string, parts: IsoParts, context: BuildContext): Promise<void> {
  await withWorkFolder(context, async folder => {
    const files = await makeFiles(parts, folder, context)
    const sizes = await Promise.all(
      [...files].map(async ([name, path]) => [name, (await stat(path)).size] as const),
    )
    const layout = planDisc({
      label: LABEL,
      time: parts.time,
      files: new Map(sizes),
      boot: { bios: files.has(BIOS_IMAGE) ? BIOS_IMAGE : undefined, uefi: UEFI_IMAGE },
    })
    const sector = layout.sectors.get(BIOS_IMAGE)
    const grub = sector === undefined ? undefined : placeDiscGrub(await makeDiscGrub(context.tools), sector)
    if (grub !== undefined) await writeFile(files.get(BIOS_IMAGE)!, grub.image)
    await writeOutput(out, async partial => {
      await using file = await open(partial, 'w')
      await writeFully(file, layout.head, 16 * DISC_SECTOR)
      for (const [name, path] of files) await copySparse(path, file, layout.sectors.get(name)! * DISC_SECTOR)
      await writeTables(file, layout, {
        mbr: grub?.mbr ?? Buffer.alloc(BOOT_CODE_BYTES),
        seed: parts.slot.root.sha256,
      })
    })
  })
}

/** Makes the files in a folder. @returns their paths by their names on the medium */
async function makeFiles(
  parts: IsoParts,
  folder: string,
  context: BuildContext,
): Promise<Map<string, string>> {
  const { slot, menu, time, arch = DEFAULT_ARCH } = parts
  const { hasBios } = ARCHITECTURES[arch]
  // The file has the same name that machines request from a server.
  const install = `orlop-${slot.version}.install.zst`
  const names = {
    // The signed GRUB recognises the medium by this file.
    '.disk/info': 'info',
    'boot/grub/grub.cfg': 'menu',
    ...(hasBios && { [BIOS_IMAGE]: 'bios' }),
    [UEFI_IMAGE]: 'uefi',
    'orlop/install.zst': install,
    'orlop/vmlinuz': 'vmlinuz',
    'orlop/initrd': 'initrd',
  }
  const at = (name: string) => join(folder, name)
  await writeFile(at('info'), `Orlop ${slot.version}\n`)
  if (hasBios) await writeFile(at('bios'), (await makeDiscGrub(context.tools)).image)
  await makeEfi(at('uefi'), { time, arch }, context)
  const pieces = await writeInstallFile(at(install), parts, context)
  await writeNetbootKernel(at('vmlinuz'), parts)
  await writeNetbootInitrd(at('initrd'), { ...parts, pieces })
  const loaded = (await stat(at('vmlinuz'))).size + (await stat(at('initrd'))).size
  const size = `${Math.round(loaded / 1e6)} MB`
  await writeFile(
    at('menu'),
    menu
      .replace('CONSOLES', consoleWords(arch))
      .replaceAll('VERSION', slot.version)
      .replaceAll(/\bSIZE\b/g, size),
  )
  return new Map(Object.entries(names).map(([name, file]) => [name, at(file)]))
}

async function makeEfi(
  path: string,
  { time, arch }: { time: number; arch: Arch },
  { tools }: BuildContext,
): Promise<void> {
  await writeFile(path, '')
  await truncate(path, EFI_BYTES)
  await makeFat(tools, {
    image: path,
    offset: 0,
    size: EFI_BYTES,
    label: LABEL,
    serial: '4F524C50',
    time,
    isSmall: true,
    files: await discLoader(tools, arch),
  })
}

/**
 * Writes boot code and a partition table with the UEFI boot partition, so that the image also boots from a USB stick.
 */
async function writeTables(
  file: FileHandle,
  { sectors, end }: DiscLayout,
  { mbr, seed }: { mbr: Buffer; seed: string },
): Promise<void> {
  const size =
    Math.ceil((end * DISC_SECTOR + BEHIND_BYTES + SECTORS_BEHIND * SECTOR) / DISC_SECTOR) * DISC_SECTOR
  const firstLba = (sectors.get(UEFI_IMAGE)! * DISC_SECTOR) / SECTOR
  const lastLba = firstLba + EFI_BYTES / SECTOR - 1
  const uuid = derivedUuid(seed, 'medium ESP')
  const table = encodeGpt({
    diskUuid: derivedUuid(seed, 'medium'),
    sectors: size / SECTOR,
    partitions: [{ type: TYPES.ESP, uuid, name: 'ESP', attributes: 0n, firstLba, lastLba }],
  })
  await writeFully(file, mbr.subarray(0, BOOT_CODE_BYTES), 0)
  await writeFully(file, table.mbrTail, BOOT_CODE_BYTES)
  await writeFully(file, table.primary, SECTOR)
  await writeFully(file, table.backup, size - table.backup.length)
}
