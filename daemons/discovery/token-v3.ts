import { ErrorCode, EtcdError, hasCode } from '#lib/etcd/errors.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import type { EtcdNode, KeysResponse, RemoveOptions, WriteOptions } from '#lib/etcd/types.ts'
import { sizeKey } from './tokens.ts'

/**
 * `V3Token` is one token on the v3 API, as one request sees it. v3 has no directories with a TTL, so the key with the
 * size stands for the directory: it has the lease, and the registrations live with it.
 *
 * All reads are quorum reads. A member gives up for good if a lagging etcd denies that its token exists.
 */
export class V3Token {
  readonly #keys: KeyStore
  readonly #folder: string
  readonly #signal: AbortSignal
  /** Undefined if there is no such token. */
  readonly #size: EtcdNode | undefined
  /** The store's index when the size was read. */
  readonly #index: number

  private constructor(keys: KeyStore, folder: string, signal: AbortSignal, { node, index }: Found) {
    this.#keys = keys
    this.#folder = folder
    this.#signal = signal
    this.#size = node
    this.#index = index
  }

  /** @param signal ends all requests */
  static async open(keys: KeyStore, folder: string, signal: AbortSignal): Promise<V3Token> {
    const size = await found(keys.get(sizeKey(folder), { quorum: true, withTtl: true }, signal))
    return new V3Token(keys, folder, signal, size)
  }

  /** `existing` returns the size's node. @throws EtcdError 100 about the directory, as v2 does for any key in it */
  existing(): EtcdNode {
    if (this.#size !== undefined) return this.#size
    throw new EtcdError(ErrorCode.keyNotFound, 'Key not found', this.#folder, this.#index)
  }

  /** Reads a key, or lists the registrations: by name if `isSorted`, else in the order of their creation. */
  async get(key: string, isSorted: boolean): Promise<KeysResponse> {
    const size = this.existing()
    if (key !== this.#folder) return await this.#keys.get(key, { quorum: true }, this.#signal)
    const { node, index } = await found(this.#keys.get(key, { quorum: true, sorted: true }, this.#signal))
    const nodes = node?.nodes ?? []
    if (!isSorted) nodes.sort((a, b) => a.createdIndex - b.createdIndex)
    return { action: 'get', node: { ...this.#directory(size), nodes }, prevNode: null, index }
  }

  async set(key: string, value: string, conditions: WriteOptions): Promise<KeysResponse> {
    const size = this.existing()
    const life = size.expiration === undefined ? {} : { livesWith: size.key }
    return await this.#keys.set(key, value, { ...conditions, ...life }, this.#signal)
  }

  async delete(key: string, conditions: RemoveOptions): Promise<KeysResponse> {
    this.existing()
    return await this.#keys.delete(key, conditions, this.#signal)
  }

  /**
   * `watch` returns the first event at `waitIndex` or later; 0 means from now on.
   *
   * The original's members give up at error 401, and an etcd may be compacted at any time. So the keys as they are now
   * stand in for compacted history, which then lacks only deletions and overwritten values.
   */
  async watch(key: string, recursive: boolean, waitIndex: number): Promise<KeysResponse> {
    const size = this.#size
    const from = waitIndex || this.#index + 1
    const made = size && [this.#directory(size), size].find(node => node.key === key)
    if (made !== undefined && made.createdIndex >= from) return this.#written(made)
    for (let after = Math.min(Math.max(from - 1, size?.createdIndex ?? 1), this.#index); ;) {
      try {
        const event = await this.#next(key, recursive, after)
        if (event.node.modifiedIndex >= from) return { ...event, index: this.#index }
        after = event.node.modifiedIndex
      } catch (error) {
        if (!hasCode(error, ErrorCode.historyCleared)) throw error
        const { node, index } = await found(this.#keys.get(key, { quorum: true }, this.#signal))
        if (await this.#isGone()) throw error
        const watched = node?.dir === false ? [node] : (recursive && node?.nodes) || []
        const [first] = watched
          .filter(({ modifiedIndex }) => modifiedIndex >= from)
          .sort((a, b) => a.modifiedIndex - b.modifiedIndex)
        if (first !== undefined) return this.#written(first)
        after = index
      }
    }
  }

  /** The size is hidden from a watch of the directory, so its end, which is the directory's, needs a second watch. */
  async #next(key: string, recursive: boolean, afterIndex: number): Promise<KeysResponse> {
    const done = new AbortController()
    const signal = AbortSignal.any([this.#signal, done.signal])
    const change = this.#keys.watch(key, { afterIndex, recursive }).next(signal)
    try {
      const event = await (key === this.#folder
        ? Promise.race([change, this.#expiry(afterIndex, signal)])
        : change)
      return event.action === 'delete' && (await this.#isGone())
        ? await this.#expiry(afterIndex, signal)
        : event
    } finally {
      done.abort()
    }
  }

  async #expiry(afterIndex: number, signal: AbortSignal): Promise<KeysResponse> {
    const watcher = this.#keys.watch(sizeKey(this.#folder), { afterIndex })
    for (;;) {
      const { action, node, prevNode, index } = await watcher.next(signal)
      if (action !== 'delete') continue
      const before = { ...this.#directory(this.#size ?? prevNode ?? node), ttl: 0 }
      const after = { ...before, expiration: undefined, modifiedIndex: node.modifiedIndex }
      return { action: 'expire', node: after, prevNode: before, index }
    }
  }

  async #isGone(): Promise<boolean> {
    const { node } = await found(this.#keys.get(sizeKey(this.#folder), { quorum: true }, this.#signal))
    return node === undefined
  }

  #directory(size: EtcdNode): EtcdNode {
    return { ...size, key: this.#folder, dir: true, value: '', modifiedIndex: size.createdIndex }
  }

  #written(node: EtcdNode): KeysResponse {
    const action = node.createdIndex === node.modifiedIndex ? 'create' : 'set'
    return { action, node, prevNode: null, index: this.#index }
  }
}

interface Found {
  node: EtcdNode | undefined
  index: number
}

async function found(reading: Promise<KeysResponse>): Promise<Found> {
  try {
    return await reading
  } catch (error) {
    if (hasCode(error, ErrorCode.keyNotFound)) return { node: undefined, index: error.index }
    throw error
  }
}
