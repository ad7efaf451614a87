import assert from 'node:assert'
import type { Status } from '#lib/grpc/status.ts'
import type { Answer, DiskError } from '../env.ts'
import { Applier } from './applier.ts'
import { Budget } from './budget.ts'
import { Compactor } from './compactor.ts'
import { StoreFailure, withAdvice } from './files/failure.ts'
import { Folder } from './files/folder.ts'
import { Tail } from './files/tail.ts'
import { FrozenState } from './frozen.ts'
import type { Frozen, HostedStore, StoreEnv, StoreHost, StoreImport, StoreOptions } from './hosted.ts'
import { Import } from './import.ts'
import { recover } from './load.ts'
import type { Parts } from './parts.ts'
import { Reads } from './reads.ts'
import { Reclaimer } from './reclaimer.ts'
import { State } from './state.ts'
import type {
  Alarm,
  Change,
  Key,
  Lease,
  LeaseId,
  RangeRequest,
  RangeResult,
  Result,
  TxnRequest,
  TxnResult,
} from './types.ts'
import type { StoreHash, StoreStatistics, WatchSink, WatchStream } from './view.ts'
import { Hub } from './watch/hub.ts'

/** The manifest counts as one page, and so much for each lease. Clients divide by the size, so it is never 0. */
const MANIFEST_BYTES = 4096
const LEASE_BYTES = 24
/** During a long series of rewrites, a snapshot is wanted whenever it would free so many full segments. */
const PINNED_SEGMENTS_MAX = 4

/** `createStore` returns an empty store. It touches no disk. */
export function createStore(env: StoreEnv, options: StoreOptions): HostedStore {
  return new MvccStore(env, options)
}

/**
 * `MvccStore` joins the workers around one `State`.
 *
 *   apply ──► Applier ──► State: index by key, segments by revision ──► Tail ──► files
 *   turn  ──► Hub (watches), Reads, Compactor (frees records), Reclaimer (frees files)
 */
class MvccStore implements HostedStore {
  isPristine = true
  readonly #parts: Parts
  readonly #hub: Hub
  readonly #reads: Reads
  readonly #compactor: Compactor
  readonly #reclaimer: Reclaimer
  #applier: Applier
  #host: StoreHost | undefined
  /** The states that were frozen or installed here, oldest first. */
  #frozen: FrozenState[] = []
  /** The size of the retired segments that the newest of them holds. */
  #pinnedBytes = 0
  #isWoken = false
  #isOver = false

