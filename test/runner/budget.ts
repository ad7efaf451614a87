import { costOf } from './choose.ts'
import type { TestFile } from './discover.ts'

/** Of a bounded run, kept for tests of machines that have to be run again. */
const AGAIN_PART = 0.15

/** The time that a run of tests has. */
export class Budget {
  readonly #totalMs: number
  readonly #now: () => number
  readonly #started: number

  /** @param minutes undefined: as long as it takes */
  constructor(minutes: number | undefined, now: () => number = () => performance.now()) {
    this.#totalMs = minutes === undefined ? Number.POSITIVE_INFINITY : minutes * 60_000
    this.#now = now
    this.#started = now()
  }

  /** `isBounded` is true when the run has a time limit. */
  get isBounded(): boolean {
    return Number.isFinite(this.#totalMs)
  }

  /** Until everything has to end. */
  get leftMs(): number {
    return this.#started + this.#totalMs - this.#now()
  }

  /**
   * Whether a file may begin now.
   *
   * @param pace how many times as long as on an idle host things take
   * @param isAgain it has failed before: the time that was kept is for it
   */
  allows(file: TestFile, pace: number, isAgain = false): boolean {
    const keptMs = isAgain || !this.isBounded ? 0 : this.#totalMs * AGAIN_PART
    return costOf(file) * pace * 1000 <= this.leftMs - keptMs
  }
}
