import type { Clock } from '../clock.ts'

/** Pauses between attempts at a unit that could not be loaded or started. */
const PAUSE_MS_MIN = 1_000
const PAUSE_MS_MAX = 60_000

interface Trouble {
  message: string
  /** The hash of the text that failed. */
  hash: string
  /** The restart demand at the time of the failure; `''` for none. */
  demand: string
  attempts: number
  retryAt: number
}

/** `Troubles` tracks the units for which a step failed, and when each may be retried. */
export class Troubles {
  readonly #clock: Clock
  readonly #byName = new Map<string, Trouble>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Returns the last error message of a unit. */
  message(name: string): string | undefined {
    return this.#byName.get(name)?.message
  }

  /** Returns each unit with the hash of the text that failed, and the error message. */
  entries(): { name: string; hash: string; message: string }[] {
    return [...this.#byName].map(([name, { hash, message }]) => ({ name, hash, message }))
  }

  /** Records a failure. A new text or a new restart demand resets the backoff. */
  add(name: string, message: string, hash: string, demand = ''): void {
    const known = this.#byName.get(name)
    const attempts = (known?.hash === hash && known.demand === demand ? known.attempts : 0) + 1
    const pauseMs = Math.min(PAUSE_MS_MIN * 2 ** (attempts - 1), PAUSE_MS_MAX)
    this.#byName.set(name, { message, hash, demand, attempts, retryAt: this.#clock.now() + pauseMs })
  }

  clear(name: string): void {
    this.#byName.delete(name)
  }

  /** Forgets units that are not wanted here any more. */
  keepOnly(names: { has(name: string): boolean }): void {
    for (const name of this.#byName.keys()) if (!names.has(name)) this.#byName.delete(name)
  }

  /** @param hash of the text that is to be tried */
  mayTry(name: string, hash: string, demand = ''): boolean {
    const trouble = this.#byName.get(name)
    if (trouble === undefined || trouble.hash !== hash || trouble.demand !== demand) return true
    return trouble.retryAt <= this.#clock.now()
  }

  /** Time until the first of them may be tried, at most `otherwiseMs`. */
  nextMs(otherwiseMs: number): number {
    let ms = otherwiseMs
    for (const { retryAt } of this.#byName.values())
      ms = Math.min(ms, Math.max(0, retryAt - this.#clock.now()))
    return ms
  }
}
