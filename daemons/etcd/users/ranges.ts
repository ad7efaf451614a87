import { endOf, lowerBound } from '../mvcc/keys.ts'
import type { Key, KeyRange } from '../mvcc/types.ts'

const SMALLEST_KEY = '\0'

/** `ALL_KEYS` is the range that has every key. */
export const ALL_KEYS: KeyRange = { key: SMALLEST_KEY, rangeEnd: '\0' }

/** `JoinedRanges` is the union of ranges: [a, c) and [c, e) together cover [b, d). */
export class JoinedRanges {
  readonly isEverything: boolean
  /** The bounds of the joined ranges, which are sorted and have a gap between any two. */
  readonly #starts: Key[] = []
  readonly #ends: Key[] = []

  constructor(ranges: readonly KeyRange[]) {
    const ends = this.#ends
    for (const range of ranges.toSorted(byKey)) {
      const [end, last] = [endOf(range), ends.at(-1)]
      if (last === undefined || last < range.key) {
        this.#starts.push(range.key)
        ends.push(end)
      } else if (last < end) ends[ends.length - 1] = end
    }
    this.isEverything = this.covers(ALL_KEYS)
  }

  has(key: Key): boolean {
    return this.#endAround(key) !== undefined
  }

  /** `covers` tells whether all keys of a range are inside. An empty range counts as its first key. */
  covers(range: KeyRange): boolean {
    const end = this.#endAround(range.key === '' ? SMALLEST_KEY : range.key)
    return end !== undefined && (range.rangeEnd === '' || endOf(range) <= end)
  }

  #endAround(key: Key): Key | undefined {
    const next = lowerBound(this.#starts, key)
    const end = this.#ends[this.#starts[next] === key ? next : next - 1]
    return end !== undefined && key < end ? end : undefined
  }
}

/** `byKey` orders ranges by their first keys. */
export function byKey(a: KeyRange, b: KeyRange): number {
  return a.key < b.key ? -1 : Number(a.key > b.key)
}
