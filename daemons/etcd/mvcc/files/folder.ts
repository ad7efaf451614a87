import { dirname } from 'node:path/posix'
import type { Answer, DiskError, File } from '../../env.ts'
import type { StoreEnv, StoreOptions } from '../hosted.ts'
import { type Limits, limitsOf } from '../limits.ts'
import { StoreFailure } from './failure.ts'
import { attempt, call, Lane, type Task } from './lane.ts'
import { SEGMENT_HEADER, Segment } from './segment.ts'

export const SEGMENT_ENDING = '.seg'
export const HINT_ENDING = '.hint'
export const SEGMENT_NAME = /^[0-9a-f]{16}$/

/** `FolderEvents` tells the store what has happened on the disk. */
export interface FolderEvents {
  /** A write has ended or room was freed, so there may be new work. */
  changed(): void
  failed(error: DiskError): void
}

/** `Folder` makes, opens and removes the store's files. Nothing touches the disk before the first of these. */
export class Folder {
  readonly path: string
  readonly env: StoreEnv
  readonly limits: Limits
  readonly isReadOnly: boolean
  readonly note: (line: string) => void
  readonly events: FolderEvents
  readonly lane: Lane
  readonly #open = new Set<File>()
  readonly #timers = new Set<() => void>()
  /** The names of the files that nobody holds, until they are removed. */
  readonly #discarded = new Set<string>()
  #isClosed = false
  #isMade = false
  /** The number of files that were made, now and at the last sync of the folder. */
  #made = 0
  #madeAtSync = 0
  #named = 0

  constructor(env: StoreEnv, options: StoreOptions, events: FolderEvents) {
    this.path = options.folder
    this.env = env
    this.limits = limitsOf(options.limits)
    this.isReadOnly = options.isReadOnly === true
    this.note = options.note
    this.events = events
    this.lane = new Lane(env)
  }

  /**
   * `segment` returns a segment that the caller holds. New names are random, so that nothing that a crash left behind
   * can be taken for a part of a later segment.
   */
  segment(name = this.#newName()): Segment {
    return new Segment(name, `${this.path}/${name}${SEGMENT_ENDING}`)
  }

  hold(segments: readonly Segment[]): void {
    for (const segment of segments) segment.holds += 1
  }

  /** `drop` gives up one hold on each segment. */
  drop(segments: readonly Segment[]): void {
    for (const segment of segments) {
      segment.holds -= 1
      if (segment.holds > 0 || segment.file === undefined || this.#isClosed) continue
      this.lane.run(this.#discard(segment), error => {
        if (error === undefined) this.events.changed()
        else this.events.failed(error)
      })
    }
  }

  /** `append` writes records behind those that a segment's file has. After an error it may be called again. */
  *append(segment: Segment, pieces: readonly Uint8Array[]): Task {
    segment.file ??= yield* this.create(segment.name + SEGMENT_ENDING)
    const { file, written } = segment
    if (written > SEGMENT_HEADER.length) yield* call(done => file.write(written, pieces, done))
    else yield* call(done => file.write(0, [SEGMENT_HEADER, ...pieces], done))
    for (const piece of pieces) segment.written += piece.length
  }

  /** `sync` makes the written bytes of segments durable, and then their names. */
  *sync(segments: readonly Segment[]): Task {
    for (const segment of segments) {
      const { file, written } = segment
      if (segment.synced >= written) continue
      yield* this.#sync(segment.path, done => file!.sync(done))
      segment.synced = written
    }
    const made = this.#made
    if (made === this.#madeAtSync) return
    for (const path of this.#madeAtSync === 0 ? [this.path, dirname(this.path)] : [this.path])
      yield* this.#sync(path, done => this.env.disk.syncFolder(path, done))
    this.#madeAtSync = made
  }

  /** `list` takes a missing folder for an empty one. */
  *list(): Task<string[]> {
    try {
      return yield* call<string[]>(done => this.env.disk.list(this.path, done))
    } catch (error) {
      if (error instanceof StoreFailure && error.code === 'ENOENT') return []
      throw error
    }
  }

  *create(name: string): Task<File> {
    if (this.isReadOnly)
      throw new StoreFailure({ code: 'EROFS', message: `${this.path} is open for reading only` })
    if (!this.#isMade) yield* call(done => this.env.disk.makeFolder(this.path, done))
    this.#isMade = true
    const file = yield* this.open(name, true)
    this.#made += 1
    return file
  }

  *open(name: string, create = false): Task<File> {
    const file = yield* call<File>(done => this.env.disk.open(`${this.path}/${name}`, { create }, done))
    this.#open.add(file)
    if (file.readNow === undefined)
      throw new StoreFailure({ code: 'ENOTSUP', message: `the disk of ${this.path} lacks File.readNow` })
    return file
  }

  /** `createWhole` makes and fills a file that the store can do without, and leaves nothing if that fails. */
  *createWhole(name: string, fill: (file: File) => Task): Task {
    const file = yield* this.create(name)
    const failure = yield* attempt(fill(file))
    yield* this.closeFile(file)
    if (failure === undefined) return
    yield* this.remove(name)
    throw failure
  }

  closeFile(file: File): Task {
    return call(done => {
      this.#open.delete(file)
      file.close(done)
    })
  }

  *remove(name: string): Task {
    if (this.isReadOnly) return
    const failure = yield* attempt(call(done => this.env.disk.remove(`${this.path}/${name}`, done)))
    if (failure !== undefined && failure.code !== 'ENOENT') throw failure
  }

  /** `later` sets a timer that `close` cancels. */
  later(delayMs: number, callback: () => void): void {
    const cancel = this.env.setTimer(delayMs, () => {
      this.#timers.delete(cancel)
      callback()
    })
    this.#timers.add(cancel)
  }

  /** `close` ignores errors: all that matters was synced before, and a start removes what is left over. */
  close(done: () => void): void {
    this.#isClosed = true
    for (const cancel of this.#timers) cancel()
    const closeNext = (): void => {
      const [file] = this.#open
      const [name] = this.#discarded
      if (file !== undefined) {
        this.#open.delete(file)
        file.close(closeNext)
      } else if (name !== undefined && !this.isReadOnly) {
        this.#discarded.delete(name)
        this.env.disk.remove(`${this.path}/${name}`, closeNext)
      } else {
        this.env.setTimer(0, done)
      }
    }
    this.lane.close(closeNext)
  }

  /** A failed sync may have dropped the data, so it must not look like a lack of room, which callers retry. */
  *#sync(path: string, start: (done: Answer) => void): Task {
    const failure = yield* attempt(call(start))
    if (failure === undefined) return
    throw new StoreFailure({ code: 'EIO', message: `cannot sync ${path}: ${failure.message}` })
  }

  *#discard(segment: Segment): Task {
    const endings = segment.hint === 'stored' ? [HINT_ENDING, SEGMENT_ENDING] : [SEGMENT_ENDING]
    const names = endings.map(ending => segment.name + ending)
    for (const name of names) this.#discarded.add(name)
    yield* this.closeFile(segment.file!)
    for (const name of names) {
      yield* this.remove(name)
      this.#discarded.delete(name)
    }
  }

  #newName(): string {
    const digits = (value: number, count: number): string => value.toString(16).padStart(count, '0')
    const draw = (): string => digits(Math.floor(this.env.random() * 2 ** 24), 6)
    return draw() + draw() + digits(this.#named++ & 0xffff, 4)
  }
}
