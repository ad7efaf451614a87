// The disks of a server, and all that lies on them, as lsblk, findmnt, df and the disks' first sectors tell.

import { printable } from '#lib/printable.ts'
import { jsonOf, linesOf, orWhy } from './script.ts'
import type { DiskId } from './settings.ts'

/** `Disk` is a whole disk of a server, with all that is built on it. */
export interface Disk extends DiskId {
  /** Such as `nvme0n1`. */
  name: string
  sectorSize: number
  isReadOnly: boolean
  /** A stick or a disc. */
  isRemovable: boolean
  /** The mount points among `SYSTEM_MOUNTS` that lie on it. */
  mounts: string[]
  /** Arrays, volumes and pools of which it holds a part. Another disk with the same word holds the rest. */
  spans: string[]
  /** Its file systems, for the plan. */
  holds: string[]
  isInArray: boolean
  /** The array is the mainboard's. */
  isInFirmwareArray?: boolean
  /** All that is mounted from it, each file system once. */
  mounted?: Mounted[]
  /** Its larger partitions and volumes that have content and are not mounted, such as the disks of guests. */
  unmounted?: { name: string; content: string; size: number }[]
  /** The UUIDs of its partitions and their file systems. */
  partUuids?: string[]
  /** A file system fills it, and it has no partition table. */
  isBare?: boolean
  /** The signs that firmware can start it. */
  boot?: { hasCode: boolean; hasBiosPartition: boolean; hasEsp: boolean }
  /** It has a copy of the running root's file system, as a rescue system from the server's own image does. */
  hasCopy?: boolean
  /** How it is attached, if that takes a program of the old system. */
  transport?: 'iSCSI' | 'NVMe over the network' | 'multipath'
}

export interface Mounted {
  target: string
  source: string
  /** Undefined if df does not tell. */
  usedBytes: number | undefined
}

/** `Mount` is a line of findmnt. */
export interface Mount {
  target: string
  type: string
  numbers: string
  source: string
  uuid: string
  options: string[]
}

/** A device as lsblk prints it. Before util-linux 2.33 all values are strings. */
type Device = { [column: string]: unknown; children?: Device[] }

/** PATH and MOUNTPOINTS are missing in the lsblk of older systems, and PTUUID before util-linux 2.33. */
const LSBLK =
  'lsblk -J -b -o KNAME,TYPE,SIZE,RO,RM,LOG-SEC,SERIAL,UUID,FSTYPE,LABEL,MAJ:MIN,NAME,PARTTYPE,PARTUUID,PARTFLAGS'

export const DISK_COMMANDS = {
  disks: `${LSBLK},PTUUID || ${orWhy(LSBLK)}`,
  mounts: orWhy('findmnt -nr -o TARGET,FSTYPE,MAJ:MIN,SOURCE,UUID,OPTIONS'),
  // Only local file systems are asked, since a dead NFS server would hang df. busybox lacks that flag.
  usage: 'df -Pkl | grep . || df -Pk',
  // parted writes code into every table, so only the words of a real boot loader count.
  paths: `for disk in /sys/block/*; do
  name=\${disk##*/}
  case $name in sr[0-9]* | fd[0-9]*) continue ;; esac
  [ -e "$disk/device" ] || continue
  code=none
  timeout 10 head -c 440 "/dev/$name" | LC_ALL=C grep -qaE 'GRUB|LILO|Missing operating|Boot error' && code=loader
  echo "$name $code $(readlink -f "$disk/device")"
done`,
  iscsi: 'ls /sys/class/iscsi_session',
}
const SYSTEM_MOUNTS = ['/', '/boot', '/boot/efi', '/efi']
const NO_DISK = /^(zram|ram|fd|nbd|rbd|drbd|loop|sr)\d/
const DISK_NAME = /^[a-z][a-z0-9]{1,31}$/
const ARRAY_MEMBER = /^(linux|isw|ddf)_raid_member$/
/** The members of these have one UUID, also while nothing is assembled from them. */
const SHARED_UUID = ['linux_raid_member', 'btrfs', 'zfs_member']
const BIOS_PARTITION = '21686148-6449-6e6f-744e-656564454649'
const ESP = ['c12a7328-f81f-11d2-ba4b-00a0c93ec93b', '0xef']
/** The flag `boot` of a DOS table, and the attribute `legacy_boot` of a GPT. */
const BOOT_FLAGS = ['0x80', '0x4']
/** A smaller partition is one for booting, and not worth a line. */
const UNMOUNTED_BYTES_MIN = 2e9
const DEPTH_MAX = 8
const TEXT_MAX = 64

