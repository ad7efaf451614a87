// PostgreSQL's global/pg_control. The offsets are those of ControlFileData on 64-bit, little-endian machines.

import { crc32c } from '#lib/crc32c.ts'

/** PostgreSQL writes at most one sector, so that the write is atomic. */
export const CONTROL_BYTES = 512
/** By pg_control_version, where the checksum is. 1300 is of PostgreSQL 13 to 16. */
const CRC_AT: Readonly<Record<number, number>> = { 1300: 288, 1700: 288, 1800: 292 }
const STATES = ['starting', 'stopped', 'standby', 'running', 'recovering', 'standby', 'running'] as const
const PAGE_BYTES = { min: 1 << 10, max: 1 << 16 }
const SEGMENT_BYTES = { min: 1 << 20, max: 1 << 30 }
/** Positions are numbers, and so must stay far below 2^53. */
const POSITION_MAX = 2 ** 52

/** `Geometry` is what stays the same while a database runs. */
export interface Geometry {
  /** The system's identifier, which initdb draws, in hexadecimal as its bytes lie. */
  system: string
  timeline: number
  pageBytes: number
  segmentBytes: number
}

export interface Control extends Geometry {
  kind: 'control'
  state: (typeof STATES)[number]
  /** The position of the last checkpoint's record. It was flushed before this file named it. */
  checkpoint: number
  /** With wal_level=minimal some writes bypass the log. */
  isMinimal: boolean
}

/** `parseControl` says `damaged` also of a file that was read during a write. */
export function parseControl(bytes: Buffer): Control | { kind: 'unknown' | 'damaged' } {
  if (bytes.length < CONTROL_BYTES) return { kind: 'damaged' }
  const crcAt = CRC_AT[bytes.readUInt32LE(8)]
  if (crcAt === undefined) return { kind: 'unknown' }
  if (crc32c(0, bytes, 0, crcAt) !== bytes.readUInt32LE(crcAt)) return { kind: 'damaged' }
  const [state, checkpoint] = [STATES[bytes.readUInt32LE(16)], positionAt(bytes, 32)]
  const [pageBytes, segmentBytes] = [bytes.readUInt32LE(224), bytes.readUInt32LE(228)]
  const isKnown = fits(pageBytes, PAGE_BYTES) && fits(segmentBytes, SEGMENT_BYTES)
  if (state === undefined || !isKnown || checkpoint > POSITION_MAX || checkpoint % 8 !== 0)
    return { kind: 'unknown' }
  return {
    kind: 'control',
    system: bytes.toString('hex', 0, 8),
    timeline: bytes.readUInt32LE(48),
    pageBytes,
    segmentBytes,
    state,
    checkpoint,
    isMinimal: bytes.readUInt32LE(172) === 0,
  }
}

/** `positionAt` reads a position in the log, which PostgreSQL calls an LSN. */
export function positionAt(bytes: Buffer, at: number): number {
  return bytes.readUInt32LE(at + 4) * 2 ** 32 + bytes.readUInt32LE(at)
}

function fits(bytes: number, { min, max }: { min: number; max: number }): boolean {
  return bytes >= min && bytes <= max && (bytes & (bytes - 1)) === 0
}
