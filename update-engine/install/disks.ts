import { UserError } from '#lib/errors.ts'
import { LARGE_SECTOR, SMALL_SECTOR } from './large-table.ts'

// biome-ignore format: short words
export const COLUMNS: readonly string[] = [
  'NAME', 'PATH', 'TYPE', 'SIZE', 'RO', 'RM', 'LOG-SEC', 'MODEL', 'SERIAL',
  'FSTYPE', 'LABEL', 'PARTLABEL', 'PTTYPE', 'MOUNTPOINTS',
]

export interface Disk {
  path: string
  size: number
  isReadOnly: boolean
  /** A stick or a disc. */
  isRemovable: boolean
  sectorSize: number
  /** Model and serial number, as far as it has them. */
  identity: string
  /** `holds` describes its partition table and file systems; empty for a blank disk. */
  holds: string[]
  /** `users` says what holds the disk or a partition of it, such as a mount or swap. */
  users: string[]
  /** Paths of its partitions. */
  parts: string[]
}

/** A device in lsblk's output, with the devices on top of it. */
interface Device {
  name: string
  path: string
  type: string
  size: number
  ro: boolean
  rm: boolean
  'log-sec': number
  model: string | null
  serial: string | null
  fstype: string | null
  label: string | null
  partlabel: string | null
  pttype: string | null
  mountpoints: (string | null)[]
  children?: Device[]
}

/** Mount points of the system of a machine. */
const SYSTEM_MOUNTS = new Set(['/', '/state', '/oem', '/var', '/etc'])
/** Any other type of device, such as lvm or raid1, is built on a disk and so holds it. */
const PARTS = new Set(['disk', 'part'])
/** RAM disks, network and loop devices, and floppy and optical drives. */
const NO_DISK = /^(zram|ram|fd|nbd|loop|sr)\d/

/** Reads the answer of `lsblk --json --bytes`. */
export function parseDisks(text: string): Disk[] {
  const { blockdevices } = JSON.parse(text) as { blockdevices: Device[] }
  return blockdevices
    .filter(({ type, name, size }) => type === 'disk' && !NO_DISK.test(name) && size > 0)
    .map(device => {
      const all = [device, ...below(device)]
      return {
        path: device.path,
        size: device.size,
        isReadOnly: device.ro,
        isRemovable: device.rm || device.fstype === 'iso9660',
        sectorSize: device['log-sec'],
        identity: [device.model, device.serial && `serial ${device.serial}`]
          .flatMap(word => word?.trim() || [])
          .join(', '),
        holds: [...new Set(all.flatMap(contentOf))],
        users: [...new Set(all.flatMap(usersOf))],
        parts: all.filter(({ type }) => type === 'part').map(({ path }) => path),
      }
    })
}

function below(device: Device): Device[] {
  return (device.children ?? []).flatMap(child => [child, ...below(child)])
}

function contentOf({ type, name, fstype, label, partlabel, pttype }: Device): string[] {
  if (!PARTS.has(type)) return []
  if (fstype !== null) return [`${fstype}${label || partlabel ? ` ${label || partlabel}` : ''} on ${name}`]
  return type === 'disk' && pttype !== null ? [`a partition table (${pttype})`] : []
}

function usersOf({ type, name, mountpoints }: Device): string[] {
  const mounted = mountpoints.flatMap(place => {
    if (place === null) return []
    if (place === '[SWAP]') return [`${name} is swap`]
    return [SYSTEM_MOUNTS.has(place) ? 'this system runs from it' : `${name} is mounted at ${place}`]
  })
  // The device that STATE is mounted through is nothing that the user has made, or could stop.
  if (name === 'orlop-origin') return mounted
  return PARTS.has(type) ? mounted : [`${type} ${name} uses it`, ...mounted]
}

export interface Need {
  size: number
  overwrites: boolean
  /** The machine was started by UEFI. */
  isUefi?: boolean
}

/** `refusalOf` says why a disk cannot be taken; undefined when it can. */
export function refusalOf(disk: Disk, { size, overwrites, isUefi }: Need): UserError | undefined {
  const { path, users, holds, sectorSize } = disk
  if (disk.isReadOnly) return new UserError(`${path} is read-only`)
  if (sectorSize !== SMALL_SECTOR && sectorSize !== LARGE_SECTOR)
    return new UserError(
      `${path} has sectors of ${sectorSize} bytes`,
      `only disks with sectors of ${SMALL_SECTOR} or ${LARGE_SECTOR} bytes are bootable; some disks can be reformatted to these sizes`,
    )
  if (sectorSize === LARGE_SECTOR && !isUefi)
    return new UserError(
      `${path} has sectors of ${sectorSize} bytes, which a BIOS cannot start from`,
      'start this machine by UEFI and install again',
    )
  if (disk.size < size)
    return new UserError(`${path} is too small: it has ${mib(disk.size)} MiB, and ${mib(size)} are needed`)
  if (users.length > 0) return new UserError(`${path} is in use: ${users.join(', ')}`)
  if (holds.length > 0 && !overwrites)
    return new UserError(`${path} is not empty: ${holds.join(', ')}`, 'use --overwrite to erase it')
  return undefined
}

/**
 * The disk of that path, when it can be taken.
 *
 * @param path without links
 * @throws UserError that says why not
 */
export function takeDisk(disks: readonly Disk[], path: string, need: Need): Disk {
  const disk = disks.find(one => one.path === path)
  if (disk === undefined) {
    const whole = disks.find(({ parts }) => parts.includes(path))
    if (whole !== undefined)
      throw new UserError(`${path} is a partition`, `use the whole disk, ${whole.path}`)
    throw new UserError(`${path} is not a disk`, `disks found: ${listOf(disks)}`)
  }
  const refusal = refusalOf(disk, need)
  if (refusal !== undefined) throw refusal
  return disk
}

/**
 * Returns the smallest suitable fixed disk. Disks with large sectors come last, so that a command which
 * overwrites takes the same disk as with versions that refused them.
 *
 * @throws UserError that says why none can
 */
export function takeSmallest(disks: readonly Disk[], need: Need): Disk {
  const fixed = disks.filter(({ isRemovable }) => !isRemovable)
  const [disk] = fixed
    .filter(one => refusalOf(one, need) === undefined)
    .sort((a, b) => a.sectorSize - b.sectorSize || a.size - b.size || (a.path < b.path ? -1 : 1))
  if (disk !== undefined) return disk
  const reasons = fixed.map(one => refusalOf(one, need)!.message)
  throw new UserError(`no suitable disk: ${reasons.join('; ') || `disks found: ${listOf(disks)}`}`)
}

/** Describes a disk by path, size, model and contents. */
export function describeDisk({ path, size, identity, holds }: Disk): string {
  const what = holds.length > 0 ? `now with ${holds.join(', ')}` : 'empty'
  return [path, `${mib(size)} MiB`, ...(identity === '' ? [] : [identity]), what].join(', ')
}

function listOf(disks: readonly Disk[]): string {
  return disks.map(({ path }) => path).join(', ') || 'none'
}

function mib(bytes: number): number {
  return Math.floor(bytes / 2 ** 20)
}
