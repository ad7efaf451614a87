import { setTimeout as pause } from 'node:timers/promises'
import type { EtcdApi } from '../api.ts'
import type { EtcdError } from '../errors.ts'
import {
  inOrderRequest,
  readRequest,
  removeRequest,
  watchRequest,
  writeRequest,
  writesRequest,
} from '../request.ts'
import { decodeEvents, decodeKeys, decodeWrites, isEmptyAnswer } from '../response.ts'
import type { KeysResponse, KeyWrite, ReadOptions, RemoveOptions, WriteOptions } from '../types.ts'
import type { Perform } from './client.ts'

/** The pause before watching again, after a member ended a watch without events. */
const EMPTY_ANSWER_PAUSE_MS = 50

/** Operations on keys. Each may throw EtcdError, ProtocolError and what `EtcdClient.perform` throws. */
export class KeysClient {
  readonly api?: EtcdApi = 2
  readonly #perform: Perform

  constructor(perform: Perform) {
    this.#perform = perform
  }

  /** Reads a file or lists a directory. */
  async get(key: string, options: ReadOptions = {}, signal?: AbortSignal): Promise<KeysResponse> {
    return decodeKeys(await this.#perform(readRequest(key, options), signal))
  }

  /** Writes a file or makes a directory, under the conditions given. */
  async set(
    key: string,
    value: string,
    options: WriteOptions = {},
    signal?: AbortSignal,
  ): Promise<KeysResponse> {
    return decodeKeys(await this.#perform(writeRequest(key, value, options), signal))
  }

  /**
   * Sends many independent writes in one request. A refused write does not affect the others.
   *
   * @returns the result of each write; undefined if the member has no bulk writes, like the original
   */
  async setAll(
    writes: readonly KeyWrite[],
    signal?: AbortSignal,
  ): Promise<(KeysResponse | EtcdError)[] | undefined> {
    return decodeWrites(await this.#perform(writesRequest(writes), signal), writes.length)
  }

  /** Creates a key. Fails with code 105 if it exists. */
  create(
    key: string,
    value: string,
    options: WriteOptions = {},
    signal?: AbortSignal,
  ): Promise<KeysResponse> {
    return this.set(key, value, { ...options, prevExist: false }, signal)
  }

  /** Updates a key. Fails with code 100 if it does not exist. */
  update(
    key: string,
    value: string,
    options: WriteOptions = {},
    signal?: AbortSignal,
  ): Promise<KeysResponse> {
    return this.set(key, value, { ...options, prevExist: true }, signal)
  }

  /** Gives a key a new TTL without notifying watchers. */
  refresh(
    key: string,
    ttlSeconds: number,
    options: WriteOptions = {},
    signal?: AbortSignal,
  ): Promise<KeysResponse> {
    return this.set(key, '', { ...options, ttlSeconds, refresh: true, prevExist: true }, signal)
  }

  /** Makes a directory; code 105 when the key exists. */
  makeDirectory(key: string, ttlSeconds = 0, signal?: AbortSignal): Promise<KeysResponse> {
    return this.set(key, '', { dir: true, prevExist: false, ttlSeconds }, signal)
  }

  /** Creates a file in a directory, under an automatically increasing name. */
  async createInOrder(
    directory: string,
    value: string,
    ttlSeconds = 0,
    signal?: AbortSignal,
  ): Promise<KeysResponse> {
    return decodeKeys(await this.#perform(inOrderRequest(directory, value, ttlSeconds), signal))
  }

  /** Deletes a file or directory. */
  async delete(key: string, options: RemoveOptions = {}, signal?: AbortSignal): Promise<KeysResponse> {
    return decodeKeys(await this.#perform(removeRequest(key, options), signal))
  }

  /**
   * Follows a key, or with `recursive` what is below it too.
   *
   * @param options.afterIndex the last index already known; 0 is now. To miss nothing: `get`, then its `index`.
   * @param options.several asks for more than one event at a time, which our members support; useful for busy watches
   */
  watch(key: string, options: { afterIndex?: number; recursive?: boolean; several?: boolean } = {}): Watcher {
    const { afterIndex = 0, recursive = false, several = false } = options
    return new Watcher(this.#perform, key, afterIndex > 0 ? afterIndex + 1 : 0, recursive, several)
  }
}

/** `Watcher` returns the events of a key in order, and tracks its position in the history. */
export class Watcher {
  readonly #perform: Perform
  readonly #key: string
  readonly #recursive: boolean
  readonly #several: boolean
  /** Events that were received but not yet returned. */
  readonly #told: KeysResponse[] = []
  #waitIndex: number

  /** @param waitIndex first index of interest; 0 is the next event */
  constructor(perform: Perform, key: string, waitIndex: number, recursive: boolean, several = false) {
    this.#perform = perform
    this.#key = key
    this.#recursive = recursive
    this.#several = several
    this.#waitIndex = waitIndex
  }

  /**
   * Waits for the next event.
   *
   * @throws EtcdError with code 401 when the events since the last one are forgotten: read the key again, then watch
   * from the index of that answer
   */
  async next(signal?: AbortSignal): Promise<KeysResponse> {
    for (;;) {
      for (let event = this.#told.shift(); event !== undefined; event = this.#told.shift()) {
        // A member may report a removal twice.
        if (event.node.modifiedIndex < this.#waitIndex) continue
        this.#waitIndex = event.node.modifiedIndex + 1
        return event
      }
      const request = watchRequest(this.#key, this.#waitIndex, this.#recursive, this.#several)
      const reply = await this.#perform(request, signal)
      if (isEmptyAnswer(reply)) await pause(EMPTY_ANSWER_PAUSE_MS)
      else this.#told.push(...(this.#several ? decodeEvents(reply) : [decodeKeys(reply)]))
    }
  }
}
