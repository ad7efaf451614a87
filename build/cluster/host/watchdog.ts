/** `Watchdog` aborts work that makes no progress for a time. Work that goes on has no deadline. */
export class Watchdog {
  readonly #controller = new AbortController()
  readonly signal = this.#controller.signal
  readonly #beganAt = performance.now()
  readonly #limitMs: number
  readonly #timer: NodeJS.Timeout | undefined

  constructor(limitMs: number) {
    this.#limitMs = limitMs
    if (Number.isFinite(limitMs)) this.#timer = setTimeout(() => this.#controller.abort(), limitMs).unref()
  }

  /** Notes some progress. */
  readonly reset = (): void => void this.#timer?.refresh()

  /** Returns the end of a sentence that begins with the name of the work. */
  describe(): string {
    const ranS = Math.round((performance.now() - this.#beganAt) / 1000)
    return `has run for ${ranS} s, and made no progress in the last ${this.#limitMs / 1000} s`
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#timer)
  }
}
