import assert from 'node:assert'
import { Status } from '#lib/grpc/status.ts'
import type { Answer, DiskError } from '../../../../daemons/etcd/env.ts'
import type { Frozen, HostedStore, StoreOptions } from '../../../../daemons/etcd/mvcc/hosted.ts'
import { createStore } from '../../../../daemons/etcd/mvcc/store.ts'
import type { Change, RangeRequest, RangeResult, WatchAnswer } from '../../../../daemons/etcd/mvcc/types.ts'
import type { StoreHash, WatchSink, WatchStream } from '../../../../daemons/etcd/mvcc/view.ts'
import { Random } from '../../random.ts'
import { MemoryDisk } from '../wal/memory-disk.ts'

export const FOLDER = 'data/v3'
/** With these limits a few changes fill a segment, and a few keys need several slices. */
export const TINY = { segmentBytes: 2048, sliceRecords: 3, sliceBytes: 500, leafKeys: 4 }
const STEPS_MAX = 1_000_000

let lives = 0

/** `Rig` hosts a store on a disk in memory. Nothing happens unless a test lets it take steps. */
export class Rig {
  readonly disk: MemoryDisk
  readonly store: HostedStore
  readonly notes: string[] = []
  readonly failures: DiskError[] = []
  readonly hashes: StoreHash[] = []
  /** The state that a restart would find. */
  saved: Frozen | undefined
  #timers: { atMs: number; callback: () => void }[] = []
  #nowMs = 0
  #isWoken = false

  constructor(disk = new MemoryDisk(), options: Partial<StoreOptions> = {}) {
    const random = new Random(++lives)
    const setTimer = (delayMs: number, callback: () => void) => {
      const timer = { atMs: this.#nowMs + delayMs, callback }
      this.#timers.push(timer)
      return () => {
        this.#timers = this.#timers.filter(other => other !== timer)
      }
    }
    this.disk = disk
    this.store = createStore(
      { disk, setTimer, now: () => this.#nowMs, random: () => random.next() },
      { folder: FOLDER, note: line => this.notes.push(line), limits: TINY, ...options },
    )
  }

  /** `open` opens and starts the store. It throws the store's refusal. */
  open(manifest?: Uint8Array): this {
    this.saved = this.wait<Frozen | undefined>(done => this.store.open(manifest, done))
    this.store.start({
      wake: () => {
        this.#isWoken = true
      },
      failed: error => this.failures.push(error),
      compacted: hash => this.hashes.push(hash),
    })
    return this
  }

  apply(change: Change): ReturnType<HostedStore['apply']> {
    this.#isWoken = true
    return this.store.apply(change)
  }

  /** `step` runs one turn and one answer of the disk, or one timer. It returns false if nothing was due. */
  step(): boolean {
    const wasWoken = this.#isWoken
    this.#isWoken = false
    if (wasWoken) this.store.turn()
    if (this.disk.step() || wasWoken) return true
    const due = this.#timers.findIndex(({ atMs }) => atMs <= this.#nowMs)
    if (due >= 0) this.#timers.splice(due, 1)[0]!.callback()
    return due >= 0
  }

  /** `settle` lets time pass, and then steps until nothing is due. */
  settle(afterMs = 0): void {
    this.#nowMs += afterMs
    for (let steps = 0; this.step(); steps++) assert(steps < STEPS_MAX, 'the store comes to rest')
  }

  /** `result` steps until a call has answered. */
  result<T>(start: (done: (result: T) => void) => void): T {
    const results: T[] = []
    start(result => results.push(result))
    for (let steps = 0; results.length === 0; steps++)
      assert(this.step() && steps < STEPS_MAX, 'a call is answered')
    return results[0]!
  }

  /** `wait` is `result` for the calls that answer as a disk does. It throws their error. */
  wait<T = void>(start: (done: Answer<T>) => void): T {
    const [error, value] = this.result<Parameters<Answer<T>>>(done => start((...answer) => done(answer)))
    if (error !== undefined) throw Object.assign(new Error(error.message), { code: error.code })
    return value
  }

  range(request: RangeRequest): RangeResult {
    const result = this.result<RangeResult | Status>(done => this.store.range(request, done))
    assert(!(result instanceof Status), 'the range is readable')
    return result
  }

  hash(revision = 0): StoreHash | Status {
    return this.result(done => this.store.hash(revision, done))
  }

  defragment(): Status | undefined {
    return this.result(done => this.store.defragment(done))
  }

  /** `snapshot` does a host's duty, and returns the manifest. */
  snapshot(): Uint8Array {
    const frozen = this.store.freeze()
    try {
      this.wait(done => frozen.sync(done))
    } catch (error) {
      frozen.release()
      throw error
    }
    this.saved?.release()
    this.saved = frozen
    return frozen.manifest
  }

  /** `exported` returns the whole export of the present state. */
  exported(): Buffer {
    const frozen = this.store.freeze()
    const stream = frozen.export()
    frozen.release()
    const pieces: Uint8Array[] = []
    try {
      const next = () => this.wait<Uint8Array | undefined>(done => stream.next(done))
      for (let piece = next(); piece !== undefined; piece = next()) pieces.push(piece)
    } finally {
      stream.close()
    }
    const bytes = Buffer.concat(pieces)
    assert.equal(bytes.length, stream.totalBytes)
    return bytes
  }

  /** `receive` imports an export in pieces of one size. */
  receive(bytes: Uint8Array, pieceBytes = 700): Frozen {
    const sink = this.store.receive()
    for (let at = 0; at < bytes.length; at += pieceBytes)
      this.wait(done => sink.write(bytes.subarray(at, at + pieceBytes), done))
    return this.wait<Frozen>(done => sink.finish(done))
  }

  install(imported: Frozen): void {
    this.store.install(imported)
    this.saved?.release()
    this.saved = imported
  }

  /** `files` lists the paths that have an ending. */
  files(ending = ''): string[] {
    return this.disk.paths().filter(path => path.endsWith(ending))
  }
}

/** A `Listener` is a watch stream whose answers are kept. */
export class Listener implements WatchSink {
  readonly stream: WatchStream
  readonly answers: WatchAnswer[] = []
  /** It is full when it has this many answers. */
  capacity = Number.POSITIVE_INFINITY

  constructor(store: HostedStore) {
    this.stream = store.openWatches(this)
  }

  get isFull(): boolean {
    return this.answers.length >= this.capacity
  }

  send(answer: WatchAnswer): void {
    this.answers.push(answer)
  }

  /** `take` empties it, as a client that reads does. */
  take(): WatchAnswer[] {
    const answers = this.answers.splice(0)
    this.stream.drained()
    return answers
  }
}
