/*
 * Reads PostgreSQL's write-ahead log by the checks of its own recovery: docs/protocols/apps-follow.md, "Reading".
 *
 *   page    magic:2 flags:2 timeline:4 address:8 rest:4 pad:4, and first in a segment system:8 segment:4 page:4
 *   record  length:4 xid:4 previous:8 info:1 manager:1 pad:2 crc:4 data
 *
 * A record begins at a multiple of 8, and goes on behind the header of each page that it reaches.
 */

import { crc32c } from '#lib/crc32c.ts'
import { type Geometry, positionAt } from './control.ts'

export const PAGE_HEADER_BYTES = 24
const LONG_HEADER_BYTES = 40
const RECORD_HEADER_BYTES = 24
const CRC_AT = 20
/** The low byte is the version of the records' content, which is not read here. */
const MAGIC_HIGH = 0xd1
const FLAG = { continues: 1, long: 2, all: 15 }
const MANAGER = { xlog: 0, tablespace: 5 }
const SWITCH_INFO = 0x40
const SEGMENT_NAME = /^[0-9A-F]{24}$/

/** `Cursor` is the place between two records. */
export interface Cursor {
  /** The next record begins here, or behind the header of the page that does. */
  at: number
  /** The position and the checksum of the record before. Both are 0 where that is not known. */
  last: number
  crc: number
}

export interface Scanned {
  cursor: Cursor
  /** So many of the bytes are whole, valid records. */
  length: number
  /**
   * - `short`: the bytes end before the next record does
   * - `end`: no valid record follows, or not yet
   * - `switch`: the last record has ended its segment, and the cursor is at the next
   * - `tablespace`: the last record makes or drops one. `before` is the result without it
   */
  stop: 'short' | 'end' | 'switch' | 'tablespace'
  before?: Pick<Scanned, 'cursor' | 'length'>
}

interface WalRecord {
  start: number
  end: number
  header: Buffer
}

/** `scan` passes the valid records in `bytes`, which are the log from the cursor on. They may be anything. */
export function scan(bytes: Buffer, from: Cursor, geometry: Geometry): Scanned {
  const header = Buffer.alloc(RECORD_HEADER_BYTES)
  for (let cursor = from; ;) {
    const [record, length] = [recordAt(bytes, from.at, cursor, geometry, header), cursor.at - from.at]
    if (typeof record === 'string') return { cursor, length, stop: record }
    const next = { at: record.end, last: record.start, crc: header.readUInt32LE(CRC_AT) }
    const [manager, passed] = [header[17], record.end - from.at]
    if (manager === MANAGER.tablespace)
      return { cursor: next, length: passed, stop: 'tablespace', before: { cursor, length } }
    if (manager === MANAGER.xlog && (header[16]! & 0xf0) === SWITCH_INFO)
      return {
        cursor: { ...next, at: roundUp(next.at, geometry.segmentBytes) },
        length: passed,
        stop: 'switch',
      }
    cursor = next
  }
}

/** `recordAt` checks each page's header as soon as it has it, so that garbage does not ask for more bytes. */
function recordAt(
  bytes: Buffer,
  base: number,
  { at, last }: Cursor,
  geometry: Geometry,
  header: Buffer,
): WalRecord | 'short' | 'end' {
  const [{ pageBytes }, limit] = [geometry, base + bytes.length]
  let [start, total, done, crc] = [at, 0, 0, 0]
  do {
    if (at % pageBytes === 0) {
      const headerBytes = headerBytesAt(at, geometry)
      if (at + headerBytes > limit) return 'short'
      if (!isPage(bytes.subarray(at - base), at, total - done, geometry)) return 'end'
      at += headerBytes
    }
    if (done === 0) {
      if (at + 4 > limit) return 'short'
      ;[start, total] = [at, bytes.readUInt32LE(at - base)]
      if (total < RECORD_HEADER_BYTES) return 'end'
    }
    const count = Math.min(total - done, pageBytes - (at % pageBytes))
    if (at + count > limit) return 'short'
    const ofHeader = Math.max(0, Math.min(count, RECORD_HEADER_BYTES - done))
    for (let byte = 0; byte < ofHeader; byte++) header[done + byte] = bytes[at - base + byte]!
    crc = crc32c(crc, bytes, at - base + ofHeader, at - base + count)
    at += count
    done += count
  } while (done < total)
  // A file that is used again has valid records of its former life, which only this link gives away.
  const previous = positionAt(header, 8)
  if (last === 0 ? previous >= start : previous !== last) return 'end'
  if (crc32c(crc, header, 0, CRC_AT) !== header.readUInt32LE(CRC_AT)) return 'end'
  return roundUp(at, 8) > limit ? 'short' : { start, end: roundUp(at, 8), header }
}

/** @param rest what a record that began on an earlier page still lacks */
function isPage(page: Buffer, address: number, rest: number, geometry: Geometry): boolean {
  const [flags, timeline] = [page.readUInt16LE(2), page.readUInt32LE(4)]
  const isLong = address % geometry.segmentBytes === 0
  return (
    addressOf(page) === address &&
    flags <= FLAG.all &&
    (flags & FLAG.long) === (isLong ? FLAG.long : 0) &&
    (flags & FLAG.continues) === (rest > 0 ? FLAG.continues : 0) &&
    (rest === 0 || page.readUInt32LE(16) === rest) &&
    timeline === geometry.timeline &&
    (!isLong ||
      (page.toString('hex', 24, 32) === geometry.system &&
        page.readUInt32LE(32) === geometry.segmentBytes &&
        page.readUInt32LE(36) === geometry.pageBytes))
  )
}

/** `addressOf` returns the position that a page claims, and undefined for bytes that are no page. */
export function addressOf(page: Buffer): number | undefined {
  return page.length >= PAGE_HEADER_BYTES && page[1] === MAGIC_HIGH ? positionAt(page, 8) : undefined
}

/** `segmentName` returns the name of the file with this position. */
export function segmentName(at: number, { timeline, segmentBytes }: Geometry): string {
  return [timeline, Math.floor(at / 2 ** 32), Math.floor((at % 2 ** 32) / segmentBytes)]
    .map(part => part.toString(16).toUpperCase().padStart(8, '0'))
    .join('')
}

/** `timelineOf` returns the timeline in the name of a segment, and undefined for another file. */
export function timelineOf(name: string): number | undefined {
  return SEGMENT_NAME.test(name) ? Number.parseInt(name.slice(0, 8), 16) : undefined
}

/** `roundUp` returns the first multiple of `unit` at or after a position. */
export function roundUp(at: number, unit: number): number {
  return Math.ceil(at / unit) * unit
}

function headerBytesAt(at: number, { segmentBytes }: Geometry): number {
  return at % segmentBytes === 0 ? LONG_HEADER_BYTES : PAGE_HEADER_BYTES
}
