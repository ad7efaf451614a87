import type { Status } from '../status.ts'
import type { Store } from './store.ts'

const SAVE_STATUS_MS = 1000

/** `StatusBoard` holds the agent's status, announces its changes, and saves it for the agent's next process. */
export class StatusBoard {
  readonly #store: Store
  readonly #changed: (status: Status) => void
  #status: Status
  #savedAt = 0

  constructor(store: Store, status: Status, changed: (status: Status) => void) {
    this.#store = store
    this.#status = status
    this.#changed = changed
  }

  get status(): Status {
    return this.#status
  }

  async set(change: Partial<Status>): Promise<void> {
    this.#status = { ...this.#status, ...change }
    this.#changed(this.#status)
    await this.#store.saveStatus(this.#status)
  }

  /** `note` works like `set` for frequent changes: it announces each per cent, and saves only periodically. */
  note(change: Partial<Status>): void {
    const before = this.#status
    this.#status = { ...before, ...change }
    const hasMoved = Math.floor(before.progress * 100) !== Math.floor(this.#status.progress * 100)
    if (before.operation !== this.#status.operation || hasMoved) this.#changed(this.#status)
    if (performance.now() - this.#savedAt < SAVE_STATUS_MS) return
    this.#savedAt = performance.now()
    void this.#store.saveStatus(this.#status).catch(() => {}) // The next write may succeed.
  }
}
