/** `Quota` limits each caller's use per time window, so that no caller takes everything. It reads no clock. */
export class Quota {
  readonly #countMax: number
  readonly #callersMax: number
  readonly #windowMs: number
  readonly #taken = new Map<string, number>()
  #windowEndMs = 0

  /** @param callersMax once this many callers are tracked, new ones are refused until the window ends */
  constructor(countMax: number, windowMs: number, callersMax: number) {
    this.#countMax = countMax
    this.#windowMs = windowMs
    this.#callersMax = callersMax
  }

  /** `take` tells whether the caller is within its limit. */
  take(caller: string, nowMs: number): boolean {
    if (nowMs >= this.#windowEndMs) {
      this.#taken.clear()
      this.#windowEndMs = nowMs + this.#windowMs
    }
    const count = this.#taken.get(caller)
    if (count === undefined && this.#taken.size >= this.#callersMax) return false
    if ((count ?? 0) >= this.#countMax) return false
    this.#taken.set(caller, (count ?? 0) + 1)
    return true
  }
}
