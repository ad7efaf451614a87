import { type FileHandle, statfs } from 'node:fs/promises'
import { UserError } from '#lib/errors.ts'
import { readUpTo } from '#lib/host/files.ts'
import type { Control, Geometry } from '../control.ts'
import { BATCH_BYTES, RECORD_BYTES_MAX } from '../frames.ts'
import { addressOf, type Cursor, PAGE_HEADER_BYTES, scan, segmentName, timelineOf } from '../wal.ts'
import { WAL_ENTRIES_MAX } from './database.ts'
import type { Folder } from './folder.ts'

/** A file that PostgreSQL has deleted keeps its room while it is open. They get this much, or a part of what is free. */
const DELETED_BYTES_MAX = 512 << 20
const DELETED_PART_MAX = 0.25
/** A poll reads one page, and then this much at a time. What lies beyond the end of the log is read in vain. */
const STEP_BYTES = 256 << 10
/** File times may be this coarse, so a second change soon after the first can leave them as they are. */
const FILE_TIME_SLACK_MS = 1_100

export interface Batch {
  log: Buffer
  cursor: Cursor
  /** `more` may follow at once. A `tablespace` record is next, and `beyond` is the cursor after it. */
  stop: 'end' | 'more' | 'tablespace'
  beyond?: Cursor
}

/**
 * `Segments` reads the log from the files of pg_wal. A checkpoint renames or removes a file at once, so each is held
 * open until the reader has passed it, and is known by the address in its first page when its name is gone.
 */
export class Segments {
  readonly #wal: Folder
  readonly #geometry: Geometry
  /** A new one for each poll would keep the garbage collector busy. It takes memory only as far as it is used. */
  readonly #buffer = Buffer.allocUnsafeSlow(BATCH_BYTES + 2 * STEP_BYTES)
  readonly #named = new Map<string, FileHandle>()
  /** The files whose names are gone. */
  readonly #nameless = new Set<FileHandle>()
  #current: { start: number; file: FileHandle } | undefined
  #listedCtimeMs: number | undefined
  /** No file has this segment. One that gets it gets its name too, which changes the folder. */
  #missing: number | undefined

