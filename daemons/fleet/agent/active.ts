import type { Clock } from '../clock.ts'
import type { Log } from '../log.ts'
import { reason } from '../registry/mirror.ts'
import type { UnitManager } from '../systemd/manager.ts'
import { Wakeup } from '../wakeup.ts'

export interface ActiveListOptions {
  systemd: Pick<UnitManager, 'statuses' | 'onChange'>
  clock: Clock
  log: Log
  /** Returns the names of the agent's units, or undefined until it has adopted those of an earlier daemon. */
  held: () => Iterable<string> | undefined
  /** Replaces the list. */
  write: (text: string) => Promise<void>
}

/** The interval for polling systemd, in case it did not signal a change. */
const ASK_MS = 30_000
const RETRY_MS = 5_000
/** Changes that come together are written together. */
const GATHER_MS = 200
/** A service that reloads goes on serving. */
const ACTIVE = new Set(['active', 'reloading', 'refreshing'])

/**
 * `ActiveList` writes the names of fleet's active services on this machine, a line each. meshd makes DNS names of
 * them. It has a loop of its own, because the reporter waits for the store and names must work without one.
 */
export class ActiveList {
  readonly #options: ActiveListOptions
  readonly #wakeup = new Wakeup()
  #written: string | undefined
  #isFailing = false

  constructor(options: ActiveListOptions) {
    this.#options = options
  }

  /** Requests an update, because the agent's units have changed. */
  wake(): void {
    this.#wakeup.request()
  }

  /** Runs until the signal ends it. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, systemd } = this.#options
    const forget = systemd.onChange(() => this.wake())
    while (!signal.aborted) {
      await this.update()
      await this.#wakeup.wait(clock, this.#isFailing ? RETRY_MS : ASK_MS, signal)
      await clock.sleep(GATHER_MS, signal)
    }
    forget()
  }

  /** Writes the list if it has changed. It never rejects: only the first of a row of failures is logged. */
  async update(): Promise<void> {
    const { systemd, log, held, write } = this.#options
    const names = held()
    if (names === undefined) return
    try {
      const services = [...names].filter(name => name.endsWith('.service')).sort()
      const statuses = services.length === 0 ? [] : await systemd.statuses(services)
      const text = statuses.map(({ name, active }) => (ACTIVE.has(active) ? `${name}\n` : '')).join('')
      if (text !== this.#written) await write(text)
      this.#written = text
      this.#isFailing = false
    } catch (error) {
      if (!this.#isFailing) log.warn(`could not update the list of active services: ${reason(error)}`)
      this.#isFailing = true
    }
  }
}
