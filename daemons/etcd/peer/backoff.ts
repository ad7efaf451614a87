const DELAY_MS_MIN = 100
const DELAY_MS_MAX = 1000

/** `Backoff` doubles the retry delay up to a second. Random jitter shortens each delay by up to half. */
export class Backoff {
  #delayMs = DELAY_MS_MIN
  readonly #random: () => number

  /** @param random uniform in [0, 1) */
  constructor(random: () => number) {
    this.#random = random
  }

  /** `next` returns the delay in ms. Jitter keeps members that disconnected together from retrying together. */
  next(): number {
    const delayMs = this.#delayMs
    this.#delayMs = Math.min(DELAY_MS_MAX, delayMs * 2)
    return delayMs * (1 - this.#random() / 2)
  }

  /** `reset` returns to the shortest delay after a success. */
  reset(): void {
    this.#delayMs = DELAY_MS_MIN
  }
}
