// The tables of device-mapper, and what dmsetup says of them. docs/protocols/state-snapshot.md, "Devices"

import { BLOCK_BYTES, type Extent, SECTOR_BYTES } from './extents.ts'

/** The first write to a chunk copies all of it. */
const CHUNK_SECTORS = 64

/** The disk, partition, array or opened LUKS volume that holds a file system. */
export interface Backing {
  /** `MAJOR:MINOR` */
  device: string
  sectors: number
}

/** `parseOrigin` reads the table of the device that a volume is mounted through. It knows only the two that we load. */
export function parseOrigin(
  table: string,
): { kind: 'linear' | 'snapshot-origin'; backing: Backing } | { kind: 'unknown' } {
  // An offset would shift every extent, and a second line would put some on another device.
  const found = /^0 (\d+) (?:linear (\d+:\d+) 0|snapshot-origin (\d+:\d+))$/.exec(table.trim())
  if (found === null) return { kind: 'unknown' }
  const [, sectors, linear, origin] = found
  const backing = { device: linear ?? origin!, sectors: Number(sectors) }
  return { kind: linear === undefined ? 'snapshot-origin' : 'linear', backing }
}

/** `linearTable` passes each sector on. */
export function linearTable({ device, sectors }: Backing): string {
  return `0 ${sectors} linear ${device} 0\n`
}

/** `originTable` has a chunk copied to the snapshot before its first change. */
export function originTable({ device, sectors }: Backing): string {
  return `0 ${sectors} snapshot-origin ${device}\n`
}

/** `cowTable` joins the extents of the file to one device. */
export function cowTable({ device }: Backing, extents: readonly Extent[]): string {
  return extents
    .map(({ logical, length, physical }) => `${logical} ${length} linear ${device} ${physical}\n`)
    .join('')
}

/**
 * `anchorLine` ends the table of a data disk's store with a block of the loop device that keeps its file. The store is a
 * whole number of chunks, and the kernel uses no chunk that is incomplete, so nothing is ever written there.
 */
export function anchorLine(storeBytes: number, loop: string): string {
  return `${storeBytes / SECTOR_BYTES} ${BLOCK_BYTES / SECTOR_BYTES} linear ${loop} 0\n`
}

/** `snapshotTable` keeps the list of copied chunks in memory alone (`N`), since no snapshot outlives a boot. */
export function snapshotTable({ device, sectors }: Backing, cowDevice: string): string {
  return `0 ${sectors} snapshot ${device} ${cowDevice} N ${CHUNK_SECTORS}\n`
}

/** `isValidStatus` accepts only a count of used sectors. In its place the kernel may say `Invalid` or `Overflow`. */
export function isValidStatus(status: string): boolean {
  return /^0 \d+ snapshot \d+\/\d+ \d+$/.test(status.trim())
}
