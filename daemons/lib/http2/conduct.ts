import { ConnectionError, ERROR } from './frame.ts'
import type { Http2Limits } from './limits.ts'

const SECOND_MS = 1000
/** The values of Go's gRPC: the early pings that it forgives, and the gap that it demands without streams. */
const STRIKES_MAX = 2
const IDLE_PING_GAP_MS = 2 * 3_600_000

/**
 * `Conduct` counts the frames that cost the server work without being requests.
 *
 * Honest clients send chores in bursts, as when they cancel all their watches. So too many chores only slow a client down,
 * while too many oddities or pings end its connection.
 */
export class Conduct {
  readonly #limits: Http2Limits
  #secondEndsAt = 0
  #chores = 0
  #oddities = 0
  #pingedAt = Number.NEGATIVE_INFINITY
  #strikes = 0

  constructor(limits: Http2Limits) {
    this.#limits = limits
  }

  /** The client has used up this second. It is read again at `secondEndsAt`. */
  get isThrottled(): boolean {
    return this.#chores >= this.#limits.choresPerSecondMax
  }

  get secondEndsAt(): number {
    return this.#secondEndsAt
  }

  /** `advance` begins a new second if the last one is over. */
  advance(now: number): void {
    if (now < this.#secondEndsAt) return
    this.#secondEndsAt = now + SECOND_MS
    this.#chores = 0
    this.#oddities = 0
  }

  addChores(count: number): void {
    this.#chores += count
  }

  /** @throws ConnectionError */
  addOddity(): void {
    if (++this.#oddities > this.#limits.odditiesPerSecondMax)
      throw new ConnectionError(ERROR.enhanceYourCalm, 'too many SETTINGS or empty frames')
  }

  /**
   * `addPing` judges a client's ping. One that follows HEADERS or DATA of the server is always welcome, because Go's client
   * pings after most answers to size its window.
   *
   * @throws ConnectionError with the text on which gRPC clients ping less often
   */
  addPing(now: number, followsAnswer: boolean, hasStreams: boolean): void {
    const gapMs = now - this.#pingedAt
    const { pingGapMsMin } = this.#limits
    this.#pingedAt = now
    if (followsAnswer) {
      this.#strikes = 0
      return
    }
    this.#chores++
    if (pingGapMsMin === 0 || gapMs >= (hasStreams ? pingGapMsMin : IDLE_PING_GAP_MS)) return
    if (++this.#strikes > STRIKES_MAX) throw new ConnectionError(ERROR.enhanceYourCalm, 'too_many_pings')
  }
}
