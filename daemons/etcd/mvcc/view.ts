import type { Status } from '#lib/grpc/status.ts'
import type {
  Alarm,
  Key,
  Lease,
  LeaseId,
  RangeRequest,
  RangeResult,
  TxnRequest,
  TxnResult,
  WatchAnswer,
  WatchRequest,
} from './types.ts'

/**
 * `StoreView` is the v3 store as the API sees it: the state that this member has applied. It stays the same object when
 * a snapshot replaces the state. A read starts from the state at the time of the call. Its `done` runs before the call
 * returns if the read is small, and later if it goes in slices.
 */
export interface StoreView {
  readonly revision: number
  /** -1 before the first compaction. */
  readonly compactRevision: number
  /** The size of the store's files, and the part of it that a compaction has not freed. Neither is ever 0. */
  readonly sizeBytes: number
  readonly usedBytes: number
  readonly alarms: readonly Alarm[]
  readonly statistics: StoreStatistics

  range(request: RangeRequest, done: (result: RangeResult | Status) => void): void
  /** `readTxn` runs a transaction that has no put and no delete in any branch. */
  readTxn(request: TxnRequest, done: (result: TxnResult | Status) => void): void
  /** `hash` sums the history up to a revision; 0 means the current one. */
  hash(revision: number, done: (result: StoreHash | Status) => void): void

  lease(id: LeaseId): Lease | undefined
  leases(): Iterable<Lease>
  /** `keysOf` lists the keys on a lease, in byte order. */
  keysOf(id: LeaseId): Key[]

  openWatches(sink: WatchSink): WatchStream
  /** `whenCompacted` calls back once the last applied compaction has removed what it frees from the index. */
  whenCompacted(done: () => void): void
  /** `defragment` rewrites the segments that hold freed records, and calls back when `sizeBytes` has fallen. */
  defragment(done: (failure: Status | undefined) => void): void
}

export interface StoreHash {
  hash: number
  revision: number
  compactRevision: number
}

/** `StoreStatistics` feeds the metrics. The totals count from the start of the process. */
export interface StoreStatistics {
  keys: number
  watchStreams: number
  watchers: number
  slowWatchers: number
  putsTotal: number
  deletesTotal: number
  rangesTotal: number
  txnsTotal: number
  eventsTotal: number
  compactedKeysTotal: number
}

/** A `WatchSink` takes the answers of one stream, in order. It is never called while an entry is being applied. */
export interface WatchSink {
  /** While the sink is full it gets no events; its watches catch up from the store after `WatchStream.drained`. */
  readonly isFull: boolean
  send(answer: WatchAnswer): void
}

/** A `WatchStream` holds the watches of one client stream. */
export interface WatchStream {
  /** `create` returns the id of the new watch, or undefined if it was refused. The sink is told either way. */
  create(request: WatchRequest): bigint | undefined
  /** `refuse` queues a refusal that the caller decided on, in order with the other answers. */
  refuse(reason: string): void
  cancel(watchId: bigint): void
  /** `requestProgress` asks for one progress answer, once all watches are in step. */
  requestProgress(): void
  /** `notifyProgress` runs at the progress interval. It tells the idle watches that asked for that. */
  notifyProgress(): void
  drained(): void
  close(): void
}
