// Which disks of a server are erased. In doubt none is, and the user must name them.

import { printable } from '#lib/printable.ts'
import { jsonOf, linesOf } from './script.ts'
import type { DiskId } from './settings.ts'

/** `Disk` is a whole disk of a server, with all that is built on it. */
export interface Disk extends DiskId {
  /** Such as `nvme0n1`. */
  name: string
  sectorSize: number
  isReadOnly: boolean
  /** A stick or a disc. */
  isRemovable: boolean
  /** The mount points among /, /boot and /boot/efi that lie on it. */
  mounts: string[]
  /** Arrays, volumes and pools of which it holds a part. Another disk with the same word holds the rest. */
  spans: string[]
  /** Its file systems, for the plan. */
  holds: string[]
  isInArray: boolean
}

/** A device as lsblk prints it. Before util-linux 2.33 all values are strings. */
type Device = { [column: string]: unknown; children?: Device[] }

export const DISK_COMMANDS = {
  // PATH and MOUNTPOINTS are missing in the lsblk of older systems.
  disks: 'lsblk -J -b -o KNAME,TYPE,SIZE,RO,RM,LOG-SEC,SERIAL,PTUUID,UUID,FSTYPE,LABEL,MAJ:MIN,NAME',
  mounts: 'for path in / /boot /boot/efi; do findmnt -nr -o TARGET,FSTYPE,MAJ:MIN,SOURCE,UUID "$path"; done',
}
const NO_DISK = /^(zram|ram|fd|nbd|loop|sr)\d/
const DISK_NAME = /^[a-z][a-z0-9]{1,31}$/
/** The members of these have one UUID, also while nothing is assembled from them. */
const SHARED_UUID = ['linux_raid_member', 'btrfs', 'zfs_member']
const DEPTH_MAX = 8
const TEXT_MAX = 64

/** `readDisks` reads the sections of `DISK_COMMANDS`. */
export function readDisks(sections: Readonly<Record<string, string>>): Disk[] {
  const mounts = linesOf(sections.mounts).map(line => line.split(' '))
  return childrenOf(jsonOf<{ blockdevices: unknown }>(sections.disks)?.blockdevices)
    .filter(({ type, kname, size }) => type === 'disk' && DISK_NAME.test(`${kname}`) && Number(size) > 0)
    .filter(({ kname }) => !NO_DISK.test(`${kname}`))
    .map(device => {
      const all = withChildren(device)
      const [serial, uuid] = [textOf(device.serial), textOf(device.ptuuid ?? device.uuid)]
      return {
        name: `${device.kname}`,
        size: Number(device.size),
        ...(serial && { serial }),
        ...(uuid && { uuid }),
        sectorSize: Number(device['log-sec']),
        isReadOnly: Number(device.ro) === 1,
        isRemovable: Number(device.rm) === 1 || device.fstype === 'iso9660',
        mounts: mounts.flatMap(mount => (all.some(one => isMounted(one, mount)) ? mount[0]! : [])),
        spans: all.flatMap(spanOf),
        holds: [...new Set(all.flatMap(contentOf))],
        isInArray: all.some(({ fstype }) => fstype === 'linux_raid_member'),
      }
    })
}

function childrenOf(value: unknown): Device[] {
  return Array.isArray(value) ? value.filter(item => typeof item === 'object' && item !== null) : []
}

function withChildren(device: Device, depth = 0): Device[] {
  const children = depth < DEPTH_MAX ? childrenOf(device.children) : []
  return [device, ...children.flatMap(child => withChildren(child, depth + 1))]
}

function textOf(value: unknown): string {
  return typeof value === 'string' ? printable(value).trim().slice(0, TEXT_MAX) : ''
}

function isMounted(device: Device, [, type, numbers, source = '', uuid]: string[]): boolean {
  // Only these two lie on several devices at once. For others, an equal UUID is a copy.
  if (type === 'btrfs') return device.fstype === 'btrfs' && device.uuid === uuid
  if (type === 'zfs') return device.fstype === 'zfs_member' && device.label === source.split('/')[0]
  return device['maj:min'] === numbers
}

function contentOf({ fstype, label }: Device): string[] {
  const text = fstype === 'linux_raid_member' ? 'RAID' : `${textOf(fstype)} ${textOf(label)}`.trim()
  return text === '' ? [] : [text]
}

