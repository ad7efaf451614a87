import { type FileHandle, mkdir, open, rm, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { release } from '#lib/host/collect.ts'
import { replaceFile, syncDirectory } from '#lib/host/durable.ts'
import { namesIn, readIfThere, unlessAbsent } from '#lib/host/files.ts'
import { KeyedTurns } from '#lib/turns.ts'
import { Refusal } from '../../../api/refusal.ts'
import { filesFor, type LogFile, logFile, logFilesIn, obsoleteFiles, type PointName } from '../files.ts'
import {
  cutFrames,
  decodeStream,
  encodeStream,
  type Frame,
  GONE,
  keyFor,
  type Stream,
  unseal,
} from '../frames.ts'
import { Appender } from './appender.ts'

const STREAM_FILE = 'stream.json'
/** A file is read whole, and the room on the disk is checked before each. */
const FILE_BYTES = 8 << 20

interface Options {
  folder: string
  password(): string
  /** Throws if an app's log may not grow. */
  requireRoom(app: string): Promise<void>
}

interface Connection {
  bytes: AsyncIterable<Buffer>
  /** Throws unless its frames are still wanted. */
  admit(): void
  /** Gets the number of its frames that are on disk. */
  acknowledge(frames: number): void
  cut(): void
}

/** `StoredLog` says how far a stream brings a backup. */
export interface StoredLog {
  stream: Stream
  /** By the home's clock. */
  time: number
  bytes: number
  /** More was received, and cannot be read any more. */
  isDamaged?: boolean
}

/** `LastFrame` is the last frame of a stream, which may not be on disk because it had only the time. */
interface LastFrame extends Pick<Frame, 'end' | 'time'> {
  /** When it came, by the steady clock. */
  at: number
  app: string
  stream: Stream
  /** Ends the connection. It is absent when that is over. */
  cut?: (() => void) | undefined
}

/** `LogStore` keeps the streams that a backup machine receives, below `FOLDER/APP/STREAM`. */
export class LogStore {
  readonly #options: Options
  /** By the folder of a stream. */
  readonly #heard = new Map<string, LastFrame>()
  /** By app. Making and removing files take turns. */
  readonly #turns = new KeyedTurns()
  readonly #startedAt = performance.now()

  constructor(options: Options) {
    this.#options = options
  }

  apps(): Promise<string[]> {
    return namesIn(this.#options.folder)
  }

  /**
   * Writes the frames of one connection, until that ends.
   *
   * @param sent what the home has been told is on disk
   * @throws Refusal
   */
  async receive(app: string, stream: Stream, sent: number, connection: Connection): Promise<void> {
    const [folder, key] = [this.#folderOf(app, stream), keyFor(this.#options.password(), app, stream)]
    this.#heard.get(folder)?.cut?.()
    if (sent > 0 && (await this.#endOf(app, stream)) < sent)
      throw new Refusal(GONE, 'its backup machine has lost a part of the log')
    await using out = new Appender(connection.acknowledge)
    let last = { end: sent, begun: -1 }
    try {
      for await (const sealed of cutFrames(connection.bytes, release)) {
        connection.admit()
        const frame = unseal(sealed, key)
        if (frame === undefined) throw new Refusal(400, 'the log has another password')
        const { from, end, begun, time, log } = frame
        if (last.end > 0 && from.at !== last.end) throw new Refusal(GONE, 'a part of the log has not arrived')
        const isNew = begun !== last.begun || (out.bytes >= FILE_BYTES && log.length > 0)
        if (isNew) await out.goOnIn(() => this.#create(app, stream, begun))
        await out.add(isNew || log.length > 0 ? sealed : undefined)
        release(Buffer.from(log.buffer))
        last = { end, begun }
        this.#heard.set(folder, { app, stream, end, time, at: performance.now(), cut: connection.cut })
      }
    } finally {
      const heard = this.#heard.get(folder)
      if (heard?.cut === connection.cut) heard.cut = undefined
    }
  }

  /** Returns how long ago a frame of a database has arrived, or this daemon has started. */
  silenceOf(app: string, place: string): number {
    const own = this.#heard.values().filter(one => one.app === app && one.stream.place === place)
    return performance.now() - Math.max(this.#startedAt, ...own.map(({ at }) => at))
  }

  /** Reads back all that goes beyond a backup, and returns the stream of each database that reaches furthest. */
  async logsFor(app: string, point: PointName): Promise<StoredLog[]> {
    const logs: StoredLog[] = []
    for (const stream of await this.#streams(app)) {
      const [files, heard] = [await this.#filesOf(app, stream), this.#heard.get(this.#folderOf(app, stream))]
      if (filesFor(point, stream, files).length === 0) continue
      const log: StoredLog = { stream, time: 0, bytes: 0 }
      let end = 0
      for await (const { frame } of this.read(app, stream, point, () => (log.isDamaged = true))) {
        log.bytes += frame.log.length
        ;[log.time, end] = [frame.time, frame.end]
      }
      if (heard !== undefined && heard.end > end) log.isDamaged = true
      else log.time = Math.max(log.time, heard?.time ?? 0)
      logs.push(log)
    }
    return [...new Map(logs.sort((a, b) => a.time - b.time).map(log => [log.stream.place, log])).values()]
  }

  /** Gives the frames that a backup needs, up to the first gap. */
  read(app: string, stream: Stream, point: PointName, onDamage?: () => void) {
    return this.#frames(app, stream, files => filesFor(point, stream, files), onDamage)
  }

  /** Deletes what the newest whole backup of an app has made useless. */
  prune(app: string, newest: PointName): Promise<void> {
    return this.#turns.take(app, async () => {
      for (const stream of await this.#streams(app)) {
        const [folder, files] = [this.#folderOf(app, stream), await this.#filesOf(app, stream)]
        const obsolete = obsoleteFiles(newest, stream, files)
        // The last file of a live stream says where it goes on.
        const isLive = this.#heard.get(folder)?.cut !== undefined
        for (const file of obsolete) if (!isLive || file !== files.at(-1)) await rm(`${folder}/${file.name}`)
        if (isLive || obsolete.length < files.length) continue
        this.#heard.delete(folder)
        await rm(folder, { recursive: true })
      }
    })
  }

  /** Deletes all of an app's log, at a user's command. */
  remove(app: string): Promise<void> {
    return this.#turns.take(app, async () => {
      for (const [folder, heard] of this.#heard)
        if (heard.app === app && this.#heard.delete(folder)) heard.cut?.()
      await rm(`${this.#options.folder}/${app}`, { recursive: true, force: true })
    })
  }

  /** Returns the room that an app's log takes. */
  async bytesOf(app: string): Promise<number> {
    const sizes: number[] = []
    for (const stream of await this.#streams(app))
      for (const { name } of await this.#filesOf(app, stream))
        sizes.push((await unlessAbsent(stat(`${this.#folderOf(app, stream)}/${name}`)))?.size ?? 0)
    return sizes.reduce((sum, size) => sum + size, 0)
  }

  /** A frame that a crash has cut off was not acknowledged, so the next file begins with it again. */
  async *#frames(
    app: string,
    stream: Stream,
    choose: (files: LogFile[]) => LogFile[],
    onDamage: () => void = () => {},
  ): AsyncGenerator<{ frame: Frame; sealed: Buffer }> {
    const [folder, key] = [this.#folderOf(app, stream), keyFor(this.#options.password(), app, stream)]
    let [end, isSound] = [0, true]
    for (const { name } of choose(await this.#filesOf(app, stream))) {
      const bytes = (await readIfThere(`${folder}/${name}`)) ?? Buffer.alloc(0)
      try {
        for await (const sealed of cutFrames([bytes])) {
          const frame = unseal(sealed, key)
          if (frame === undefined) throw new UserError('a frame is damaged')
          // After damage at the very start, nothing says whether the frame follows the backup without a gap.
          if (end > 0 ? frame.from.at > end : !isSound) return onDamage()
          isSound = true
          if (frame.end < end) continue
          end = frame.end
          yield { frame, sealed }
        }
      } catch (error) {
        if (!(error instanceof UserError)) throw error
        isSound = false
      }
    }
    if (!isSound) onDamage()
  }

  async #endOf(app: string, stream: Stream): Promise<number> {
    let end = 0
    for (const file of (await this.#filesOf(app, stream)).reverse()) {
      for await (const { frame } of this.#frames(app, stream, () => [file])) end = frame.end
      if (end > 0) break
    }
    return end
  }

  async #create(app: string, stream: Stream, begun: number): Promise<FileHandle> {
    await this.#options.requireRoom(app)
    return await this.#turns.take(app, async () => {
      const [folder, last] = [this.#folderOf(app, stream), (await this.#filesOf(app, stream)).at(-1)]
      if (last === undefined) {
        await mkdir(folder, { recursive: true, mode: 0o700 })
        await replaceFile(`${folder}/${STREAM_FILE}`, encodeStream(stream), { mode: 0o600 })
        for (const made of [folder, dirname(folder), this.#options.folder]) await syncDirectory(dirname(made))
      }
      const path = `${folder}/${logFile((last?.sequence ?? 0) + 1, begun).name}`
      await (await open(path, 'wx', 0o600)).close()
      await syncDirectory(folder)
      return await open(path, 'r+')
    })
  }

  async #streams(app: string): Promise<Stream[]> {
    const streams: Stream[] = []
    for (const id of await namesIn(`${this.#options.folder}/${app}`)) {
      const stream = decodeStream(
        `${await readIfThere(`${this.#options.folder}/${app}/${id}/${STREAM_FILE}`)}`,
      )
      if (stream?.id === id) streams.push(stream)
    }
    return streams
  }

  async #filesOf(app: string, stream: Stream): Promise<LogFile[]> {
    return logFilesIn(await namesIn(this.#folderOf(app, stream)))
  }

  #folderOf(app: string, { id }: Stream): string {
    return `${this.#options.folder}/${app}/${id}`
  }
}
