import { ErrorCode, hasCode } from '#lib/etcd/errors.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import type { EtcdNode } from '#lib/etcd/types.ts'
import { type Failure, parseFailure } from './failure.ts'
import type { Places } from './places.ts'
import {
  decodeSemaphore,
  encodeSemaphore,
  lock,
  NEW_SEMAPHORE,
  type Semaphore,
  setMax,
  unlock,
} from './semaphore.ts'

/** If a machine has not tried a version again within a day, another may. */
const RETRY_SECONDS_MAX = 24 * 3600

/** `LockStore` is the part of `KeyStore` that the lock uses. */
export type LockStore = Pick<KeyStore, 'get' | 'set' | 'create' | 'delete'>

export interface Since {
  machine: string
  /** ISO time. */
  at: string
}

/**
 * `RebootLock` manages the reboot lock in etcd. Each call may throw the etcd client's errors. A change that loses a
 * race with another machine fails with code 101, and the caller retries it, as with the original.
 *
 * All reads are quorum reads: a lagging member would show a lock as free after it was taken, or miss the record of a
 * version that has just failed.
 */
export class RebootLock {
  readonly #store: LockStore
  readonly #places: Places
  readonly #deadline: () => AbortSignal | undefined

  /** @param deadline bounds each request */
  constructor(store: LockStore, places: Places, deadline: () => AbortSignal | undefined = () => undefined) {
    this.#store = store
    this.#places = places
    this.#deadline = deadline
  }

  /** The lock as it is now; it is made when there is none. */
  async read(): Promise<Semaphore> {
    return (await this.#read()).state
  }

  /** Like `read`, but it makes no lock. */
  async peek(): Promise<Semaphore> {
    const key = this.#places.semaphore
    const node = await this.#find(key)
    return node === undefined ? NEW_SEMAPHORE : decodeSemaphore(node.dir ? '' : node.value, key)
  }

  /** Takes the lock for a machine. @throws LockError when it cannot have it */
  async lock(machine: string, at: string): Promise<void> {
    await this.#change(state => lock(state, machine))
    await allowed(this.#store.set(this.#places.since(machine), at, {}, this.#deadline()))
  }

  /** Gives the lock of a machine back. @throws LockError when it does not have it */
  async unlock(machine: string): Promise<void> {
    // Remove the timestamp first: a leftover one would be mistaken for that of the next lock.
    await allowed(this.#remove(this.#places.since(machine)))
    await this.#change(state => unlock(state, machine))
  }

  /** Sets the maximum number of holders, and returns the previous maximum. */
  async setMax(max: number): Promise<number> {
    const before = await this.#change(state => setMax(state, max))
    return before.max
  }

  /** Returns when each holder took the lock, where that was recorded. */
  async since(): Promise<Since[]> {
    const nodes = await this.#list(this.#places.holders)
    return nodes.map(({ key, value }) => ({ machine: nameOf(key), at: value }))
  }

  /** Notes that a version fell back, unless that is known for sure. */
  async fail(version: string, { machine, at, reason, willRetry }: Omit<Failure, 'version'>): Promise<void> {
    const [key, value] = [this.#places.failure(version), JSON.stringify({ machine, at, reason, willRetry })]
    const options = willRetry ? { ttlSeconds: RETRY_SECONDS_MAX } : {}
    try {
      await this.#store.create(key, value, options, this.#deadline())
    } catch (error) {
      if (!hasCode(error, ErrorCode.alreadyExists)) throw error
      if ((await this.failure(version))?.willRetry)
        await this.#store.set(key, value, options, this.#deadline())
    }
  }

  /** Returns the failure record of a version, or undefined if it fell back nowhere. */
  async failure(version: string): Promise<Failure | undefined> {
    if (version === '') return undefined
    const node = await this.#find(this.#places.failure(version))
    return node === undefined || node.dir ? undefined : parseFailure(version, node.value)
  }

  /** Every version that fell back somewhere. */
  async failures(): Promise<Failure[]> {
    const nodes = await this.#list(this.#places.failures)
    return nodes.map(({ key, value }) => parseFailure(nameOf(key), value))
  }

  /** Forgets that a version fell back. False when nothing was noted of it. */
  async retry(version: string): Promise<boolean> {
    return await this.#remove(this.#places.failure(version))
  }

  /** Changes the lock, and returns its previous value. */
  async #change(change: (state: Semaphore) => Semaphore): Promise<Semaphore> {
    const { state, index } = await this.#read()
    const wanted = encodeSemaphore(change(state))
    try {
      await this.#store.set(this.#places.semaphore, wanted, { prevIndex: index }, this.#deadline())
    } catch (error) {
      // A member that did not answer may have applied the write. The retry on the next member then sees a conflict.
      if (!hasCode(error, ErrorCode.compareFailed)) throw error
      if (encodeSemaphore(await this.read()) !== wanted) throw error
    }
    return state
  }

  async #read(): Promise<{ state: Semaphore; index: number }> {
    const key = this.#places.semaphore
    let node = await this.#find(key)
    if (node === undefined) {
      try {
        await this.#store.create(key, encodeSemaphore(NEW_SEMAPHORE), {}, this.#deadline())
      } catch (error) {
        if (!hasCode(error, ErrorCode.alreadyExists)) throw error
      }
      ;({ node } = await this.#store.get(key, { quorum: true }, this.#deadline()))
    }
    return { state: decodeSemaphore(node.value, key), index: node.modifiedIndex }
  }

  async #find(key: string): Promise<EtcdNode | undefined> {
    try {
      return (await this.#store.get(key, { quorum: true, sorted: true }, this.#deadline())).node
    } catch (error) {
      if (hasCode(error, ErrorCode.keyNotFound)) return undefined
      throw error
    }
  }

  async #list(folder: string): Promise<EtcdNode[]> {
    return (await this.#find(folder))?.nodes?.filter(({ dir }) => !dir) ?? []
  }

  async #remove(key: string): Promise<boolean> {
    try {
      await this.#store.delete(key, {}, this.#deadline())
      return true
    } catch (error) {
      if (hasCode(error, ErrorCode.keyNotFound)) return false
      throw error
    }
  }
}

/** `allowed` ignores a denied request: an etcd user limited to the original's key can lock, without a timestamp. */
async function allowed(work: Promise<unknown>): Promise<void> {
  try {
    await work
  } catch (error) {
    if (!hasCode(error, ErrorCode.unauthorized)) throw error
  }
}

function nameOf(key: string): string {
  return decodeURIComponent(key.slice(key.lastIndexOf('/') + 1).replaceAll('+', ' '))
}
