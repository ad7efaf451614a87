// The GPT of the disk that is being installed. Offsets are those of the UEFI specification 2.10, chapter 5.

import { crc32 } from 'node:zlib'
import type { Extent } from './pieces.ts'

export interface Entry extends Extent {
  number: number
  label: string
  guid: string
  /** The entry as it is stored, with its type and attributes. */
  bytes: Buffer
}

export interface Geometry {
  size: number
  sectorSize: number
}

const ENTRY_BYTES = 128
const ENTRIES_BYTES = 128 * ENTRY_BYTES
const HEADER_BYTES = 92
const MBR_ENTRY = 446
const MBR_BYTES = 512

/**
 * `decodeTable` reads one copy of a GPT.
 *
 * @param bytes the start of the disk for the primary table, or its end for the backup
 */
export function decodeTable(
  bytes: Buffer,
  copy: 'primary' | 'backup',
  { size, sectorSize }: Geometry,
): Entry[] | 'none' | 'damaged' {
  const [base, at] = copy === 'primary' ? [0, sectorSize] : [size - bytes.length, bytes.length - sectorSize]
  const header = bytes.subarray(at, at + HEADER_BYTES)
  if (header.toString('latin1', 0, 8) !== 'EFI PART') return 'none'
  const from = Number(header.readBigUInt64LE(72)) * sectorSize - base
  const all = bytes.subarray(from, from + header.readUInt32LE(80) * ENTRY_BYTES)
  if (sumOf(header) !== header.readUInt32LE(16) || crc32(all) !== header.readUInt32LE(88)) return 'damaged'
  const entries: Entry[] = []
  for (let number = 1; number * ENTRY_BYTES <= all.length; number++) {
    const entry = Buffer.from(all.subarray((number - 1) * ENTRY_BYTES, number * ENTRY_BYTES))
    if (entry.subarray(0, 16).every(byte => byte === 0)) continue
    const offset = Number(entry.readBigUInt64LE(32)) * sectorSize
    const end = (Number(entry.readBigUInt64LE(40)) + 1) * sectorSize
    const label = entry.toString('utf16le', 56).replace(/\0.*/s, '')
    entries.push({
      number,
      label,
      guid: guidOf(entry.subarray(16, 32)),
      offset,
      size: end - offset,
      bytes: entry,
    })
  }
  return entries
}

/** `backupBytes` returns the size of the backup table at the end of a disk. */
export function backupBytes({ sectorSize }: Geometry): number {
  return ENTRIES_BYTES + sectorSize
}

/**
 * `encodeTable` returns both ends of a disk with these partitions.
 *
 * @param image the start of an image, which gives the disk's GUID and the protective MBR
 * @param base the start of the disk apart from its table
 */
export function encodeTable(
  entries: readonly Entry[],
  { size, sectorSize }: Geometry,
  image: Buffer,
  base: Buffer,
): { head: Buffer; tail: Buffer } {
  const all = Buffer.alloc(ENTRIES_BYTES)
  for (const { number, bytes } of entries) bytes.copy(all, (number - 1) * ENTRY_BYTES)
  const last = size / sectorSize - 1
  const backup = last - ENTRIES_BYTES / sectorSize
  const headerAt = (own: number, other: number, first: number) => {
    const header = Buffer.from(image.subarray(sectorSize, 2 * sectorSize))
    for (const [at, sector] of Object.entries({ 24: own, 32: other, 48: backup - 1, 72: first }))
      header.writeBigUInt64LE(BigInt(sector), Number(at))
    header.writeUInt32LE(crc32(all), 88)
    header.writeUInt32LE(sumOf(header), 16)
    return header
  }
  const head = Buffer.from(base)
  image.copy(head, MBR_ENTRY, MBR_ENTRY, MBR_BYTES)
  head.writeUInt32LE(Math.min(last, 0xffffffff), MBR_ENTRY + 12)
  Buffer.concat([headerAt(1, last, 2), all]).copy(head, sectorSize)
  return { head, tail: Buffer.concat([all, headerAt(last, 1, backup)]) }
}

function sumOf(header: Buffer): number {
  return crc32(Buffer.from(header.subarray(0, HEADER_BYTES)).fill(0, 16, 20))
}

function guidOf(stored: Buffer): string {
  const bytes = Buffer.from(stored)
  bytes.subarray(0, 4).swap32()
  bytes.subarray(4, 8).swap16()
  return bytes.toString('hex').replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
}
