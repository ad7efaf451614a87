// Short ways to write the v3 store's requests.
import type {
  Compare,
  DeleteRequest,
  KvRequest,
  PutRequest,
  RangeRequest,
  TxnRequest,
  WatchRequest,
} from '../../../../daemons/etcd/mvcc/types.ts'

/** `ALL` widens a request to all keys from its own on. */
export const ALL = { rangeEnd: '\0' }

/** `put` makes a put without options. */
export function put(
  key: string,
  value: string | Uint8Array = '',
  more: Partial<PutRequest> = {},
): PutRequest {
  const flags = { prevKv: false, ignoreValue: false, ignoreLease: false }
  return { type: 'put', key, value: Buffer.from(value), lease: 0n, ...flags, ...more }
}

/** `del` makes a delete of one key. */
export function del(key: string, more: Partial<DeleteRequest> = {}): DeleteRequest {
  return { type: 'delete', key, rangeEnd: '', prevKv: false, ...more }
}

/** `range` makes a read of one key at the current revision. */
export function range(key: string, more: Partial<RangeRequest> = {}): RangeRequest {
  return {
    type: 'range',
    key,
    rangeEnd: '',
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
    ...more,
  }
}

/** `txn` makes a transaction, which succeeds unless it has compares. */
export function txn(success: KvRequest[], failure: KvRequest[] = [], compares: Compare[] = []): TxnRequest {
  return { type: 'txn', compares, success, failure }
}

/** `watch` makes a watch of one key from now on. */
export function watch(key: string, more: Partial<WatchRequest> = {}): WatchRequest {
  const flags = { progressNotify: false, noPut: false, noDelete: false, prevKv: false }
  return { key, rangeEnd: '', watchId: 0n, startRevision: 0, ...flags, ...more }
}
