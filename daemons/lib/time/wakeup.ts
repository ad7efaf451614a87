import type { Clock } from './clock.ts'

/** `Wakeup` wakes one loop. Requests that arrive while the loop is busy are merged into one. */
export class Wakeup {
  #isRequested = false
  #wake: (() => void) | undefined

  /** Wakes the loop, now or when it next waits. */
  request(): void {
    this.#isRequested = true
    this.#wake?.()
  }

  /** `isRequested` says whether a wakeup was requested since the loop last waited. */
  get isRequested(): boolean {
    return this.#isRequested
  }

  /** Waits for a request, for at most `ms`. */
  async wait(clock: Clock, ms: number, signal: AbortSignal): Promise<void> {
    if (!this.#isRequested && !signal.aborted) {
      const done = new AbortController()
      await Promise.race([
        clock.sleep(ms, AbortSignal.any([signal, done.signal])),
        new Promise<void>(resolve => {
          this.#wake = resolve
        }),
      ])
      done.abort()
      this.#wake = undefined
    }
    this.#isRequested = false
  }
}
