import type { EtcdApi } from './api.ts'
import type { EtcdError } from './errors.ts'
import type { KeysResponse, KeyWrite, ReadOptions, RemoveOptions, WriteOptions } from './types.ts'

/**
 * `KeyStore` is the tree of keys that our programs use, with the answers and error codes of etcd's v2 API. It has a back
 * end for each API (docs/protocols/etcd-keys.md).
 */
export interface KeyStore {
  /** Absent means 2. Only 3 has `livesWith`, and only 2 has directories with a TTL. */
  readonly api?: EtcdApi
  get(key: string, options?: ReadOptions, signal?: AbortSignal): Promise<KeysResponse>
  set(key: string, value: string, options?: WriteOptions, signal?: AbortSignal): Promise<KeysResponse>
  /** Writes in bulk. If the method is absent or returns undefined, the store takes one write at a time. */
  setAll?(
    writes: readonly KeyWrite[],
    signal?: AbortSignal,
  ): Promise<(KeysResponse | EtcdError)[] | undefined>
  create(key: string, value: string, options?: WriteOptions, signal?: AbortSignal): Promise<KeysResponse>
  refresh(
    key: string,
    ttlSeconds: number,
    options?: WriteOptions,
    signal?: AbortSignal,
  ): Promise<KeysResponse>
  delete(key: string, options?: RemoveOptions, signal?: AbortSignal): Promise<KeysResponse>
  watch(key: string, options?: { afterIndex?: number; recursive?: boolean; several?: boolean }): KeyWatcher
}

/**
 * `KeyWatcher` returns the events of a key in order, to one reader. A call that fails or is aborted loses no event.
 * With API 3 a stream stays open between calls, until the last call's signal aborts or nobody has called for a while.
 */
export interface KeyWatcher {
  next(signal?: AbortSignal): Promise<KeysResponse>
  /** Returns all events of the next index, at least one. Absent where an index has only one. */
  nextAll?(signal?: AbortSignal): Promise<KeysResponse[]>
}

/** `nextEvents` returns all events of the next index. A copy is consistent only after all of them are applied. */
export async function nextEvents(watcher: KeyWatcher, signal?: AbortSignal): Promise<KeysResponse[]> {
  return watcher.nextAll === undefined ? [await watcher.next(signal)] : await watcher.nextAll(signal)
}
