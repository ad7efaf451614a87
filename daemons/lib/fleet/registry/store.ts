import type { EtcdError } from '../../etcd/errors.ts'
import type { KeysResponse, KeyWrite, ReadOptions, RemoveOptions, WriteOptions } from '../../etcd/types.ts'

/** `KeyStore` is the part of etcd's v2 API that the registry uses. `EtcdClient.keys` implements it. */
export interface KeyStore {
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

/** `KeyWatcher` returns the events of a key in order. */
export interface KeyWatcher {
  next(signal?: AbortSignal): Promise<KeysResponse>
}
