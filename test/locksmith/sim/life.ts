import type { LockStore } from '../../../daemons/locksmith/core/lock.ts'

const NEVER = new Promise<never>(() => {})

/**
 * `Life` is one run of a daemon. The daemon may die before or after any call, and none of its pending work continues.
 */
export class Life {
  isOver = false
  readonly #over = Promise.withResolvers<void>()
  #left: number
  readonly #onDeath: () => void

  /** @param calls after which it dies; half a call more and it dies before what the next one does */
  constructor(calls: number, onDeath: () => void) {
    this.#left = calls
    this.#onDeath = onDeath
  }

  /** Resolves when it is over. */
  get over(): Promise<void> {
    return this.#over.promise
  }

  /** Ends it from outside. */
  end(): void {
    this.isOver = true
    this.#over.resolve()
  }

  /** Does something for the daemon. */
  async pass<T>(work: () => Promise<T> | T): Promise<T> {
    this.#count()
    if (this.isOver) return await NEVER
    try {
      return await work()
    } finally {
      this.#count()
      if (this.isOver) await NEVER
    }
  }

  /** A store as this life reaches it. */
  store(keys: LockStore): LockStore {
    return {
      get: (...args) => this.pass(() => keys.get(...args)),
      set: (...args) => this.pass(() => keys.set(...args)),
      create: (...args) => this.pass(() => keys.create(...args)),
      delete: (...args) => this.pass(() => keys.delete(...args)),
    }
  }

  #count(): void {
    this.#left -= 0.5
    if (this.#left > 0 || this.isOver) return
    this.end()
    this.#onDeath()
  }
}
