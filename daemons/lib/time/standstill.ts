import type { Clock } from './clock.ts'

/** The work is measured this often within the limit. */
const SAMPLES = 20

/** `Standstill` bounds the time that work goes without progress, and not its whole time. Its owner disposes of it. */
export class Standstill implements Disposable {
  readonly #clock: Clock
  readonly #stalled = new AbortController()
  readonly #disposed = new AbortController()
  #progressAt: number

  /** @param measure returns a number that changes while the work goes on, such as the size of its file */
  constructor(clock: Clock, limitMs: number, measure?: () => Promise<number>) {
    this.#clock = clock
    this.#progressAt = clock.now()
    void this.#watch(limitMs, measure)
  }

  /** It aborts when the work has made no progress for the limit. */
  get signal(): AbortSignal {
    return this.#stalled.signal
  }

  noteProgress(): void {
    this.#progressAt = this.#clock.now()
  }

  [Symbol.dispose](): void {
    this.#disposed.abort()
  }

  async #watch(limitMs: number, measure: (() => Promise<number>) | undefined): Promise<void> {
    const { signal } = this.#disposed
    for (let last = 0; this.#clock.now() - this.#progressAt < limitMs;) {
      await this.#clock.sleep(limitMs / SAMPLES, signal)
      if (signal.aborted) return
      const amount = (await measure?.().catch(() => last)) ?? last
      if (amount !== last) this.noteProgress()
      last = amount
    }
    if (!signal.aborted) this.#stalled.abort()
  }
}
