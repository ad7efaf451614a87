// A log and a database folder as PostgreSQL writes them, made by other code than the product's reader.

import {
  closeSync,
  existsSync,
  ftruncateSync,
  mkdirSync,
  openSync,
  rmSync,
  writeFileSync,
  writeSync,
} from 'node:fs'
import { crc32c } from '#lib/crc32c.ts'
import type { Geometry } from '../../../daemons/apps/backup/follow/control.ts'
import type { Cursor } from '../../../daemons/apps/backup/follow/wal.ts'
import type { Random } from '../../lib/random.ts'

export const GEOMETRY: Geometry = {
  system: '0102030405060708',
  timeline: 1,
  pageBytes: 1024,
  segmentBytes: 1 << 20,
}
const { pageBytes, segmentBytes } = GEOMETRY
/** The positions need more than 32 bits. */
export const BASE = 2 ** 32 - segmentBytes

/** `FakeLog` is a log in memory, from `base` on. */
export class FakeLog {
  readonly base: number
  readonly bytes: Buffer
  /** The cursor before the first record, and after each. */
  readonly cursors: Cursor[]
  /** Where each record ends, which after a switch is not its cursor. */
  readonly ends: number[] = []

  constructor(segments = 2, base = BASE) {
    this.base = base
    this.bytes = Buffer.alloc(segments * segmentBytes)
    this.cursors = [{ at: base, last: 0, crc: 0 }]
  }

  get cursor(): Cursor {
    return this.cursors.at(-1)!
  }

  add(data: Buffer, manager = 10, info = 0): void {
    const record = Buffer.concat([Buffer.alloc(24), data])
    record.writeUInt32LE(record.length)
    record.writeBigUInt64LE(BigInt(this.cursor.last), 8)
    record.set([info, manager], 16)
    const crc = crc32c(0, Buffer.concat([data, record.subarray(0, 20)]))
    record.writeUInt32LE(crc, 20)
    let [at, last] = [this.cursor.at, 0]
    for (let done = 0; done < record.length;) {
      if (at % pageBytes === 0) at += this.#header(at, done === 0 ? 0 : record.length - done)
      last ||= at
      const count = record.copy(this.bytes, at - this.base, done, done + pageBytes - (at % pageBytes))
      if (count === 0) throw new Error('the log is full')
      ;[at, done] = [at + count, done + count]
    }
    const unit = manager === 0 && info === 0x40 ? segmentBytes : 8
    this.ends.push(Math.ceil(at / 8) * 8)
    this.cursors.push({ at: Math.ceil(at / unit) * unit, last, crc })
  }

  /** Adds records of all lengths, from none to several pages. */
  fill(random: Random, count: number): this {
    for (let left = count; left > 0; left--) {
      const length = random.below(random.pick([16, 200, 200, 3 * pageBytes]))
      this.add(Buffer.from(Uint8Array.from({ length }, () => random.below(256))))
    }
    return this
  }

  switch(): void {
    this.add(Buffer.alloc(0), 0, 0x40)
  }

  slice(from: number, to = this.ends.at(-1)!): Buffer {
    return this.bytes.subarray(from - this.base, to - this.base)
  }

  #header(at: number, rest: number): number {
    const [page, isLong] = [this.bytes.subarray(at - this.base), at % segmentBytes === 0]
    page.writeUInt16LE(0xd116)
    page.writeUInt16LE((rest > 0 ? 1 : 0) + (isLong ? 2 : 0), 2)
    page.writeUInt32LE(GEOMETRY.timeline, 4)
    page.writeBigUInt64LE(BigInt(at), 8)
    page.writeUInt32LE(rest, 16)
    if (!isLong) return 24
    page.write(GEOMETRY.system, 24, 'hex')
    page.writeUInt32LE(segmentBytes, 32)
    page.writeUInt32LE(pageBytes, 36)
    return 40
  }
}

/** `controlOf` returns a pg_control of PostgreSQL 17. Its state is 6 while it runs, and 1 when it is shut down. */
export function controlOf({ checkpoint = BASE + 40, state = 6, level = 1, version = 1700 } = {}): Buffer {
  const bytes = Buffer.alloc(8192)
  bytes.write(GEOMETRY.system, 'hex')
  bytes.writeBigUInt64LE(BigInt(checkpoint), 32)
  const fields = {
    8: version,
    16: state,
    48: GEOMETRY.timeline,
    172: level,
    224: pageBytes,
    228: segmentBytes,
  }
  for (const [at, value] of Object.entries(fields)) bytes.writeUInt32LE(value, Number(at))
  bytes.writeUInt32LE(crc32c(0, bytes, 0, 288), 288)
  return bytes
}

/** `FakeDatabase` writes a `FakeLog` to a folder. Its methods do not wait, so no follower comes in between. */
export class FakeDatabase {
  readonly folder: string
  readonly log: FakeLog
  #flushed = BASE

  constructor(folder: string, log = new FakeLog(14)) {
    this.folder = folder
    this.log = log
    for (const name of ['global', 'pg_wal', 'pg_tblspc']) mkdirSync(`${folder}/${name}`, { recursive: true })
    writeFileSync(`${folder}/PG_VERSION`, '17\n')
    this.checkpoint()
    this.start()
  }

  start(): void {
    rmSync(`${this.folder}/postmaster.pid`, { force: true })
    writeFileSync(`${this.folder}/postmaster.pid`, '1\n')
  }

  checkpoint(more = {}): void {
    this.log.add(Buffer.from('checkpoint'), 0, 0x10)
    this.flush()
    const control = controlOf({ checkpoint: this.log.cursor.last, ...more })
    writeFileSync(`${this.folder}/global/pg_control`, control, { mode: 0o640 })
  }

  /** Returns the path of a segment, counted from the first. */
  segment(number: number): string {
    const hex = (value: number): string => value.toString(16).toUpperCase().padStart(8, '0')
    const all = BASE / segmentBytes + number
    return `${this.folder}/pg_wal/${hex(1)}${hex(all >> 12)}${hex(all & 4095)}`
  }

  /** Writes whole pages, from the last one of the flush before. */
  flush(): void {
    const end = this.log.cursor.at
    for (let at = this.#flushed - (this.#flushed % pageBytes); at < end;) {
      const [path, offset] = [this.segment(Math.floor((at - BASE) / segmentBytes)), at % segmentBytes]
      const to = Math.min(at - offset + segmentBytes, Math.ceil(end / pageBytes) * pageBytes)
      const file = openSync(path, existsSync(path) ? 'r+' : 'w')
      ftruncateSync(file, segmentBytes)
      writeSync(file, this.log.slice(at, to), 0, to - at, offset)
      closeSync(file)
      at = to
    }
    this.#flushed = end
  }
}
