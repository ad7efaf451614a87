// Simulated time, and processes that can be paused and killed at any await.

export const MINUTE = 60_000

/** `Time` runs events in order, and lets all promises settle between two of them. */
export class Time {
  now = 0
  /** The latest first. */
  readonly #events: { at: number; run(): void }[] = []

  after(ms: number, run: () => void): void {
    const at = this.now + Math.max(0, ms)
    const place = this.#events.findLastIndex(event => event.at > at)
    this.#events.splice(place + 1, 0, { at, run })
  }

  /** Returns after `ms`, or as soon as `isDone` holds. That is asked after each event. */
  async pass(ms: number, isDone: () => boolean): Promise<boolean> {
    for (const endAt = this.now + ms; ;) {
      await new Promise(setImmediate)
      if (isDone()) return true
      const event = this.#events.at(-1)
      if (event === undefined || event.at > endAt) {
        this.now = endAt
        return isDone()
      }
      this.now = this.#events.pop()!.at
      event.run()
    }
  }
}

/** `Hardware` has a machine's two clocks, which drift, and can be paused. */
export class Hardware {
  isPaused = false
  readonly #time: Time
  readonly #rate: number
  readonly #waiting: (() => void)[] = []
  /** The time that the uptime has missed during pauses. */
  #lost = 0
  #stoppedAt: number | undefined

  constructor(time: Time, rate: number) {
    this.#time = time
    this.#rate = rate
  }

  get uptime(): number {
    return ((this.#stoppedAt ?? this.#time.now) - this.#lost) * this.#rate
  }

  get rtc(): number {
    return this.#time.now * this.#rate
  }

  /** Some hypervisors stop the uptime too. */
  pause(stopsUptime: boolean): void {
    if (!this.isPaused && stopsUptime) this.#stoppedAt = this.#time.now
    this.isPaused = true
  }

  resume(): void {
    this.#lost += this.#time.now - (this.#stoppedAt ?? this.#time.now)
    this.#stoppedAt = undefined
    this.isPaused = false
    for (const run of this.#waiting.splice(0)) this.#time.after(0, run)
  }

  after(ms: number, run: () => void): void {
    const attempt = (): void => void (this.isPaused ? this.#waiting.push(attempt) : run())
    this.#time.after(ms / this.#rate, attempt)
  }
}

/** `Process` never goes on once it is dead. */
export class Process {
  isDead = false
  readonly clock
  readonly #hardware: Hardware

  constructor(hardware: Hardware) {
    this.#hardware = hardware
    this.clock = {
      now: () => hardware.uptime,
      sleep: (ms: number, signal?: AbortSignal) => this.sleep(ms, signal),
    }
  }

  async awake(): Promise<void> {
    if (this.isDead || this.#hardware.isPaused) await this.sleep(0)
  }

  async sleep(ms: number, signal?: AbortSignal): Promise<void> {
    await new Promise<void>(resolve => {
      signal?.addEventListener('abort', () => resolve(), { once: true })
      this.#hardware.after(ms, resolve)
    })
    // A promise that all shared would keep each dead process in memory.
    if (this.isDead) await new Promise(() => {})
  }
}