function spanOf({ type, name, fstype, uuid }: Device): string[] {
  const own = type === 'disk' || type === 'part' ? [] : [`${textOf(type)} ${textOf(name)}`]
  return SHARED_UUID.includes(`${fstype}`) && uuid ? [...own, `${fstype} ${textOf(uuid)}`] : own
}

/** `idOf` returns the part of a disk that finds it again. */
export function idOf({ size, serial, uuid }: DiskId): DiskId {
  return { size, ...(serial && { serial }), ...(uuid && { uuid }) }
}

/** `findDisk` returns the one disk that an id means; undefined if there is none, or more than one. */
export function findDisk(id: DiskId, disks: readonly Disk[]): Disk | undefined {
  const alike = disks.filter(
    ({ size, serial, uuid }) =>
      size === id.size && (serial && id.serial ? serial === id.serial : uuid === id.uuid),
  )
  const fitting = alike.length > 1 ? alike.filter(({ uuid }) => uuid === id.uuid) : alike
  return fitting.length === 1 ? fitting[0] : undefined
}

export interface DiskNeed {
  /** The names of `--disk`; empty if the user has named none. */
  named: readonly string[]
  bytesMin: number
  isUefi: boolean
  /** The machine's name, for the advice. */
  machine: string
}

/**
 * `chooseDisks` returns the disks to erase, that for the system first: those that the user names, else those below the
 * running system, else the only one. All disks of the old system go, or the firmware might start what is left of it.
 */
export function chooseDisks(
  disks: readonly Disk[],
  need: DiskNeed,
): { erased: Disk[] } | { refusal: string } {
  const { named, machine } = need
  const flag = (list: readonly { name: string }[]) =>
    `--disk ${machine}=${list.map(({ name }) => name).join(',')}`
  const all = disks.map(({ name }) => name).join(', ') || 'none'
  const unknown = named.find(name => !disks.some(one => one.name === name))
  if (unknown !== undefined) return { refusal: `it has no disk ${unknown}; its disks are ${all}` }
  const system = disks.filter(({ mounts }) => mounts.length > 0)
  system.sort((a, b) => Number(b.mounts.includes('/')) - Number(a.mounts.includes('/')))
  const fixed = disks.filter(one => !one.isRemovable && !one.isReadOnly && one.size >= need.bytesMin)
  const isOnDisk = system[0]?.mounts.includes('/') === true
  if (named.length === 0 && !isOnDisk && fixed.length !== 1)
    return {
      refusal: `it does not run from a disk, and has ${all}; name one with ${flag([{ name: 'DISK' }])}`,
    }
  const erased =
    named.length > 0 ? named.map(name => disks.find(one => one.name === name)!) : isOnDisk ? system : fixed
  const kept = disks.filter(one => !erased.includes(one))
  const old = kept.filter(one => isOnDisk && system.includes(one))
  if (old.length > 0)
    return {
      refusal: `the firmware would start the old system on ${old[0]!.name}; give ${flag([...erased, ...old])}`,
    }
  for (const disk of erased) {
    const torn = kept.filter(({ spans }) => spans.some(span => disk.spans.includes(span)))
    if (torn.length > 0) {
      const way = `separate them, or erase both with ${flag([...erased, ...torn])}`
      return { refusal: `${disk.name} shares an array or a volume with ${torn[0]!.name}; ${way}` }
    }
    if (disk.isReadOnly) return { refusal: `${disk.name} is read-only` }
    if (findDisk(disk, disks) !== disk)
      return {
        refusal: `${disk.name} cannot be told from another disk; give it a partition table of its own`,
      }
  }
  const refusal = whyNoSystem(erased[0]!, need)
  return refusal === undefined ? { erased } : { refusal }
}

function whyNoSystem({ name, size, sectorSize }: Disk, { bytesMin, isUefi }: DiskNeed): string | undefined {
  if (size < bytesMin) return `${name} has ${gigabytes(size)}, and Orlop needs ${gigabytes(bytesMin)}`
  if (sectorSize === 512 || (sectorSize === 4096 && isUefi)) return undefined
  return `${name} has sectors of ${sectorSize} bytes; Orlop starts from 512, and by UEFI from 4096`
}

/** `gigabytes` writes a size as providers do. */
export function gigabytes(bytes: number): string {
  return `${(bytes / 1e9).toFixed(bytes < 1e10 ? 1 : 0)} GB`
}
