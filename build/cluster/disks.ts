// Which disks of a server are erased, and which of them gets Orlop. In doubt none is, and the user must name them.

import type { Disk } from './block-devices.ts'
import type { DiskId } from './settings.ts'

export { DISK_COMMANDS, type Disk, readDisks } from './block-devices.ts'

/** `idOf` returns the part of a disk that finds it again. */
export function idOf({ size, serial, uuid }: DiskId): DiskId {
  return { size, ...(serial && { serial }), ...(uuid && { uuid }) }
}

/** `findDisk` returns the one disk that an id means; undefined if there is none, or more than one. */
export function findDisk(id: DiskId, disks: readonly Disk[]): Disk | undefined {
  // An old lsblk does not know the UUID of a table, and has given that of a partition.
  const hasUuid = ({ uuid, partUuids }: Disk) => uuid === id.uuid || partUuids?.includes(id.uuid ?? '')
  const alike = disks.filter(
    one => one.size === id.size && (one.serial && id.serial ? one.serial === id.serial : hasUuid(one)),
  )
  const fitting = alike.length > 1 ? alike.filter(hasUuid) : alike
  return fitting.length === 1 ? fitting[0] : undefined
}

export interface DiskNeed {
  /** The names of `--disk`; empty if the user has named none. */
  named: readonly string[]
  bytesMin: number
  isUefi: boolean
  /** The machine's name, for the advice. */
  machine: string
  /** The user has said that the firmware starts the first of these disks. */
  isBootSet?: boolean | undefined
  /** The running system calls itself a rescue system. */
  saysRescue?: boolean
  /** The disks that an earlier attempt has chosen. */
  former?: readonly DiskId[] | undefined
}

/**
 * `chooseDisks` returns the disks to erase, that for the system first: those that the user names, else those below the
 * running system, else the only one. All disks of the old system go, or the firmware might start what is left of it.
 */
export function chooseDisks(
  disks: readonly Disk[],
  need: DiskNeed,
): { erased: Disk[] } | { refusal: string } {
  const { named } = need
  const unknown = named.find(name => !disks.some(one => one.name === name))
  if (unknown !== undefined)
    return { refusal: `it has no disk ${unknown}; its disks are ${namesOf(disks) || 'none'}` }
  const erased =
    named.length > 0 ? named.map(name => disks.find(one => one.name === name)!) : guess(disks, need)
  if (typeof erased === 'string') return { refusal: erased }
  const refusal =
    whyNotErased(erased, disks, need) ?? whyNotStarted(erased, disks, need) ?? whyNoSystem(erased[0]!, need)
  return refusal === undefined ? { erased } : { refusal }
}

/** `guess` returns the disks that a user who names none means, or a question. */
function guess(disks: readonly Disk[], need: DiskNeed): Disk[] | string {
  const system = systemOf(disks)
  if (system.length === 0) {
    const fixed = disks.filter(one => isFixed(one) && one.size >= need.bytesMin)
    if (fixed.length === 1) return fixed
    const has = `it does not run from a disk, and has ${namesOf(disks) || 'none'}`
    if (fixed.length === 0) return `${has}; attach a disk of ${gigabytes(need.bytesMin)} or more`
    const array = [fixed[0]!, ...partnersOf(fixed[0]!, fixed)]
    return array.length === fixed.length
      ? `${has}, which share an array or a volume; erase them with ${flag(need, bootFirst(array, disks, need))}`
      : `${has}; name one with --disk ${need.machine}=DISK`
  }
  const [rival] = rivalsOf(disks, need)
  const bootDisks = bootDisksOf(disks, need)
  // A loader on another disk than its system is no second system, and has its own advice.
  const isLoader = !need.saysRescue && bootDisks.length > 0 && !system.some(one => bootDisks.includes(one))
  // An ESP may lie on the disk of another system, which only the user may give up.
  const isShared = ({ mounts, unmounted = [] }: Disk) =>
    unmounted.length > 0 && mounts.every(path => path.endsWith('efi'))
  if (rival === undefined || isLoader)
    return bootFirst(
      system.filter(one => !isShared(one)),
      disks,
      need,
    )
  const other = flag(need, bootFirst([rival, ...partnersOf(rival, disks)], disks, need))
  const isLarge = system.some(({ size }) => size >= need.bytesMin)
  const otherwise = isLarge ? `, and else ${flag(need, bootFirst(system, disks, need))}` : ''
  const own = `${rival.name} (${[gigabytes(rival.size), rival.holds.join(' + ') || 'empty'].join(', ')})`
  return `it may run a rescue system from ${system[0]!.name}, with ${own} as its own disk; if so give ${other}${otherwise}`
}

