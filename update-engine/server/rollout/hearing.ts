import { type Machine, UNDER_WAY } from './model.ts'

/** Every live machine checks in within this time. */
export const ROUND_MS = 60 * 60_000
/** A machine that has missed two checks is absent, and its turn passes on. */
export const ABSENT_MS = 2 * ROUND_MS
/** A machine that is not heard for a day counts as retired. */
export const LIVE_MS = 24 * ROUND_MS
/** A gap of this length between ticks, which are normally a second apart, counts as an interruption. */
const BREAK_MS = 5 * 60_000
/** If so many machines that are not updating all stop asking, the cause lies between them and the server. */
const WITNESSES_MIN = 5
/** Machines check every 40 to 50 minutes. */
const MISSED_MS = 52 * 60_000
/** If this share of those machines has missed a check, the server may have been out of reach for a moment. */
const MISSED_RATIO = 0.01

/**
 * `Hearing` knows when the server could not hear its machines: it was down, its clock stepped, or no request reached
 * it. The silence of a machine in such a time says nothing.
 */
export class Hearing {
  /** How many machines that are not updating were heard in the last round of checks. */
  #witnesses = 0
  #isInDoubt = false
  #since = 0
  /** The last moment before the break that ended at `#since`. */
  #brokeAt = 0
  #heardAt = 0
  #tickedAt = 0

  /** The server starts. @param heardAt the time of the last request that it had stored */
  start(heardAt: number, now: number): void {
    this.#since = this.#tickedAt = now
    this.#brokeAt = this.#heardAt = Math.min(heardAt, now)
  }

  /** A request arrives. */
  hear(now: number): void {
    if (this.#isCutOff(now)) this.#break(this.#heardAt, now)
    this.#heardAt = now
  }

  /** Returns whether the clock was set back. */
  tick(now: number): boolean {
    const last = this.#tickedAt
    this.#tickedAt = now
    if (Math.abs(now - last) > BREAK_MS) this.#break(last, now)
    if (now >= last) return false
    this.#since = Math.min(this.#since, now)
    this.#brokeAt = Math.min(this.#brokeAt, now)
    this.#heardAt = Math.min(this.#heardAt, now)
    return true
  }

  /** Infers from the machines that are not updating whether requests get through. */
  consult(machines: Iterable<Machine>, now: number): void {
    let [witnesses, missed] = [0, 0]
    for (const { state, lastSeen } of machines) {
      if (UNDER_WAY.has(state) || state === 'silent') continue
      if (this.#heardAt - lastSeen < ROUND_MS) witnesses += 1
      if (now - lastSeen >= MISSED_MS && now - lastSeen < ABSENT_MS) missed += 1
    }
    this.#witnesses = witnesses
    this.#isInDoubt = Math.max(witnesses, missed) >= WITNESSES_MIN && missed > witnesses * MISSED_RATIO
  }

  /** The minutes until a machine counts as silent. While others miss checks too, it may miss two. */
  patience(silentMinutes: number): number {
    return this.#isInDoubt ? Math.max(silentMinutes, ABSENT_MS / 60_000) : silentMinutes
  }

  /** Since when the server has listened without a break. */
  since(now: number): number {
    return this.#isCutOff(now) ? now : this.#since
  }

  /** The last moment at which a request is known to have been able to arrive. */
  reachedAt(now: number): number {
    return this.#witnesses >= WITNESSES_MIN ? Math.min(this.#heardAt, now) : now
  }

  /** The time up to which a machine's absence counts. After a break, each gets one round to check in. */
  until(now: number): number {
    return now - this.#since < ROUND_MS ? Math.min(this.#brokeAt, now) : this.reachedAt(now)
  }

  /** For how long the server has run while no request could reach it; above 0 from a start until the first request. */
  deafMs(now: number): number {
    const reachedAt = this.reachedAt(now)
    return reachedAt < this.#since || this.#isCutOff(now) ? now - Math.max(reachedAt, this.#since) + 1 : 0
  }

  #isCutOff(now: number): boolean {
    return now - this.reachedAt(now) > ROUND_MS
  }

  #break(from: number, now: number): void {
    if (from - this.#since >= ROUND_MS) this.#brokeAt = from
    this.#since = now
  }
}
