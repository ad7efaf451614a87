import { eventOf, type OmahaEvent } from '../../omaha/events.ts'

export type Fate = 'good' | 'fell-back' | 'vanished' | 'not-installed'

export interface FakeSettings {
  /** Returns the next number below 1 from a seeded sequence. */
  random: () => number
  fate: (version: string) => Fate
  pollMs: number
  downloadMs: number
  /** Until an installed version is started. */
  restartMs: number
  /** The beginning of its boot IDs; by default the machine's ID. */
  bootPrefix?: string
}

export interface FakeRequest {
  version: string
  bootId: string
  isCheck: boolean
  events: OmahaEvent[]
}

const FELL_BACK = 44
const BOOT_INTERFACE = 1113

/**
 * `FakeMachine` checks for updates and reports them without installing anything. `request` returns its next request.
 * `answered` takes the response and returns the delay until the next request, or undefined if none follows.
 */
export class FakeMachine {
  readonly id: string
  version: string
  readonly #settings: FakeSettings
  #boot = 0
  #events: OmahaEvent[] = []
  #taking: string | undefined
  #step: 'idle' | 'downloading' | 'downloaded' | 'installed' = 'idle'

  constructor(id: string, version: string, settings: FakeSettings) {
    this.id = id
    this.version = version
    this.#settings = settings
    this.#events = [eventOf('good', { previousVersion: '0.0.0.0' })]
  }

  request(): FakeRequest {
    const isCheck = this.#step === 'idle'
    const bootId = `${this.#settings.bootPrefix ?? this.id}-${this.#boot}`
    return { version: this.version, bootId, isCheck, events: this.#events }
  }

  /** @param offer the version in the answer, if there was one */
  answered(offer: string | undefined): number | undefined {
    this.#events = []
    const { pollMs, downloadMs, restartMs } = this.#settings
    if (this.#step === 'idle') {
      if (offer === undefined) return this.#spread(pollMs)
      this.#taking = offer
      this.#tell('downloading')
      return 0
    }
    if (this.#step === 'downloading') {
      this.#tell('downloaded')
      return this.#spread(downloadMs)
    }
    if (this.#step === 'downloaded') return this.#install(restartMs)
    return this.#restart()
  }

  #install(restartMs: number): number {
    const fate = this.#settings.fate(this.#taking!)
    if (fate === 'not-installed') {
      this.#step = 'idle'
      this.#events = [
        eventOf('failed', { errorCode: BOOT_INTERFACE, reason: 'it needs a newer boot loader' }),
      ]
      return 0
    }
    this.#tell('installed')
    return this.#spread(restartMs)
  }

  #restart(): number | undefined {
    const version = this.#taking!
    const fate = this.#settings.fate(version)
    if (fate === 'vanished') return undefined
    this.#boot += 1
    this.#step = 'idle'
    if (fate === 'good') {
      this.#events = [eventOf('good', { previousVersion: this.version })]
      this.version = version
    } else {
      const reason = 'containerd.service is not active\nMain process exited, code=exited, status=1/FAILURE'
      this.#events = [eventOf('failed', { errorCode: FELL_BACK, reason })]
    }
    return this.#spread(this.#settings.restartMs)
  }

  #tell(step: 'downloading' | 'downloaded' | 'installed'): void {
    this.#step = step
    this.#events = [eventOf(step)]
  }

  /** Adds jitter, so that machines that started together drift apart. */
  #spread(ms: number): number {
    return ms * (0.9 + 0.2 * this.#settings.random())
  }
}