  constructor(env: StoreEnv, options: StoreOptions) {
    const folder = new Folder(env, options, { changed: this.#changed, failed: this.#failed })
    const tail = new Tail(folder)
    const state = new State(tail, folder.limits)
    this.#parts = { state, folder, tail, statistics: freshStatistics(), wake: this.#wake }
    this.#hub = new Hub(this.#parts)
    this.#reads = new Reads(this.#parts)
    this.#compactor = new Compactor(this.#parts)
    this.#reclaimer = new Reclaimer(this.#parts)
    this.#applier = this.#applierOf(state)
  }

  // The view.

  get revision(): number {
    return this.#parts.state.revision
  }

  get compactRevision(): number {
    return this.#parts.state.compactRevision
  }

  get sizeBytes(): number {
    const { bytes, leases } = this.#parts.state
    return MANIFEST_BYTES + leases.size * LEASE_BYTES + bytes
  }

  get usedBytes(): number {
    return this.#parts.state.segments.reduce((bytes, { freedBytes }) => bytes - freedBytes, this.sizeBytes)
  }

  get alarms(): readonly Alarm[] {
    return this.#parts.state.alarms
  }

  get statistics(): StoreStatistics {
    const { statistics, state } = this.#parts
    statistics.keys = state.index.liveCount
    return statistics
  }

  range(request: RangeRequest, done: (result: RangeResult | Status) => void): void {
    this.#reads.range(request, done)
  }

  readTxn(request: TxnRequest, done: (result: TxnResult | Status) => void): void {
    this.#reads.txn(request, done)
  }

  hash(revision: number, done: (result: StoreHash | Status) => void): void {
    this.#applier.finish()
    this.#compactor.hash(revision, done)
  }

  lease(id: LeaseId): Lease | undefined {
    return this.#parts.state.leases.get(id)
  }

  leases(): Iterable<Lease> {
    return this.#parts.state.leases.values()
  }

  keysOf(id: LeaseId): Key[] {
    return this.#parts.state.keysOf(id)
  }

  openWatches(sink: WatchSink): WatchStream {
    return this.#hub.open(sink)
  }

  whenCompacted(done: () => void): void {
    this.#compactor.whenDone(done)
  }

  defragment(done: (failure: Status | undefined) => void): void {
    this.#compactor.whenDone(() => this.#reclaimer.defragment(done))
  }

  // The host's side.

  get isBehind(): boolean {
    return this.#parts.tail.isBehind || this.#parts.state.burial !== undefined
  }

  get isFull(): boolean {
    return this.#parts.tail.isFull
  }

  get wantsSnapshot(): boolean {
    if (!this.#reclaimer.isBusy) return this.#pinnedBytes > 0
    return this.#pinnedBytes >= PINNED_SEGMENTS_MAX * this.#parts.folder.limits.segmentBytes
  }

  open(manifest: Uint8Array | undefined, done: Answer<Frozen | undefined>): void {
    assert(this.isPristine, 'a store is opened before its first change')
    this.#parts.folder.lane.run(recover(this.#parts, manifest), (error, state) => {
      if (error !== undefined) {
        this.close(() => done(withAdvice(error), undefined))
        return
      }
      if (state !== undefined) this.#adopt(state)
      done(undefined, state === undefined ? undefined : this.freeze())
    })
  }

  start(host: StoreHost): void {
    this.#host = host
    this.#isWoken = false
    if (!this.isPristine || this.#parts.statistics.watchStreams > 0) this.#wake()
  }

  apply(change: Change, isAwaited = true): Result | Status {
    this.isPristine = false
    try {
      const result = this.#applier.apply(change, isAwaited)
      if (change.type === 'compact') this.#compactor.follow()
      return result
    } catch (error) {
      throw error instanceof StoreFailure ? new StoreFailure(this.#failed(error)) : error
    }
  }

  turn(): void {
    this.#isWoken = false
    if (this.#isOver) return
    const { state, tail } = this.#parts
    if (state.burial !== undefined) {
      this.#applier.slice()
      this.#wake()
    }
    // Watches need the whole revision, and a compaction must not pass them.
    if (state.burial !== undefined) {
      this.#reads.turn()
      tail.work()
      return
    }
    try {
      this.#hub.turn()
    } catch (error) {
      if (!(error instanceof StoreFailure)) throw error
      this.#failed(error)
      return
    }
    this.#reads.turn()
    this.#compact()
    if (this.#reclaimer.isDue && !this.#compactor.isSweeping) this.#reclaim()
    tail.work()
    tail.keepReserve(state.bytes)
    if (this.#hub.isBusy || this.#reads.isBusy || this.#compactor.target !== undefined) this.#wake()
  }

  freeze(): Frozen {
    this.#applier.finish()
    const frozen = new FrozenState(this.#parts, this.#parts.state)
    this.#frozen.push(frozen)
    this.#countPinned()
    return frozen
  }

  receive(): StoreImport {
    return new Import(this.#parts)
  }

  install(frozen: Frozen): void {
    assert(frozen instanceof FrozenState && frozen.imported !== undefined, 'an import is installed once')
    const { state, folder } = this.#parts
    const { segments } = state
    state.replace(segments, [])
    folder.drop(segments)
    folder.hold(frozen.segments)
    this.#adopt(frozen.imported)
    frozen.imported = undefined
    this.#frozen.push(frozen)
    this.#countPinned()
  }

  bump(revisions: number, marksCompacted: boolean): void {
    const { state } = this.#parts
    assert(
      revisions >= 0 && Number.isSafeInteger(state.revision + revisions),
      'a revision that can be counted',
    )
    this.isPristine = false
    this.#applier.finish()
    state.revision += revisions
    if (marksCompacted) state.compactRevision = state.revision
    this.#compactor.follow()
    this.#wake()
  }

  needRoom(): void {
    this.#parts.tail.reserve.spend()
  }

  close(done: () => void): void {
    this.#isOver = true
    this.#parts.folder.close(done)
  }

  #adopt(state: State): void {
    this.isPristine = false
    this.#parts.state = state
    this.#applier = this.#applierOf(state)
    this.#hub.restart()
    this.#reads.restart()
    this.#compactor.restart()
    this.#changed()
  }

  #applierOf(state: State): Applier {
    const { statistics, folder } = this.#parts
    return new Applier(state, statistics, new Budget(folder.limits, folder.env))
  }

  /** A long read holds a compaction back. New reads cannot, since they are refused below its revision. */
  #compact(): void {
    const { target } = this.#compactor
    if (target !== undefined && this.#reads.needsBelow(target)) return
    const hash = this.#compactor.turn()
    if (hash === undefined) return
    this.#reclaimer.isDue = true
    this.#host?.compacted?.(hash)
  }

  #reclaim(): void {
    const wanted = this.wantsSnapshot
    this.#countPinned()
    this.#reclaimer.turn(this.#pinnedBytes > 0)
    this.#countPinned()
    // The host may have looked at the flag before this turn.
    if (this.wantsSnapshot && !wanted) this.#wake()
  }

  #countPinned(): void {
    this.#frozen = this.#frozen.filter(({ isReleased }) => !isReleased)
    const segments = this.#frozen.at(-1)?.segments ?? []
    this.#pinnedBytes = segments.reduce((bytes, { isRetired, length }) => bytes + (isRetired ? length : 0), 0)
  }

  readonly #wake = (): void => {
    if (this.#isWoken || this.#isOver) return
    this.#isWoken = true
    this.#host?.wake()
  }

  readonly #changed = (): void => {
    this.#reclaimer.isDue = true
    this.#countPinned()
    this.#wake()
  }

  readonly #failed = (error: DiskError): DiskError => {
    const advised = withAdvice(error)
    if (this.#isOver) return advised
    this.#isOver = true
    this.#host?.failed(advised)
    return advised
  }
}

function freshStatistics(): StoreStatistics {
  return {
    keys: 0,
    watchStreams: 0,
    watchers: 0,
    slowWatchers: 0,
    putsTotal: 0,
    deletesTotal: 0,
    rangesTotal: 0,
    txnsTotal: 0,
    eventsTotal: 0,
    compactedKeysTotal: 0,
  }
}
