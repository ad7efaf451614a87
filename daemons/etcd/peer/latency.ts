/**
 * Mean and deviation of samples as they come, without keeping them.
 *
 * Source: Welford, "Note on a method for calculating corrected sums of squares and products" (1962).
 */
export class Latency {
  current = 0
  minimum = 0
  maximum = 0
  average = 0
  #count = 0
  #squares = 0

  /** Takes a sample, in milliseconds. */
  add(ms: number): void {
    this.minimum = this.#count === 0 ? ms : Math.min(this.minimum, ms)
    this.maximum = Math.max(this.maximum, ms)
    this.#count += 1
    const away = ms - this.average
    this.average += away / this.#count
    this.#squares += away * (ms - this.average)
    this.current = ms
  }

  get standardDeviation(): number {
    return this.#count === 0 ? 0 : Math.sqrt(this.#squares / this.#count)
  }
}

/**
 * `refineClock` updates how far a peer's wall clock is ahead of our monotonic one. The peer read its clock at some
 * point of the round trip, so the known value stays if it fits. Otherwise a slow pong would look like a step.
 *
 * @param mostMs the peer's clock minus the time of the ping
 */
export function refineClock(knownMs: number, mostMs: number, tripMs: number): number {
  return Math.min(Math.max(knownMs, mostMs - tripMs), mostMs)
}
