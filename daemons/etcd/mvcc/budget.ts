import type { Env } from '../env.ts'
import type { Limits } from './limits.ts'

/** Reading a value costs about as much as looking at so many records in memory. */
const VISITS_PER_READ = 32
/** Reads from a cold disk block the process, so a slice also ends after this time. */
const SLICE_MS_MAX = 10
const READS_PER_CHECK = 16
/** The cost of a `KeyValue` that shares its key with the index. */
const VISITS_PER_COPY = 2
const COPY_BYTES = 80

/** A `Sliced` job yields whenever its budget is spent. */
export type Sliced<T> = Generator<void, T, void>

/** A `Budget` measures one slice of a long job. */
export class Budget {
  /** The memory that the records of all slices take. */
  totalBytes = 0
  #claimedBytes = 0
  readonly #limits: Limits
  readonly #clock: Pick<Env, 'now'>
  #visits = 0
  #reads = 0
  #bytes = 0
  #firstCheckMs = 0
  #isLate = false

  constructor(limits: Limits, clock: Pick<Env, 'now'>) {
    this.#limits = limits
    this.#clock = clock
  }

  get isSpent(): boolean {
    const { sliceRecords, sliceBytes } = this.#limits
    return (
      this.#reads + this.#visits / VISITS_PER_READ >= sliceRecords ||
      this.#bytes >= sliceBytes ||
      this.#isLate
    )
  }

  /** `claim` counts bytes towards the job's answer before they are read, and returns false if it gets too large. */
  claim(bytes: number): boolean {
    this.#claimedBytes += bytes
    return this.#claimedBytes <= this.#limits.answerBytes
  }

  /** `restart` begins another job. */
  restart(): void {
    this.totalBytes = 0
    this.#claimedBytes = 0
  }

  visit(records: number): void {
    this.#visits += records
  }

  /** `copy` counts a record that is answered from memory, without its value. */
  copy(): void {
    this.totalBytes += COPY_BYTES
    this.#visits += VISITS_PER_COPY
  }

  read(bytes: number): void {
    this.totalBytes += bytes
    this.#bytes += bytes
    this.#reads += 1
    if (this.#reads % READS_PER_CHECK !== 0) return
    const nowMs = this.#clock.now()
    if (this.#reads === READS_PER_CHECK) this.#firstCheckMs = nowMs
    this.#isLate = nowMs - this.#firstCheckMs >= SLICE_MS_MAX
  }

  refill(): void {
    this.#visits = 0
    this.#reads = 0
    this.#bytes = 0
    this.#isLate = false
  }
}
