import { ErrorCode, hasCode, storeSentence } from '#lib/etcd/errors.ts'
import { type KeyStore, nextEvents } from '#lib/etcd/store.ts'
import type { KeysResponse } from '#lib/etcd/types.ts'
import { Subtree } from '#lib/fleet/registry/subtree.ts'
import type { Clock } from '../clock.ts'
import type { Log } from '../log.ts'

/** Pauses between attempts to read a store that does not answer. */
const RETRY_MS_MIN = 250
const RETRY_MS_MAX = 5_000
/** A listing that takes longer is tried again. */
const READ_TIMEOUT_MS = 30_000
/** The mirror lists again at this interval, because a watch on a partitioned member may stay silent for ever. */
const REREAD_MS = 10 * 60_000

/**
 * Called after a change.
 *
 * @param groups the groups that changed; undefined when it may be all
 * @param file name of the files that changed, if they all have the same
 */
export type OnChange = (groups: ReadonlySet<string> | undefined, file?: string) => void

export interface MirrorOptions {
  store: KeyStore
  directory: string
  clock: Clock
  log: Log
}

/**
 * Keeps a copy of a directory by one listing and an indexed watch, so that nothing is missed and nothing is asked for
 * that did not change.
 *
 * `isFresh` is true from a listing until the store fails to answer. While it is false, the copy may be stale: it can be
 * displayed, but is not a reason to stop anything.
 */
export class Mirror {
  readonly tree: Subtree
  /** Called when the store's history does not continue this copy: it was compacted, or restored from a backup. */
  onGap: (() => void) | undefined
  readonly #options: MirrorOptions
  readonly #listeners = new Set<OnChange>()
  readonly #waiting = new Set<() => void>()
  #watching = new AbortController()
  #isFresh = false
  #isBare = false
  #isMade = false
  #index = 0

  constructor(options: MirrorOptions) {
    this.#options = options
    this.tree = new Subtree(options.directory)
  }

  get isFresh(): boolean {
    return this.#isFresh
  }

  /** `isBare` says whether the directory was there when it was listed, with nothing in it, not even an empty one. */
  get isBare(): boolean {
    return this.#isBare
  }

  /** On v3, `isMade` says whether the directory has a key of its own, by which it exists even when it is empty. */
  get isMade(): boolean {
    return this.#isMade
  }

  /** The last change of the store that is known here. */
  get index(): number {
    return this.#index
  }

  /** Calls the listener on changes until the returned function is called. */
  onChange(listener: OnChange): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  /** Marks the copy as stale and reloads it, after the connection to the store was lost for a while. */
  reread(): void {
    this.#isFresh = false
    this.#watching.abort()
  }

  /** Waits until a change that was made is known here. False when that takes too long. */
  async reached(index: number, waitMs: number): Promise<boolean> {
    if (this.#isFresh && this.#index >= index) return true
    const { clock } = this.#options
    const late = new AbortController()
    const deadline = clock.now() + waitMs
    void clock.sleep(waitMs, late.signal).then(() => this.#wake())
    try {
      while (!(this.#isFresh && this.#index >= index)) {
        if (clock.now() >= deadline) return false
        await new Promise<void>(resolve => void this.#waiting.add(resolve))
      }
      return true
    } finally {
      late.abort()
    }
  }

  /** Follows the directory until the signal ends it. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log, directory } = this.#options
    for (let pause = RETRY_MS_MIN; !signal.aborted;) {
      this.#watching = new AbortController()
      try {
        await this.#read(AbortSignal.any([signal, this.#watching.signal]))
        pause = RETRY_MS_MIN
        await this.#watch(AbortSignal.any([signal, this.#watching.signal]))
      } catch (error) {
        if (signal.aborted) break
        if (hasCode(error, ErrorCode.historyCleared)) this.onGap?.()
        if (hasCode(error, ErrorCode.historyCleared) || this.#watching.signal.aborted) continue
        if (this.#isFresh) log.warn(`cannot watch ${directory}: ${reason(error)}`)
        this.#isFresh = false
        await clock.sleep(pause, signal)
        pause = Math.min(pause * 2, RETRY_MS_MAX)
      }
    }
    this.#isFresh = false
    this.#wake()
  }

  async #read(signal: AbortSignal): Promise<void> {
    const { store, directory, clock } = this.#options
    const known = this.#index
    const late = new AbortController()
    const done = new AbortController()
    void clock.sleep(READ_TIMEOUT_MS, done.signal).then(() => late.abort())
    try {
      const options = { recursive: true, quorum: true }
      const listing = await store.get(directory, options, AbortSignal.any([signal, late.signal]))
      this.tree.load(listing.node)
      this.#index = Math.max(listing.index, listing.node.modifiedIndex)
      this.#isBare = listing.node.nodes === null || listing.node.nodes.length === 0
      this.#isMade = listing.node.createdIndex > 0
    } catch (error) {
      if (!hasCode(error, ErrorCode.keyNotFound)) throw error
      this.tree.load(undefined)
      this.#index = error.index
      this.#isBare = false
      this.#isMade = false
    } finally {
      done.abort()
    }
    this.#isFresh = true
    if (this.#index < known) this.onGap?.()
    this.#tell(undefined)
  }

  async #watch(signal: AbortSignal): Promise<void> {
    const { store, directory, clock } = this.#options
    const watcher = store.watch(directory, { afterIndex: this.#index, recursive: true, several: true })
    const rereadAt = clock.now() + REREAD_MS
    const over = new AbortController()
    void clock.sleep(REREAD_MS, AbortSignal.any([signal, over.signal])).then(() => over.abort())
    const both = AbortSignal.any([signal, over.signal])
    try {
      for (;;) this.#apply(await nextEvents(watcher, both))
    } catch (error) {
      if (clock.now() < rereadAt || signal.aborted) throw error
    } finally {
      over.abort()
    }
  }

  /** Applies all events of one index before it tells anybody, so that nobody sees half a transaction. */
  #apply(events: readonly KeysResponse[]): void {
    const { store, directory } = this.#options
    let groups: Set<string> | undefined = new Set()
    const files = new Set<string>()
    for (const event of events) {
      const { key, dir, modifiedIndex } = event.node
      this.#index = modifiedIndex
      files.add(key.slice(key.lastIndexOf('/') + 1))
      // On v3 the key of a directory stands only for itself: each file in it has its own event.
      if (dir && store.api === 3) {
        if (key === directory) this.#isMade = event.action !== 'delete'
        continue
      }
      const group = this.tree.apply(event)
      if (group === undefined) groups = undefined
      else groups?.add(group)
    }
    const [file] = files
    this.#tell(groups, groups !== undefined && files.size === 1 ? file : undefined)
  }

  #tell(groups: ReadonlySet<string> | undefined, file?: string): void {
    for (const listener of this.#listeners) listener(groups, file)
    this.#wake()
  }

  #wake(): void {
    const waiting = [...this.#waiting]
    this.#waiting.clear()
    for (const resolve of waiting) resolve()
  }
}

/** An error in one line. */
export function reason(error: unknown): string {
  return storeSentence(error) ?? (error instanceof Error ? error.message : String(error))
}
