import type {
  Compare,
  DeleteRequest,
  Key,
  KeyRange,
  KvRequest,
  LeaseId,
  PutRequest,
  RangeRequest,
  TxnRequest,
} from '../mvcc/types.ts'

export const NO_BYTES: Uint8Array = new Uint8Array(0)

/** `rangeOf` makes a linearizable read without options. */
export function rangeOf(key: Key, rangeEnd: Key = ''): RangeRequest {
  return {
    type: 'range',
    key,
    rangeEnd,
    limit: 0,
    revision: 0,
    sortOrder: 'none',
    sortTarget: 'key',
    serializable: false,
    keysOnly: false,
    countOnly: false,
    minModRevision: 0,
    maxModRevision: 0,
    minCreateRevision: 0,
    maxCreateRevision: 0,
  }
}

/** `putOf` makes a put without options. */
export function putOf(key: Key, value: Uint8Array, lease: LeaseId): PutRequest {
  return { type: 'put', key, value, lease, prevKv: false, ignoreValue: false, ignoreLease: false }
}

/** `deleteOf` makes the delete of one key. */
export function deleteOf(key: Key): DeleteRequest {
  return { type: 'delete', key, rangeEnd: '', prevKv: false }
}

/** `txnOf` makes a transaction. */
export function txnOf(compares: Compare[], success: KvRequest[], failure: KvRequest[]): TxnRequest {
  return { type: 'txn', compares, success, failure }
}

/** `createdAt` holds if the key was created at that revision; 0 means that it does not exist. */
export function createdAt(key: Key, revision: number): Compare {
  return { key, rangeEnd: '', result: 'equal', target: 'create', operand: revision }
}

/** `below` returns the range of the keys that begin with `name` and a slash. */
export function below(name: Key): KeyRange {
  return { key: `${name}/`, rangeEnd: `${name}0` }
}

/** `keyOf` turns the bytes of a message into a key. */
export function keyOf(bytes: Uint8Array): Key {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1')
}

/** `bytesOf` turns a key into the bytes of a message. */
export function bytesOf(key: Key): Uint8Array {
  return Buffer.from(key, 'latin1')
}

/**
 * `clamp` turns an int64 into a number from -1 to the largest safe integer. No revision, version or count lies outside
 * of these bounds, so every comparison with one keeps its result.
 */
export function clamp(value: bigint): number {
  return value < 0n ? -1 : Math.min(Number(value), Number.MAX_SAFE_INTEGER)
}
