import { crc32 } from 'node:zlib'
import type { Extent } from './pieces.ts'
import { stubSector } from './stub.ts'

/** The sector size of images, and that of the disks for which the installer converts them. */
export const SMALL_SECTOR = 512
export const LARGE_SECTOR = 4096

export interface Patch {
  at: number
  bytes: Buffer
}

// Sizes and offsets are those of the UEFI specification 2.10, chapter 5.
const ENTRY_BYTES = 128
const ENTRIES_BYTES = 128 * ENTRY_BYTES
const ENTRY_SECTORS = ENTRIES_BYTES / LARGE_SECTOR
const HEADER_BYTES = 92
const MBR_ENTRY = 446
const BIOS_TEXT = 'Orlop: this disk has sectors of 4096 bytes, and starts by UEFI only.'

/** Bytes at the start of an image that hold its partition table. */
export const TABLE_BYTES: number = 2 * SMALL_SECTOR + ENTRIES_BYTES

/**
 * Converts the partition table of an image to large sectors. Each partition keeps its bytes and its identity.
 *
 * @param head the first `TABLE_BYTES` of the image
 * @param size of the image; as with small sectors, the first boot moves the backup table to the end of the disk
 */
export function convertTable(head: Buffer, size: number): { patches: Patch[]; parts: Map<string, Extent> } {
  const entries = Buffer.from(head.subarray(2 * SMALL_SECTOR, TABLE_BYTES))
  const parts = new Map<string, Extent>()
  for (let at = 0; at < entries.length; at += ENTRY_BYTES) {
    const offset = Number(entries.readBigUInt64LE(at + 32)) * SMALL_SECTOR
    const end = (Number(entries.readBigUInt64LE(at + 40)) + 1) * SMALL_SECTOR
    if (offset === 0) continue
    const name = entries.toString('utf16le', at + 56, at + ENTRY_BYTES).replace(/\0.*/s, '')
    parts.set(name, { offset, size: end - offset })
    entries.writeBigUInt64LE(BigInt(offset / LARGE_SECTOR), at + 32)
    entries.writeBigUInt64LE(BigInt(end / LARGE_SECTOR - 1), at + 40)
  }
  const last = size / LARGE_SECTOR - 1
  const copy = (own: number, other: number, first: number): Patch[] => {
    const header = Buffer.from(head.subarray(SMALL_SECTOR, SMALL_SECTOR + HEADER_BYTES))
    const sectors = { 24: own, 32: other, 40: 2 + ENTRY_SECTORS, 48: last - 1 - ENTRY_SECTORS, 72: first }
    for (const [at, sector] of Object.entries(sectors)) header.writeBigUInt64LE(BigInt(sector), Number(at))
    header.writeUInt32LE(crc32(entries), 88)
    header.writeUInt32LE(0, 16)
    header.writeUInt32LE(crc32(header), 16)
    return [
      { at: own * LARGE_SECTOR, bytes: header },
      { at: first * LARGE_SECTOR, bytes: entries },
    ]
  }
  const mbr = stubSector(BIOS_TEXT)
  // Without its first byte, which marks it active for BIOSes: some UEFI firmware dislikes that.
  head.copy(mbr, MBR_ENTRY + 1, MBR_ENTRY + 1, MBR_ENTRY + 12)
  mbr.writeUInt32LE(last, MBR_ENTRY + 12)
  return {
    patches: [{ at: 0, bytes: mbr }, ...copy(1, last, 2), ...copy(last, 1, last - ENTRY_SECTORS)],
    parts,
  }
}
