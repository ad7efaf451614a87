// Requests with the API's defaults filled in.

import type {
  Compare,
  DeleteRequest,
  Key,
  KeyRange,
  KvRequest,
  PutRequest,
  RangeRequest,
  TxnRequest,
} from '../../../../daemons/etcd/mvcc/types.ts'

export const EVERYTHING: KeyRange = { key: '\0', rangeEnd: '\0' }

/** `only` is the range of one key. */
export const only = (key: Key): KeyRange => ({ key, rangeEnd: '' })

/** `below` is the range of the keys that begin with `folder/`. */
export const below = (folder: string): KeyRange => ({ key: `${folder}/`, rangeEnd: `${folder}0` })

/** `bytesOf` gives one byte for each character. */
export const bytesOf = (text: string): Uint8Array => Buffer.from(text, 'latin1')

/** `get` reads a range. */
export function get({ key, rangeEnd }: KeyRange, options: Partial<RangeRequest> = {}): RangeRequest {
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
    ...options,
  }
}

/** `put` writes a key. */
export function put(key: Key, value: string, options: Partial<PutRequest> = {}): PutRequest {
  const defaults = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false }
  return { type: 'put', key, value: bytesOf(value), ...defaults, ...options }
}

/** `remove` deletes a range. */
export function remove({ key, rangeEnd }: KeyRange, prevKv = false): DeleteRequest {
  return { type: 'delete', key, rangeEnd, prevKv }
}

/** `txn` runs one list of requests if all compares hold, and else the other. */
export function txn(compares: Compare[], success: KvRequest[], failure: KvRequest[] = []): TxnRequest {
  return { type: 'txn', compares, success, failure }
}

/** `equals` compares a number of one key. */
export function equals(target: 'version' | 'create' | 'mod', key: Key, operand: number): Compare {
  return { ...only(key), result: 'equal', target, operand }
}

/** `leavesOf` lists the ranges, puts and deletes in all branches of a request. */
export function leavesOf(request: KvRequest): Exclude<KvRequest, TxnRequest>[] {
  return request.type === 'txn' ? [...request.success, ...request.failure].flatMap(leavesOf) : [request]
}