/** `systemOf` returns the disks below the running system, that of / first. */
function systemOf(disks: readonly Disk[]): Disk[] {
  const own = disks.filter(({ mounts }) => mounts.length > 0).sort((a, b) => a.name.localeCompare(b.name))
  const roots = own.filter(({ mounts }) => mounts.includes('/'))
  return roots.length === 0 ? [] : [...roots, ...own.filter(one => !roots.includes(one))]
}

/** `rivalsOf` returns the disks that may be the server's own, if the running system is a rescue system on a disk. */
function rivalsOf(disks: readonly Disk[], need: DiskNeed): Disk[] {
  const system = systemOf(disks)
  const isSuspect = need.saysRescue || system.every(({ size }) => size < need.bytesMin)
  // An installation that was cut off may have left no sign on its disk.
  const former = need.former?.[0] && findDisk(need.former[0], disks)
  return disks.filter(
    one =>
      isFixed(one) &&
      one.size >= need.bytesMin &&
      !system.some(own => own === one || partnersOf(own, disks).includes(one)) &&
      (isSuspect || one === former || one.hasCopy || hasSystem(one)),
  )
}

/** `hasSystem` tells whether some firmware could start a disk. */
export function hasSystem(disk: Disk): boolean {
  return isFixed(disk) && Object.values(disk.boot ?? {}).includes(true)
}

/** `bootDisksOf` returns the disks that a BIOS may start, by the best sign that any disk gives. UEFI gets a boot entry. */
function bootDisksOf(disks: readonly Disk[], { isUefi }: DiskNeed): Disk[] {
  if (isUefi) return []
  const system = systemOf(disks)
  // A stick may start a system on a disk that the BIOS cannot start. Without such a system, it is the rescue system's.
  const fixed = disks.filter(one => isFixed(one) || (system.length > 0 && !one.isReadOnly))
  // A partition for a loader may be left over, so it counts only on the disks of the running system, if there is one.
  const candidates = [
    fixed.filter(({ boot }) => boot?.hasCode),
    (system.length > 0 ? system : fixed).filter(({ boot }) => boot?.hasBiosPartition),
    system.filter(({ mounts }) => mounts.includes('/boot')),
    system.filter(({ mounts }) => mounts.includes('/')),
  ]
  return candidates.find(found => found.length > 0) ?? []
}

function bootFirst(chosen: readonly Disk[], disks: readonly Disk[], need: DiskNeed): Disk[] {
  const bootDisks = bootDisksOf(disks, need)
  return chosen.toSorted((a, b) => Number(bootDisks.includes(b)) - Number(bootDisks.includes(a)))
}

function whyNotErased(erased: readonly Disk[], disks: readonly Disk[], need: DiskNeed): string | undefined {
  for (const disk of erased) {
    const { name, transport, holds } = disk
    const twin = findDisk(disk, disks) === disk ? undefined : disks.find(one => isTwin(one, disk))
    if (transport === 'multipath' || (twin?.serial && twin.uuid && !transport))
      return `${name} is one of several paths to a disk (multipath), from which Orlop cannot run; leave only one path, or use a local disk`
    if (transport !== undefined)
      return `${name} is attached by ${transport}, from which Orlop cannot start; choose a local or paravirtualized disk at the provider`
    const torn = partnersOf(disk, disks).filter(one => !erased.includes(one))
    if (torn.length > 0) {
      const way = `separate them, or erase both with ${flag(need, [...erased, ...torn])}`
      return `${name} shares an array or a volume with ${torn[0]!.name}; ${way}`
    }
    if (disk.isReadOnly) return `${name} is read-only`
    if (findDisk(disk, disks) !== disk) {
      const way =
        holds.length > 0 ? `detach ${twin?.name ?? 'that one'}` : 'give it a partition table of its own'
      return `${name} cannot be told from another disk; ${way}`
    }
  }
  return undefined
}

