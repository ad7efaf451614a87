/**
 * `MemberClock` gives the time by which a leader expires keys: the time that most members agree on. It tracks each wall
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

/** `agreedMs` returns the median. Between two middle values, it picks the point nearest to `own`. It is pure. */
export function agreedMs(own: number, others: readonly number[]): number {
  const all = [own, ...others].sort((a, b) => a - b)
  const low = all[Math.floor((all.length - 1) / 2)]!
  const high = all[Math.floor(all.length / 2)]!
  return Math.min(Math.max(own, low), high)
}
