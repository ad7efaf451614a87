// Requests and results of the v3 store. They mirror the API's messages, in the forms that are cheap to compute with:
// revisions are numbers, ids are bigints, and keys are strings.

/** A `Key` has one character for each byte (latin1), so that it compares and hashes as its bytes do. */
export type Key = string
/** A `LeaseId` is a signed 64-bit number; 0n means no lease. */
export type LeaseId = bigint

/** `KeyRange` is one key if `rangeEnd` is '', all keys from `key` on if it is '\0', and else [key, rangeEnd). */
export interface KeyRange {
  key: Key
  rangeEnd: Key
}

export interface KeyValue {
  key: Key
  createRevision: number
  modRevision: number
  /** 0 marks a delete, which has only `key` and `modRevision`. */
  version: number
  value: Uint8Array
  lease: LeaseId
}

export interface RangeRequest extends KeyRange {
  type: 'range'
  limit: number
  revision: number
  sortOrder: 'none' | 'ascend' | 'descend'
  sortTarget: 'key' | 'version' | 'create' | 'mod' | 'value'
  serializable: boolean
  keysOnly: boolean
  countOnly: boolean
  minModRevision: number
  maxModRevision: number
  minCreateRevision: number
  maxCreateRevision: number
}

export interface PutRequest {
  type: 'put'
  key: Key
  value: Uint8Array
  lease: LeaseId
  prevKv: boolean
  ignoreValue: boolean
  ignoreLease: boolean
}

export interface DeleteRequest extends KeyRange {
  type: 'delete'
  prevKv: boolean
}

export type Compare = KeyRange & { result: 'equal' | 'greater' | 'less' | 'notEqual' } & (
    | { target: 'version' | 'create' | 'mod'; operand: number }
    | { target: 'value'; operand: Uint8Array }
    | { target: 'lease'; operand: LeaseId }
  )

export interface TxnRequest {
  type: 'txn'
  compares: Compare[]
  success: KvRequest[]
  failure: KvRequest[]
}

export type KvRequest = RangeRequest | PutRequest | DeleteRequest | TxnRequest

export type AlarmType = 'nospace' | 'corrupt'

export interface Alarm {
  /** The member's id in hex, as Raft has it. */
  member: string
  alarm: AlarmType
}

/** A `Change` is an entry of the log that the store applies. */
export type Change =
  | PutRequest
  | DeleteRequest
  | TxnRequest
  | { type: 'compact'; revision: number }
  | { type: 'grant'; id: LeaseId; ttlSeconds: number }
  | { type: 'revoke'; id: LeaseId }
  /** `remainingSeconds` 0 clears a checkpoint. */
  | { type: 'checkpoint'; leases: { id: LeaseId; remainingSeconds: number }[] }
  | ({ type: 'alarm'; isRaised: boolean } & Alarm)

/** In every result, `revision` is the one for the header of the response. */
export interface RangeResult {
  type: 'range'
  revision: number
  kvs: KeyValue[]
  more: boolean
  count: number
}

export interface PutResult {
  type: 'put'
  revision: number
  prevKv: KeyValue | undefined
}

export interface DeleteResult {
  type: 'delete'
  revision: number
  deleted: number
  prevKvs: KeyValue[]
}

export interface TxnResult {
  type: 'txn'
  revision: number
  succeeded: boolean
  responses: KvResult[]
}

export type KvResult = RangeResult | PutResult | DeleteResult | TxnResult

/** Changes of leases and compactions result in `done`, and an alarm in the alarms that it raised or ended. */
export type Result =
  KvResult | { type: 'done'; revision: number } | { type: 'alarm'; revision: number; alarms: Alarm[] }

export interface Lease {
  readonly id: LeaseId
  readonly ttlSeconds: number
  /** The time that was left at the last checkpoint; 0 without one. */
  readonly remainingSeconds: number
}

export interface WatchEvent {
  /** A delete has `version` 0. */
  kv: KeyValue
  prevKv: KeyValue | undefined
}

export interface WatchRequest extends KeyRange {
  /** 0n lets the stream choose. */
  watchId: bigint
  startRevision: number
  progressNotify: boolean
  noPut: boolean
  noDelete: boolean
  prevKv: boolean
}

/** A `WatchAnswer` is one message of a watch stream, before it is cut into fragments. */
export type WatchAnswer = { watchId: bigint; revision: number } & (
  | { type: 'created' }
  /** Its `watchId` is -1n. */
  | { type: 'refused'; reason: string }
  | { type: 'cancelled' }
  | { type: 'compacted'; compactRevision: number }
  /** Its `watchId` is -1n if it answers a progress request. */
  | { type: 'progress' }
  /** Watches that are in step and get the same events get the same array, so that it can be encoded once. */
  | { type: 'events'; events: readonly WatchEvent[] }
)
