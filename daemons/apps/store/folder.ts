import { ErrorCode, hasCode } from '#lib/etcd/errors.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import type { EtcdNode, WriteOptions } from '#lib/etcd/types.ts'
import type { Clock } from '#lib/time/clock.ts'
import { within } from '#lib/time/within.ts'
import { changesBelow, isOvertaken } from './changes.ts'

const REQUEST_MS_MAX = 30_000
const RETRY_MS = 2_000

export interface FolderOptions<T> {
  keys: KeyStore
  clock: Clock
  /** Returns undefined for a value that cannot be read. */
  decode(text: string, name: string): T | undefined
  onChange(): void
  /** It also has the keys one level further down, as `DIRECTORY/NAME`. */
  isDeep?: boolean
}

/** `KeyFolder` keeps a watched copy of the keys in one directory. While etcd is away, the copy stays as it is. */
export class KeyFolder<T> {
  readonly values = new Map<string, T>()
  /** The index of each key, also of one whose value cannot be read. */
  readonly indexes = new Map<string, number>()
  isFresh = false
  readonly #key: string
  readonly #options: FolderOptions<T>

  constructor(key: string, options: FolderOptions<T>) {
    this.#key = key
    this.#options = options
  }

  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      try {
        await this.#follow(await this.#list(signal), signal)
      } catch {
        // The store of apps reports an etcd that is away.
        this.isFresh = false
        await this.#options.clock.sleep(RETRY_MS, signal)
      }
    }
  }

  /** Returns the key's new index, or undefined if a condition does not hold. The copy changes a moment later. */
  async write(name: string, text: string, options: WriteOptions): Promise<number | undefined> {
    const { keys, clock } = this.#options
    try {
      const write = (late: AbortSignal) => keys.set(`${this.#key}/${name}`, text, options, late)
      return (await within(clock, REQUEST_MS_MAX, write)).node.modifiedIndex
    } catch (error) {
      if (isOvertaken(error)) return undefined
      throw error
    }
  }

  /** The copy changes a moment later. */
  async remove(name: string): Promise<void> {
    const { keys, clock } = this.#options
    await within(clock, REQUEST_MS_MAX, late => keys.delete(`${this.#key}/${name}`, {}, late)).catch(
      error => {
        if (!hasCode(error, ErrorCode.keyNotFound)) throw error
      },
    )
  }

  async #list(signal: AbortSignal): Promise<number> {
    const { keys, clock, onChange, isDeep } = this.#options
    const list = (late: AbortSignal) =>
      keys.get(this.#key, { quorum: true, ...(isDeep && { recursive: true }) }, late)
    const { node, index } = await within(clock, REQUEST_MS_MAX, list, signal).catch(error => {
      if (hasCode(error, ErrorCode.keyNotFound)) return { node: undefined, index: error.index }
      throw error
    })
    this.values.clear()
    this.indexes.clear()
    for (const child of node?.nodes ?? [])
      for (const leaf of isDeep && child.dir ? (child.nodes ?? []) : [child]) this.#take(leaf, false)
    this.isFresh = true
    onChange()
    return index
  }

  async #follow(afterIndex: number, signal: AbortSignal): Promise<void> {
    for await (const changes of changesBelow(this.#key, afterIndex, this.#options, signal)) {
      if (changes.some(({ node }) => node.dir)) return
      for (const { node, isGone } of changes) this.#take(node, isGone)
      this.#options.onChange()
    }
  }

  #take({ key, value, modifiedIndex }: EtcdNode, isGone: boolean): void {
    const name = key.slice(this.#key.length + 1)
    const decoded = isGone ? undefined : this.#options.decode(value, name)
    if (decoded === undefined) this.values.delete(name)
    else this.values.set(name, decoded)
    if (isGone) this.indexes.delete(name)
    else this.indexes.set(name, modifiedIndex)
  }
}
