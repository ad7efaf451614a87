// Lays a stream over an unpacked backup: docs/protocols/apps-follow.md, "Restore".

import type { Stats } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { UserError } from '#lib/errors.ts'
import { writeFully } from '#lib/host/files.ts'
import type { Geometry } from '../control.ts'
import type { Frame } from '../frames.ts'
import { type Cursor, roundUp, scan, segmentName } from '../wal.ts'
import { type AppFiles, openDatabase } from './database.ts'
import type { Folder } from './folder.ts'
import { addressAt, Segments } from './segments.ts'

/** `LogMismatch` says that a log does not go on where its database ends. What has been laid until then is sound. */
export class LogMismatch extends UserError {}

/**
 * `layLog` appends to the log of a database that does not run, and returns when that is on disk. It changes no byte
 * before the end of that log, and writes only records that follow it. So it may be cut off anywhere, and be repeated.
 *
 * @returns the number of bytes that it has added
 * @throws LogMismatch
 */
export async function layLog(files: AppFiles, place: string, frames: AsyncIterable<Frame>): Promise<number> {
  const mismatch = (error: unknown): never => {
    throw error instanceof UserError ? new LogMismatch(error.message) : error
  }
  await using database = await openDatabase(files, place).catch(mismatch)
  const { control, wal, controlFile } = database
  await using segments = new Segments(wal, control)
  await using writer = new SegmentWriter(wal, control, await controlFile.stat())
  let [cursor, added] = [await segments.end(control).catch(mismatch), 0]
  for await (const { from, end, log } of frames) {
    if (end <= cursor.at) continue
    // It would start without recovery, and write over the records.
    if (control.state === 'stopped')
      throw new LogMismatch('the database was shut down when the backup was made')
    if (from.at > cursor.at) throw new LogMismatch('the log has a gap')
    // A database that has started again may have written other records at the same positions.
    if (!isSame(scan(log.subarray(0, cursor.at - from.at), from, control).cursor, cursor))
      throw new LogMismatch('the log does not belong to the backup')
    const rest = log.subarray(cursor.at - from.at)
    const scanned = scan(rest, cursor, control)
    if (scanned.cursor.at !== end) throw new LogMismatch('the log has an invalid record')
    await writer.write(cursor.at, rest.subarray(0, scanned.length))
    cursor = scanned.cursor
    added += scanned.length
  }
  return added
}

function isSame(a: Cursor, b: Cursor): boolean {
  return a.at === b.at && a.last === b.last && a.crc === b.crc
}

class SegmentWriter {
  readonly #wal: Folder
  readonly #geometry: Geometry
  readonly #like: Stats
  #open: { name: string; file: FileHandle } | undefined

  /** @param like a file whose owner and mode new segments get */
  constructor(wal: Folder, geometry: Geometry, like: Stats) {
    this.#wal = wal
    this.#geometry = geometry
    this.#like = like
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#close()
    await this.#wal.sync()
  }

  async write(at: number, bytes: Buffer): Promise<void> {
    const { segmentBytes, pageBytes } = this.#geometry
    while (bytes.length > 0) {
      const [file, offset] = [await this.#fileAt(at), at % segmentBytes]
      const part = bytes.subarray(0, segmentBytes - offset)
      const lastPage = roundUp(at + part.length, pageBytes) - pageBytes
      // PostgreSQL fills a new page with zeros, and so never meets the records of the file's former life in it.
      if (lastPage >= at && (await addressAt(file, lastPage % segmentBytes)) !== lastPage)
        await writeFully(file, Buffer.alloc(pageBytes), lastPage % segmentBytes)
      await writeFully(file, part, offset)
      ;[at, bytes] = [at + part.length, bytes.subarray(part.length)]
    }
  }

  async #fileAt(at: number): Promise<FileHandle> {
    const name = segmentName(at, this.#geometry)
    if (this.#open?.name === name) return this.#open.file
    await this.#close()
    const file = (await this.#wal.file(name, 'write')) ?? (await this.#wal.create(name, this.#like))
    if (file === undefined) throw new LogMismatch(`pg_wal/${name} is not a file`)
    this.#open = { name, file }
    if ((await file.stat()).size < this.#geometry.segmentBytes)
      await file.truncate(this.#geometry.segmentBytes)
    return file
  }

  async #close(): Promise<void> {
    await using file = this.#open?.file
    this.#open = undefined
    await file?.sync()
  }
}