  constructor(wal: Folder, geometry: Geometry) {
    this.#wal = wal
    this.#geometry = geometry
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const file of [...this.#named.values(), ...this.#nameless]) await file.close()
  }

  /** Opens the new files, and lets those go that have no name and lie before `at`. @throws UserError */
  async hold(at: number): Promise<void> {
    const { segmentBytes } = this.#geometry
    await this.#list()
    let deletedBytes = 0
    for (const file of this.#nameless)
      if (((await addressAt(file, 0)) ?? 0) + segmentBytes <= at) {
        this.#nameless.delete(file)
        if (this.#current?.file === file) this.#current = undefined
        await file.close()
      } else if ((await file.stat()).nlink === 0) deletedBytes += segmentBytes
    if (this.#nameless.size > WAL_ENTRIES_MAX || (deletedBytes > 0 && deletedBytes > (await this.#room())))
      throw new UserError('its log was deleted before it was sent')
  }

  /** Reads the whole records from a cursor on, up to about `BATCH_BYTES`. The next call overwrites them. @throws UserError */
  async batch(from: Cursor): Promise<Batch> {
    let [buffer, filled, cursor, step] = [this.#buffer, 0, from, this.#geometry.pageBytes]
    for (;;) {
      if (filled + step > buffer.length) buffer = Buffer.concat([buffer], filled + step)
      const count = await this.#read(buffer.subarray(filled, filled + step), from.at + filled, cursor.at)
      filled += count
      const scanned = scan(buffer.subarray(cursor.at - from.at, filled), cursor, this.#geometry)
      const length = cursor.at - from.at + (scanned.before ?? scanned).length
      cursor = (scanned.before ?? scanned).cursor
      const done = (stop: Batch['stop']): Batch => ({ log: buffer.subarray(0, length), cursor, stop })
      if (scanned.stop === 'tablespace') return { ...done('tablespace'), beyond: scanned.cursor }
      if (scanned.stop === 'end' || (scanned.stop === 'short' && count < step)) return done('end')
      if (scanned.stop === 'switch' || length >= BATCH_BYTES) return done('more')
      const partial = filled - length
      if (partial >= RECORD_BYTES_MAX)
        throw new UserError(`its log has a record of over ${RECORD_BYTES_MAX >> 20} MiB`)
      // A long record is checked anew after each read, so the reads grow with it.
      step = Math.min(Math.max(STEP_BYTES, partial), RECORD_BYTES_MAX - partial)
    }
  }

  /** Tells by one read that no record follows a cursor. */
  async endsAt(cursor: Cursor): Promise<boolean> {
    const count = await this.#read(this.#buffer.subarray(0, this.#geometry.pageBytes), cursor.at, cursor.at)
    const { length, stop } = scan(this.#buffer.subarray(0, count), cursor, this.#geometry)
    return length === 0 && (stop === 'end' || count === 0)
  }

  /** Finds the end of the log as recovery would, from the last checkpoint on. @throws UserError */
  async end({ checkpoint }: Control, signal?: AbortSignal): Promise<Cursor> {
    let cursor = { at: checkpoint, last: 0, crc: 0 }
    // No link vouches for the first record, so only its page's address tells it from one of the file's former life.
    const page = checkpoint - (checkpoint % this.#geometry.pageBytes)
    const count = await this.#read(this.#buffer.subarray(0, PAGE_HEADER_BYTES), page, page)
    for (
      let isAtEnd = addressOf(this.#buffer.subarray(0, count)) !== page;
      !isAtEnd;
      signal?.throwIfAborted()
    ) {
      const batch = await this.batch(cursor)
      cursor = batch.beyond ?? batch.cursor
      isAtEnd = batch.stop === 'end'
    }
    if (cursor.last === 0) throw new UserError('its log lacks the last checkpoint, or has an unknown format')
    return cursor
  }

  /** A log of gigabytes has hundreds of files, so the folder is listed only when it has changed. */
  async #list(): Promise<void> {
    const { ctimeMs } = await this.#wal.stat()
    if (ctimeMs === this.#listedCtimeMs) return
    this.#listedCtimeMs = Date.now() - ctimeMs > FILE_TIME_SLACK_MS ? ctimeMs : undefined
    this.#missing = undefined
    const entries = await this.#wal.entries(WAL_ENTRIES_MAX)
    const names = new Set(
      entries
        .map(({ name }) => name)
        .filter(name => timelineOf(name) === this.#geometry.timeline)
        .sort(),
    )
    for (const [name, file] of this.#named)
      if (!names.has(name) && this.#named.delete(name)) this.#nameless.add(file)
    for (const name of names) {
      const file = this.#named.has(name) ? undefined : await this.#wal.file(name)
      if (file !== undefined) this.#named.set(name, file)
    }
  }

  /** `#read` fills `bytes` with the log from `at` on, as far as files have it. All before `readerAt` is passed. */
  async #read(bytes: Buffer, at: number, readerAt: number): Promise<number> {
    const { segmentBytes } = this.#geometry
    let done = 0
    while (done < bytes.length) {
      const offset = (at + done) % segmentBytes
      const part = bytes.subarray(done, done + segmentBytes - offset)
      const file = await this.#fileAt(at + done - offset, readerAt)
      const count = file === undefined ? 0 : await readUpTo(file, part, offset)
      done += count
      if (count < part.length) break
    }
    return done
  }

  async #fileAt(start: number, readerAt: number): Promise<FileHandle | undefined> {
    if (this.#current?.start === start) return this.#current.file
    const name = segmentName(start, this.#geometry)
    if (!this.#named.has(name)) await this.hold(readerAt)
    const file = this.#named.get(name) ?? (await this.#search(start))
    if (file !== undefined && start <= readerAt) this.#current = { start, file }
    return file
  }

  async #search(start: number): Promise<FileHandle | undefined> {
    if (this.#missing === start) return undefined
    for (const file of [...this.#nameless, ...this.#named.values()])
      if ((await addressAt(file, 0)) === start) return file
    this.#missing = start
    return undefined
  }

  async #room(): Promise<number> {
    const { bavail, bsize } = await statfs(this.#wal.path)
    return Math.min(DELETED_BYTES_MAX, bavail * bsize * DELETED_PART_MAX)
  }
}

/** `addressAt` returns the position that the page at an offset of a file claims. */
export async function addressAt(file: FileHandle, offset: number): Promise<number | undefined> {
  const header = Buffer.alloc(PAGE_HEADER_BYTES)
  return addressOf(header.subarray(0, await readUpTo(file, header, offset)))
}
