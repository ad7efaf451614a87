import type { Key, RangeRequest, RangeResult } from './types.ts'

/** So many lists may be under way. The page of a list that was forgotten counts its keys again. */
const LISTS_MAX = 64

/** A `Rest` is the part of a range behind a page, with the number of its keys at a revision. That number never changes. */
interface Rest {
  revision: number
  key: Key
  rangeEnd: Key
  count: number
}

/**
 * `Pages` follows the clients that list a range in pages of one revision, as Kubernetes does. Each page must tell how
 * many keys are left, and counting them each time would make a list take quadratic time.
 */
export class Pages {
  readonly #rests: Rest[] = []

  /** `take` returns the count of a range that begins behind an earlier page. */
  take({ revision, key, rangeEnd }: RangeRequest): number | undefined {
    if (revision <= 0) return undefined
    const at = this.#rests.findIndex(
      rest => rest.revision === revision && rest.key === key && rest.rangeEnd === rangeEnd,
    )
    return at < 0 ? undefined : this.#rests.splice(at, 1)[0]!.count
  }

  /** `note` takes the answer to a request that `isPage`. */
  note({ revision, rangeEnd }: RangeRequest, { revision: now, kvs, count, more }: RangeResult): void {
    if (!more) return
    if (this.#rests.length === LISTS_MAX) this.#rests.shift()
    const key = `${kvs.at(-1)!.key}\0`
    this.#rests.push({ revision: revision > 0 ? revision : now, key, rangeEnd, count: count - kvs.length })
  }
}