/** `readMounts` reads the section `mounts`. */
export function readMounts(text: string | undefined): Mount[] {
  const plain = (word: string) => word.replaceAll('\\x20', ' ')
  return linesOf(text).flatMap(line => {
    const [target = '', type = '', numbers = '', source = '', uuid = '', options = ''] = line.split(' ')
    // The folder of a bind mount or a subvolume follows its device.
    const device = plain(source).replace(/\[.*/, '')
    const mount = { target: plain(target), type, numbers, source: device, uuid, options: options.split(',') }
    return target.startsWith('/') ? [mount] : []
  })
}

/** `readUsage` reads lines of `df -Pk`. */
export function readUsage(
  text: string | undefined,
): { target: string; usedBytes: number; freeBytes: number }[] {
  return linesOf(text).flatMap(line => {
    const [, used, free, target] = / (\d+) +(\d+) +[\d%-]+ +(\/.*)$/.exec(line) ?? []
    return target === undefined
      ? []
      : { target, usedBytes: Number(used) * 1024, freeBytes: Number(free) * 1024 }
  })
}

/** `readDisks` reads the sections of `DISK_COMMANDS`. */
export function readDisks(sections: Readonly<Record<string, string>>): Disk[] {
  const devices = childrenOf(jsonOf<{ blockdevices: unknown }>(sections.disks)?.blockdevices)
  const uuids = new Map(
    devices
      .flatMap(one => withChildren(one))
      .flatMap(({ name, uuid }) =>
        [`/dev/${name}`, `/dev/mapper/${name}`].map(path => [path, textOf(uuid)] as const),
      ),
  )
  const mounts = readMounts(sections.mounts)
    .map(mount => ({ ...mount, uuid: mount.uuid || (uuids.get(mount.source) ?? '') }))
    .sort((a, b) => a.target.length - b.target.length)
  const used = new Map(readUsage(sections.usage).map(({ target, usedBytes }) => [target, usedBytes]))
  const paths = linesOf(sections.paths).map(line => line.split(' '))
  const root = mounts.findLast(({ target }) => target === '/')
  return devices
    .filter(({ type, kname, size }) => type === 'disk' && DISK_NAME.test(`${kname}`) && Number(size) > 0)
    .filter(({ kname }) => !NO_DISK.test(`${kname}`))
    .map(device => {
      const all = withChildren(device)
      const own = mounts.filter(mount => all.some(one => isMounted(one, mount)))
      const [, code, path = ''] = paths.find(([name]) => name === device.kname) ?? []
      const transport = transportOf(all, path, linesOf(sections.iscsi).length > 0)
      const bySource = [...Map.groupBy(own, ({ source }) => source).values()]
      return {
        ...plainDisk(device, all),
        mounts: SYSTEM_MOUNTS.filter(path => own.some(({ target }) => target === path)),
        mounted: bySource.map(([first, ...others]) => ({
          target: textOf(first!.target),
          source: first!.source,
          // df lists only one of the places where a file system is mounted.
          usedBytes: [first!, ...others].map(({ target }) => used.get(target)).find(one => one !== undefined),
        })),
        unmounted: unmountedOf(all, own),
        boot: {
          hasCode: code === 'loader',
          hasBiosPartition: all.some(
            ({ parttype, partflags }) => parttype === BIOS_PARTITION || BOOT_FLAGS.includes(`${partflags}`),
          ),
          hasEsp: all.some(isEsp),
        },
        hasCopy: !!root?.uuid && !own.includes(root) && all.some(({ uuid }) => uuid === root.uuid),
        ...(transport && { transport }),
      }
    })
}

function plainDisk(device: Device, all: readonly Device[]): Omit<Disk, 'mounts'> {
  const partitions = childrenOf(device.children).filter(({ type }) => type === 'part')
  const partUuids = partitions.flatMap(({ partuuid, uuid }) => [partuuid, uuid].map(textOf)).filter(Boolean)
  const serial = textOf(device.serial)
  const uuid = textOf(device.ptuuid ?? device.uuid) || partUuids[0]
  return {
    name: `${device.kname}`,
    size: Number(device.size),
    ...(serial && { serial }),
    ...(uuid && { uuid }),
    sectorSize: Number(device['log-sec']),
    isReadOnly: Number(device.ro) === 1,
    isRemovable: Number(device.rm) === 1 || device.fstype === 'iso9660',
    spans: all.flatMap(spanOf),
    holds: [...new Set(all.flatMap(contentOf))],
    isInArray: all.some(({ fstype }) => ARRAY_MEMBER.test(`${fstype}`)),
    isInFirmwareArray: /^(isw|ddf)_raid/.test(`${device.fstype}`),
    partUuids,
    isBare: !!device.fstype && !device.ptuuid && !all.some(({ type }) => type === 'part'),
  }
}

function unmountedOf(all: readonly Device[], mounts: readonly Mount[]): NonNullable<Disk['unmounted']> {
  const found = all.filter(
    one =>
      childrenOf(one.children).length === 0 &&
      (one.fstype ? one.fstype !== 'swap' : one.type === 'lvm') &&
      Number(one.size) >= UNMOUNTED_BYTES_MIN &&
      !mounts.some(mount => isMounted(one, mount)),
  )
  // lsblk lists a volume below each device that it stands on.
  const byName = new Map(found.map(one => [textOf(one.name ?? one.kname), one]))
  return [...byName].map(([name, one]) => ({ name, content: contentOf(one).join(), size: Number(one.size) }))
}

function transportOf(all: readonly Device[], path: string, hasIscsi: boolean): Disk['transport'] {
  if (all.some(({ type, fstype }) => type === 'mpath' || fstype === 'mpath_member')) return 'multipath'
  if (path.includes('/nvme-fabrics/')) return 'NVMe over the network'
  // The kernel's own initiator is a SCSI host that sits on no bus.
  const isOnNoBus = /^sd/.test(`${all[0]!.kname}`) && path.includes('/platform/') && !path.includes('/pci')
  return hasIscsi && (isOnNoBus || /\/session\d+\//.test(path)) ? 'iSCSI' : undefined
}

function isEsp({ parttype, fstype, label }: Device): boolean {
  return ESP.includes(`${parttype}`) || (fstype === 'vfat' && /^(U?EFI|ESP)/i.test(`${label}`))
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

function isMounted(device: Device, { type, numbers, source, uuid }: Mount): boolean {
  // Only these two lie on several devices at once. For others, an equal UUID is a copy.
  if (type === 'btrfs') return device.fstype === 'btrfs' && device.uuid === uuid
  if (type === 'zfs') return device.fstype === 'zfs_member' && device.label === source.split('/')[0]
  return device['maj:min'] === numbers
}

function contentOf({ fstype, label }: Device): string[] {
  const text = ARRAY_MEMBER.test(`${fstype}`) ? 'RAID' : `${textOf(fstype)} ${textOf(label)}`.trim()
  return text === '' ? [] : [text]
}

function spanOf({ type, name, fstype, uuid }: Device): string[] {
  const own = type === 'disk' || type === 'part' ? [] : [`${textOf(type)} ${textOf(name)}`]
  return SHARED_UUID.includes(`${fstype}`) && uuid ? [...own, `${fstype} ${textOf(uuid)}`] : own
}
