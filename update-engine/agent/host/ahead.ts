import type { ByteRange, Source } from '../source.ts'

/** `IN_FLIGHT_MAX` limits concurrent range requests, since each range stays in memory until it is consumed. */
const IN_FLIGHT_MAX = 4

export interface Part extends ByteRange {
  bytes: Promise<Buffer>
}

/** `ReadAhead` prefetches parts of a file for a reader that consumes them in order. */
export class ReadAhead {
  readonly #fetch: (range: ByteRange) => Promise<Buffer>
  readonly #ranges: ByteRange[]
  readonly #parts: Part[] = []

  /** @param fetch fetches a range in a way of its own, so as to verify it */
  constructor(
    source: Source,
    path: string,
    ranges: readonly ByteRange[],
    fetch = (range: ByteRange): Promise<Buffer> => source.range(path, range),
  ) {
    this.#fetch = fetch
    this.#ranges = [...ranges].reverse()
  }

  /** `first` returns the next part, or undefined after the last one. */
  get first(): Part | undefined {
    while (this.#parts.length < IN_FLIGHT_MAX) {
      const range = this.#ranges.pop()
      if (range === undefined) break
      const bytes = this.#fetch(range)
      bytes.catch(() => {}) // The reader gets the error when it awaits the part.
      this.#parts.push({ ...range, bytes })
    }
    return this.#parts[0]
  }

  /** `drop` releases the part that `first` returned. */
  drop(): void {
    this.#parts.shift()
  }
}
