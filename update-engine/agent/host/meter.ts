import { collectGarbage } from '#lib/host/collect.ts'

/** Garbage is collected each time this many bytes have been fetched, to free earlier buffers. */
const COLLECT_BYTES = 8 * 1024 * 1024

/** `Meter` counts the bytes that come from all mirrors, keeps the rate limit, and does the waiting. */
export class Meter {
  readonly #rate: number
  readonly #pause: (ms: number) => Promise<unknown>
  /** A pause counts in full even if it ends early, as timers and those of tests do. */
  #aheadMs = 0
  /** The rate limit allows the next bytes at this time. */
  #freeAt = 0
  fetched = 0

  /** @param rate bytes per second; 0 means unlimited */
  constructor(rate: number, pause: (ms: number) => Promise<unknown>) {
    this.#rate = rate
    this.#pause = pause
  }

  /** Milliseconds on a clock that never steps back. */
  get now(): number {
    return performance.now() + this.#aheadMs
  }

  async pause(ms: number): Promise<void> {
    const end = this.now + ms
    await this.#pause(ms)
    this.#aheadMs += Math.max(0, end - this.now)
  }

  async keepRate(): Promise<void> {
    const wait = this.#freeAt - this.now
    if (wait > 0) await this.pause(wait)
  }

  count(bytes: number): void {
    if (Math.floor((this.fetched + bytes) / COLLECT_BYTES) > Math.floor(this.fetched / COLLECT_BYTES))
      collectGarbage()
    this.fetched += bytes
    if (this.#rate > 0) this.#freeAt = Math.max(this.#freeAt, this.now) + (bytes / this.#rate) * 1000
  }
}