/** `whyNotStarted` says why the firmware would not start the disk that gets Orlop. */
function whyNotStarted(erased: readonly Disk[], disks: readonly Disk[], need: DiskNeed): string | undefined {
  const [first] = erased as [Disk]
  const system = systemOf(disks)
  const isRescued = system.length > 0 && need.named.length > 0 && rivalsOf(disks, need).includes(first)
  if (need.isBootSet || (isRescued && !erased.some(one => system.includes(one)))) return undefined
  const orSet = (chosen: readonly Disk[]) =>
    `make it start ${chosen[0]!.name}, and give ${flag(need, chosen)} --boots-from-disk ${need.machine}`
  const bootDisks = bootDisksOf(disks, need)
  const [bootDisk] = [...bootDisks.filter(one => erased.includes(one)), ...bootDisks]
  if (bootDisk === first && first.size < need.bytesMin && erased.length > 1)
    return `the BIOS starts ${first.name}, which has only ${gigabytes(first.size)}; ${orSet([...erased.slice(1), first])}`
  if (bootDisk !== undefined && !bootDisks.includes(first)) {
    const both = flag(need, [bootDisk, ...erased.filter(one => one !== bootDisk)])
    const there = `give ${both}, which erases all of these and puts Orlop on ${bootDisk.name}; or `
    const way = `${bootDisk.size < need.bytesMin ? '' : there}${orSet(erased)}`
    return `the BIOS would start ${bootDisk.name}, which has the boot loader, and not ${first.name}; ${way}`
  }
  // A disk that has only the old root starts nothing by itself.
  const old = system.filter(one => !erased.includes(one) && (need.isUefi || bootDisks.includes(one)))
  if (old.length === 0) return undefined
  const way = `give ${flag(need, [...erased, ...old])}, which erases all of these; or ${orSet(erased)}`
  return `the firmware would start the old system on ${old[0]!.name}; ${way}`
}

function whyNoSystem({ name, size, sectorSize }: Disk, { bytesMin, isUefi }: DiskNeed): string | undefined {
  if (size < bytesMin)
    return `${name} has ${gigabytes(size)}, and Orlop needs ${gigabytes(bytesMin)}; enlarge it at the provider`
  if (sectorSize === 512 || (sectorSize === 4096 && isUefi)) return undefined
  const way = sectorSize === 4096 ? 'switch the server to UEFI, or use another disk' : 'use another disk'
  return `${name} has sectors of ${sectorSize} bytes, and Orlop needs 512, or 4096 with UEFI; ${way}`
}

/** `partnersOf` returns the other disks of a disk's arrays and volumes. */
export function partnersOf(disk: Disk, disks: readonly Disk[]): Disk[] {
  return disks.filter(one => one !== disk && one.spans.some(span => disk.spans.includes(span)))
}

function isTwin(one: Disk, disk: Disk): boolean {
  return one !== disk && JSON.stringify(idOf(one)) === JSON.stringify(idOf(disk))
}

function isFixed({ isRemovable, isReadOnly }: Disk): boolean {
  return !isRemovable && !isReadOnly
}

function namesOf(disks: readonly Disk[]): string {
  return disks.map(({ name }) => name).join(', ')
}

function flag({ machine }: DiskNeed, disks: readonly Disk[]): string {
  return `--disk ${machine}=${disks.map(({ name }) => name).join(',')}`
}

/** `gigabytes` writes a size as providers do. */
export function gigabytes(bytes: number): string {
  return `${(bytes / 1e9).toFixed(bytes < 1e10 ? 1 : 0)} GB`
}
