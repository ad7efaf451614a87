/**
 * `Stamps` holds the revisions or indexes of a copy's own writes, by which it knows its keys without listing them.
 * They are kept as runs, so a destination that nobody else writes to needs one.
 */
export class Stamps {
  readonly #runs: { first: number; last: number }[] = []

  /** `runs` is the number of runs that are kept. */
  get runs(): number {
    return this.#runs.length
  }

  add(stamp: number): void {
    if (this.has(stamp)) return
    const at = this.#firstAfter(stamp)
    const [before, after] = [this.#runs[at - 1], this.#runs[at]]
    const run = { first: stamp, last: stamp }
    if (after?.first === stamp + 1) run.last = this.#runs.splice(at, 1)[0]!.last
    if (before?.last === stamp - 1) before.last = run.last
    else this.#runs.splice(at, 0, run)
  }

  has(stamp: number): boolean {
    const run = this.#runs[this.#firstAfter(stamp) - 1]
    return run !== undefined && stamp <= run.last
  }

  #firstAfter(stamp: number): number {
    let [low, high] = [0, this.#runs.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#runs[middle]!.first > stamp) high = middle
      else low = middle + 1
    }
    return low
  }
}
