import type { FileHandle } from 'node:fs/promises'
import { UserError } from '#lib/errors.ts'
import type { Frame } from '../frames.ts'
import type { Cursor } from '../wal.ts'
import { type AppFiles, type Database, openDatabase, openPlace, readControl } from './database.ts'
import { Segments } from './segments.ts'

const PID_FILE = 'postmaster.pid'

/** `DatabaseStopped` says that a database does not run, and so has nothing to lose. */
export class DatabaseStopped extends UserError {}

/** `Tail` reads the log of a running database from its present end on. Each method throws if the log breaks off. */
export class Tail {
  readonly #database: Database
  readonly #segments: Segments
  readonly #pidFile: FileHandle
  readonly #resources: AsyncDisposableStack
  #cursor: Cursor
  #time: number

  private constructor(
    parts: { database: Database; segments: Segments; pidFile: FileHandle; cursor: Cursor; time: number },
    resources: AsyncDisposableStack,
  ) {
    this.#database = parts.database
    this.#segments = parts.segments
    this.#pidFile = parts.pidFile
    this.#cursor = parts.cursor
    this.#time = parts.time
    this.#resources = resources
  }

  /** @throws DatabaseStopped, UserError with the reason why it cannot be followed */
  static async open(files: AppFiles, place: string, signal: AbortSignal): Promise<Tail> {
    await using stack = new AsyncDisposableStack()
    await using folder = await openPlace(files, place)
    // It comes first, so that all else is of this run or a later one, and a leftover of an upgrade is not judged.
    const pidFile = stack.use(await folder?.file(PID_FILE))
    if (pidFile === undefined) throw new DatabaseStopped('it does not run')
    const [time, database] = [Date.now(), stack.use(await openDatabase(files, place))]
    const { control } = database
    if (control.state !== 'running') throw new DatabaseStopped('it does not run')
    const segments = stack.use(new Segments(database.wal, control))
    const cursor = await segments.end(control, signal)
    return new Tail({ database, segments, pidFile, cursor, time }, stack.move())
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#resources.disposeAsync()
  }

  /**
   * Returns what has been written since the last call. It is empty if that is nothing. The next call overwrites it.
   *
   * @param begun returns the number of the last backup that was begun
   */
  async next(begun: () => number): Promise<Frame & { isAtEnd: boolean }> {
    const [from, time] = [this.#cursor, Date.now()]
    const { checkpoint, isMinimal } = await readControl(this.#database.controlFile)
    const { log, cursor, stop } = await this.#segments.batch(from)
    const frame = { from, end: cursor.at, begun: begun(), log, isAtEnd: stop === 'end' }
    await this.#requireSameRun(isMinimal)
    // Its replay would need a folder that the backup may lack.
    if (stop === 'tablespace' && log.length === 0) throw new UserError('its tablespaces have changed')
    // The checkpoint was in the log before it was read, so a reader that ends before it has lost the track.
    if (stop === 'end' && cursor.at <= checkpoint)
      throw new UserError('its log was overwritten before it was sent')
    this.#cursor = cursor
    if (frame.isAtEnd) this.#time = time
    if (log.length > 0) await this.hold()
    return { ...frame, time: this.#time }
  }

  /** Tells whether `next` would be empty, at a third of its cost. It does not see a gap. */
  isIdle(): Promise<boolean> {
    return this.#segments.endsAt(this.#cursor)
  }

  /** Keeps the files that are not read yet. It is called while the reader waits. */
  hold(): Promise<void> {
    return this.#segments.hold(this.#cursor.at)
  }

  /** Makes sure that the place still has this database, and that it can be followed. */
  async verify(files: AppFiles, place: string): Promise<void> {
    await using now = await openDatabase(files, place)
    const [was, is] = await Promise.all([this.#database.controlFile.stat(), now.controlFile.stat()])
    if (was.ino !== is.ino || was.dev !== is.dev || now.control.timeline !== this.#database.control.timeline)
      throw new UserError('its files were replaced')
    await this.hold()
  }

  /** Each start makes the file anew. A database that has stopped has none, and its log is complete. */
  async #requireSameRun(isMinimal: boolean): Promise<void> {
    if (!isMinimal && (await this.#pidFile.stat()).nlink > 0) return
    await using next = await this.#database.folder.file(PID_FILE)
    if (isMinimal || next !== undefined) throw new UserError('it has started again')
  }
}
