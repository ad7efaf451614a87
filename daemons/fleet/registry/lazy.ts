import type { Clock } from '../clock.ts'
import { Mirror, type MirrorOptions, type OnChange } from './mirror.ts'

/** The mirror stops after this long without a reader. */
const IDLE_MS = 60_000

/**
 * `LazyMirror` runs a mirror only while it has readers. Unit states change all the time, and a machine that gets no
 * requests for them need not watch them.
 */
export class LazyMirror {
  readonly #options: MirrorOptions
  readonly #clock: Clock
  #mirror: Mirror | undefined
  #ending = new AbortController()
  #usedAt = 0
  #held = 0

  constructor(options: MirrorOptions) {
    this.#options = options
    this.#clock = options.clock
  }

  /** The mirrored directory. */
  get directory(): string {
    return this.#options.directory
  }

  /** Returns the mirror once it has reached `index`, or undefined if the store does not answer in time. */
  async at(index: number, waitMs: number): Promise<Mirror | undefined> {
    this.#usedAt = this.#clock.now()
    const mirror = this.#mirror ?? this.#begin()
    return (await mirror.reached(index, waitMs)) ? mirror : undefined
  }

  /** Calls the listener on changes, and keeps the mirror running, until the returned function is called. */
  onChange(listener: OnChange): () => void {
    const mirror = this.#mirror ?? this.#begin()
    const forget = mirror.onChange(listener)
    this.#held++
    return () => {
      this.#held--
      this.#usedAt = this.#clock.now()
      forget()
    }
  }

  /** Marks the copy as stale and reloads it. */
  reread(): void {
    this.#mirror?.reread()
  }

  close(): void {
    this.#ending.abort()
    this.#mirror = undefined
  }

  #begin(): Mirror {
    const mirror = new Mirror(this.#options)
    this.#mirror = mirror
    this.#ending = new AbortController()
    const { signal } = this.#ending
    void mirror.run(signal)
    void this.#endWhenIdle(signal)
    return mirror
  }

  async #endWhenIdle(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await this.#clock.sleep(IDLE_MS, signal)
      if (this.#held === 0 && this.#clock.now() - this.#usedAt >= IDLE_MS) this.close()
    }
  }
}
