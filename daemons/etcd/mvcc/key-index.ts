import { NONE, type Slot } from './files/segment.ts'
import { lowerBound } from './keys.ts'
import type { Records } from './records.ts'
import type { Key } from './types.ts'

/** A `Leaf` holds neighbouring keys in order, each with its newest record. */
export interface Leaf {
  keys: Key[]
  heads: Slot[]
  /** The number of keys that exist at `changedAt` and later. It lets a count skip the leaf. */
  liveCount: number
  changedAt: number
}

/** A `Span` is the part of a range that one leaf has. The range goes on at `next`. */
export interface Span {
  leaf: Leaf
  start: number
  stop: number
  next: Key | undefined
}

/** `KeyIndex` orders the keys that have records. It is a B-tree of two levels, which suffices for millions of keys. */
export class KeyIndex {
  /** The number of keys that exist now. */
  liveCount = 0
  readonly #records: Records
  readonly #leafKeysMax: number
  readonly #leaves: Leaf[] = [{ keys: [], heads: [], liveCount: 0, changedAt: 0 }]
  /** `#bounds[n]` is above the keys of leaf n, and not above those of leaf n + 1. */
  readonly #bounds: Key[] = []
  /** The last search, since a put looks its key up and then sets it. */
  #sought: Key | undefined
  #leafAt = 0
  #keyAt = 0

  constructor(records: Records, leafKeysMax: number) {
    this.#records = records
    this.#leafKeysMax = leafKeysMax
  }

  /** `head` returns the newest record of a key, which may be a delete, or `NONE`. */
  head(key: Key): Slot {
    const { keys, heads } = this.#seek(key)
    return this.#keyAt < keys.length && keys[this.#keyAt] === key ? heads[this.#keyAt]! : NONE
  }

  set(key: Key, head: Slot): void {
    const records = this.#records
    const before = this.head(key)
    const leaf = this.#leaves[this.#leafAt]!
    const growth = Number(records.isPut(head)) - Number(records.isPut(before))
    this.liveCount += growth
    leaf.liveCount += growth
    leaf.changedAt = records.mod(head)
    if (before !== NONE) {
      leaf.heads[this.#keyAt] = head
      return
    }
    leaf.keys.splice(this.#keyAt, 0, key)
    leaf.heads.splice(this.#keyAt, 0, head)
    if (leaf.keys.length > this.#leafKeysMax) this.#split(this.#leafAt)
  }

  /** `remove` forgets a key whose newest record is a delete. */
  remove(key: Key): void {
    const leaf = this.#seek(key)
    leaf.keys.splice(this.#keyAt, 1)
    leaf.heads.splice(this.#keyAt, 1)
    this.#sought = undefined
    if (!this.#merge(this.#leafAt)) this.#merge(this.#leafAt - 1)
  }

  /** `span` returns the first part of [from, end). It is valid until the index changes; its `next` stays valid. */
  span(from: Key, end: Key): Span {
    const leaf = this.#seek(from)
    const start = this.#keyAt
    const bound = this.#bounds[this.#leafAt]
    if (bound !== undefined && bound < end) return { leaf, start, stop: leaf.keys.length, next: bound }
    return { leaf, start, stop: Math.max(start, lowerBound(leaf.keys, end)), next: undefined }
  }

  #seek(key: Key): Leaf {
    if (key !== this.#sought) {
      const at = lowerBound(this.#bounds, key)
      this.#sought = key
      this.#leafAt = at < this.#bounds.length && this.#bounds[at] === key ? at + 1 : at
      this.#keyAt = lowerBound(this.#leaves[this.#leafAt]!.keys, key)
    }
    return this.#leaves[this.#leafAt]!
  }

  #split(at: number): void {
    const leaf = this.#leaves[at]!
    const middle = leaf.keys.length >>> 1
    const part = (start: number, end?: number): Leaf => {
      const heads = leaf.heads.slice(start, end)
      const liveCount = heads.reduce((count, head) => count + Number(this.#records.isPut(head)), 0)
      return { keys: leaf.keys.slice(start, end), heads, liveCount, changedAt: leaf.changedAt }
    }
    this.#leaves.splice(at, 1, part(0, middle), part(middle))
    this.#bounds.splice(at, 0, leaf.keys[middle]!)
    this.#sought = undefined
  }

  /** `#merge` joins a leaf with the next one, if one is empty or both together are half full at most. */
  #merge(at: number): boolean {
    const left = this.#leaves[at]
    const right = this.#leaves[at + 1]
    if (left === undefined || right === undefined) return false
    const hasEmpty = left.keys.length === 0 || right.keys.length === 0
    if (!hasEmpty && left.keys.length + right.keys.length > this.#leafKeysMax / 2) return false
    left.keys.push(...right.keys)
    left.heads.push(...right.heads)
    left.liveCount += right.liveCount
    left.changedAt = Math.max(left.changedAt, right.changedAt)
    this.#leaves.splice(at + 1, 1)
    this.#bounds.splice(at, 1)
    return true
  }
}
