import type { PeerStatistics } from './service.ts'

/**
 * `MemberClock` gives the wall clock that most members agree on, from which `StoreClock` starts. It tracks each wall
 * clock as an offset from this member's monotonic clock, so a single clock that jumps is outvoted. That includes the
 * leader's own, after a suspend or before its time server is found.
 *
 * The original takes the leader's clock. After a suspend, keys there live longer by the time that the machine slept,
 * and all expire at once when its clock is corrected.
 */
export class MemberClock {
  #aheadMs: number

  /**
   * @param nowMs monotonic time
   * @param wallMs since 1970
   */
  constructor(nowMs: number, wallMs: number) {
    this.#aheadMs = wallMs - nowMs
  }

  /**
   * `adjust` recomputes the offset from the current clocks.
   *
   * @param others the known offsets of other members' wall clocks from `nowMs`
   */
  adjust(nowMs: number, wallMs: number, others: readonly number[]): void {
    this.#aheadMs = agreedMs(wallMs - nowMs, others)
  }

  /** Whole milliseconds since 1970. */
  wallMs(nowMs: number): number {
    return Math.floor(nowMs + this.#aheadMs)
  }
}

/** `clocksOf` returns the known offsets of the peers' wall clocks from this member's monotonic clock. */
export function clocksOf(peers: readonly PeerStatistics[]): number[] {
  return peers.map(({ clockAheadMs }) => clockAheadMs).filter(aheadMs => aheadMs !== undefined)
}

/** `middleOf` returns the two middle values of a list that is not empty. They are the same if its length is odd. */
export function middleOf(values: readonly number[]): [low: number, high: number] {
  const all = values.toSorted((a, b) => a - b)
  return [all[Math.floor((all.length - 1) / 2)]!, all[Math.floor(all.length / 2)]!]
}

/** `agreedMs` returns the median. Between two middle values, it picks the point nearest to `own`. It is pure. */
export function agreedMs(own: number, others: readonly number[]): number {
  const [low, high] = middleOf([own, ...others])
  return Math.min(Math.max(own, low), high)
}
