// Puts the installed Debian on partitioned disks, without block devices.

import { createHash } from 'node:crypto'
import { mkdir, open, readFile, writeFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { ARCHITECTURES, efiProgram } from '#lib/architecture.ts'
import { placeBiosGrub } from '../../../../build/bootloader/host/grub.ts'
import { encodeGpt, SECTOR } from '../../../../build/disk/gpt.ts'
import { derivedUuid } from '../../../../build/disk/uuid.ts'
import type { Tools } from '../../../../build/tools/host/tools.ts'
import { comma } from '../../../../build/vm/machine/arguments.ts'
import type { Laboratory } from '../../lib/image.ts'
import { ARRAY_UUID, BOOT_MIB, installDebian, ROOT_MIB, type Suite } from './debian.ts'
import { physicalVolumeHead } from './lvm.ts'

export type RootKind = 'plain' | 'md' | 'lvm' | 'split'

const MIB = 2 ** 20
const MIB_SECTORS = MIB / SECTOR
export const DISK_BYTES = 8192 * MIB
const DATA_DISK = '64M'

/** The array and the physical volume have their metadata in the first MiB of the root partition. */
const PARTITIONS = {
  bios: { type: '21686148-6449-6E6F-744E-656564454649', startMib: 1, sizeMib: 1 },
  esp: { type: 'C12A7328-F81F-11D2-BA4B-00A0C93EC93B', startMib: 2, sizeMib: 126 },
  plain: { type: '0FC63DAF-8483-4772-8E79-3D69D8477DE4', startMib: 128, sizeMib: ROOT_MIB },
  md: { type: 'A19D880F-05FC-4D3B-A006-743F0F84911E', startMib: 128, sizeMib: 1 + ROOT_MIB },
  lvm: { type: 'E6D6D379-F507-44C2-A23C-238F2A3DF928', startMib: 128, sizeMib: 1 + ROOT_MIB },
  boot: { type: '0FC63DAF-8483-4772-8E79-3D69D8477DE4', startMib: 128, sizeMib: BOOT_MIB },
}
const SUPERBLOCK_SECTOR = 8

interface Disk {
  /** The last one holds a file system of Debian. */
  partitions: readonly (keyof typeof PARTITIONS)[]
  /** The image of GRUB that a BIOS starts from this disk. */
  grub?: string
}

const MEMBER: Disk = { partitions: ['bios', 'esp', 'md'], grub: 'md.img' }
const LAYOUTS: Record<RootKind, readonly Disk[]> = {
  plain: [{ partitions: ['bios', 'esp', 'plain'], grub: 'plain.img' }],
  md: [MEMBER, MEMBER],
  lvm: [{ partitions: ['bios', 'esp', 'lvm'], grub: 'lvm.img' }],
  split: [{ partitions: ['bios', 'esp', 'boot'], grub: 'split.img' }, { partitions: ['plain'] }],
}

/** `systemDisks` returns the raw disks of a server. They are in the cache, so a server needs overlays. */
export async function systemDisks(laboratory: Laboratory, kind: RootKind, suite?: Suite): Promise<string[]> {
  const debian = await installDebian(laboratory, suite)
  const key = createHash('sha256')
    .update(`${basename(debian)} ${kind}`)
    .update(await readFile(import.meta.filename))
    .update(physicalVolumeHead(ROOT_MIB))
  const names = LAYOUTS[kind].map((_, index) => `${index}.raw`)
  const folder = await laboratory.cache.entry('debian-disks', key.digest('hex'), async path => {
    await mkdir(path)
    for (const [index, name] of names.entries())
      await writeDisk(laboratory, debian, join(path, name), kind, index)
  })
  return names.map(name => join(folder, name))
}

/** `writeDataDisk` writes a raw disk with ext4 and the file `precious.txt`. */
export async function writeDataDisk(tools: Tools, path: string): Promise<void> {
  const content = `${path}.content`
  await mkdir(content)
  await writeFile(join(content, 'precious.txt'), 'The only copy.\n')
  await tools.run('mke2fs', ['-q', '-t', 'ext4', '-L', 'data', '-d', content, path, DATA_DISK])
}

async function writeDisk(
  laboratory: Laboratory,
  debian: string,
  path: string,
  kind: RootKind,
  index: number,
) {
  const { tools, arch } = laboratory
  const { partitions: names, grub } = LAYOUTS[kind][index]!
  const [last, seed] = [names.at(-1)!, `${basename(debian)} ${kind} ${index}`]
  const partitions = names.map(name => {
    const { type, startMib, sizeMib } = PARTITIONS[name]
    const [firstLba, lastLba] = [startMib * MIB_SECTORS, (startMib + sizeMib) * MIB_SECTORS - 1]
    return { type, uuid: derivedUuid(seed, name), name: '', firstLba, lastLba, attributes: 0n }
  })
  const diskUuid = derivedUuid(seed, 'disk')
  const table = encodeGpt({ diskUuid, sectors: DISK_BYTES / SECTOR, partitions })
  const { bootCode, core } =
    ARCHITECTURES[arch].hasBios && grub !== undefined
      ? placeBiosGrub(
          { boot: await readFile(join(debian, 'boot.img')), core: await readFile(join(debian, grub)) },
          partitions[0]!.firstLba,
          MIB_SECTORS,
        )
      : { bootCode: Buffer.alloc(SECTOR - table.mbrTail.length), core: Buffer.alloc(0) }
  const rootStart = PARTITIONS[last].startMib * MIB
  const pieces: [number, Uint8Array][] = [
    [0, Buffer.concat([bootCode, table.mbrTail, table.primary])],
    [PARTITIONS.bios.startMib * MIB, core],
    [DISK_BYTES - table.backup.length, table.backup],
  ]
  if (kind === 'md') pieces.push([rootStart + SUPERBLOCK_SECTOR * SECTOR, mirrorSuperblock(index)])
  if (kind === 'lvm') pieces.push([rootStart, physicalVolumeHead(ROOT_MIB)])
  {
    await using file = await open(path, 'w')
    for (const [at, bytes] of pieces) await file.write(bytes, 0, bytes.length, at)
  }
  const target = `driver=raw,offset=${rootStart + (kind === 'md' || kind === 'lvm' ? MIB : 0)},file.filename=${comma(path)}`
  const sparsely = ['-n', '--target-is-zero', '--target-image-opts']
  const content = join(debian, last === 'boot' ? 'boot.ext4' : 'root.ext4')
  await tools.run('qemu-img', ['convert', '-f', 'raw', ...sparsely, content, target])
  if (kind === 'plain') await writeEsp(laboratory, debian, path)
}

/** `writeEsp` adds a fallback loader for the first boot, which replaces it with a boot entry. */
async function writeEsp({ tools, arch }: Laboratory, debian: string, disk: string): Promise<void> {
  const { startMib, sizeMib } = PARTITIONS.esp
  const image = ['-i', `${disk}@@${startMib * MIB}`]
  await tools.run('mformat', [...image, '-F', '-T', `${sizeMib * MIB_SECTORS}`, '-h', '64', '-s', '32', '::'])
  await tools.run('mmd', [...image, '::EFI', '::EFI/BOOT', '::EFI/debian'])
  for (const name of [efiProgram(arch), `EFI/debian/grub${ARCHITECTURES[arch].efi}.efi`])
    await tools.run('mcopy', [...image, join(debian, 'grub.efi'), `::${name}`])
}

/** `mirrorSuperblock` describes one of two members of a clean RAID1: `mdp_superblock_1` of Linux's md_p.h. */
function mirrorSuperblock(index: number): Buffer {
  const bytes = Buffer.alloc(260)
  const sectors = ROOT_MIB * MIB_SECTORS
  const createdSeconds = 1_750_000_000
  const fields = {
    magic: [0, 0xa92b4efc],
    major_version: [4, 1],
    ctime: [64, createdSeconds],
    level: [72, 1],
    size: [80, sectors],
    raid_disks: [92, 2],
    data_offset: [128, MIB_SECTORS],
    data_size: [136, sectors],
    super_offset: [144, SUPERBLOCK_SECTOR],
    dev_number: [160, index],
    device_uuid: [168, index + 1],
    utime: [192, createdSeconds],
    events: [200, 1],
    max_dev: [220, 2],
    dev_roles: [256, 1 << 16],
  } as const
  for (const [at, value] of Object.values(fields)) bytes.writeUInt32LE(value, at)
  bytes.write(ARRAY_UUID, 16, 'hex')
  bytes.write('any:0', 32)
  bytes.fill(0xff, 208, 216) // resync_offset: nothing is left to copy
  let sum = 0
  for (let at = 0; at < bytes.length; at += 4) sum += bytes.readUInt32LE(at)
  bytes.writeUInt32LE(((sum % 2 ** 32) + Math.floor(sum / 2 ** 32)) >>> 0, 216)
  return bytes
}
