import { Status } from '#lib/grpc/status.ts'
import type { LeaseId } from '../../../../daemons/etcd/mvcc/types.ts'
import { Violation } from '../../check/violation.ts'
import type { Paths } from '../paths.ts'
import type { Ledger, Step } from './ledger.ts'

/** A lease ends within its TTL, an election timeout and this much. */
const LATE_MS_MAX = 2000
/** A member works on a request for two election timeouts and this much. */
const REQUEST_MS = 5000

/** `LeaseTiming` holds the times of a run that bound the life of a lease. */
export interface LeaseTiming {
  /** The true time, in milliseconds. */
  nowMs(): number
  electionMs: number
  /** Clocks go faster by up to this part, and leases are shorter by as much. */
  clockDrift: number
}

/** A `Reign` describes a leader that has applied an entry of its own term. */
export interface Reign {
  term: number
  lastIndex: number
  applied: number
}

interface Life {
  readonly ttlMs: number
  /** The lease was promised until then, by its grant or by a renewal that was answered. */
  promisedMs: number
  /** No leader has reset the lease after this time, apart from renewals that are still open. */
  touchedMs: number
  openRenewals: number
  isRevoked: boolean
  ended: { atMs: number; position: number } | undefined
  /** The leader's log up to here had to hold the revocation. */
  dueIndex: number | undefined
}

/** `LeaseChecker` checks in true time that no lease ends early, and that none outlives a calm cluster's bound. */
export class LeaseChecker {
  readonly #ledger: Ledger
  readonly #timing: LeaseTiming
  readonly #paths: Paths
  readonly #lives = new Map<LeaseId, Life>()
  #calm: { term: number; sinceMs: number } | undefined

  constructor(ledger: Ledger, timing: LeaseTiming, paths: Paths) {
    this.#ledger = ledger
    this.#timing = timing
    this.#paths = paths
    ledger.onStep(step => this.#applied(step))
  }

  /** `granting` notes the call that asks for a lease. No id may be used twice. */
  granting(id: LeaseId, ttlSeconds: number): void {
    const ttlMs = ttlSeconds * 1000
    const nowMs = this.#timing.nowMs()
    this.#lives.set(id, {
      ttlMs,
      promisedMs: this.#promise(nowMs, ttlMs),
      touchedMs: nowMs,
      openRenewals: 0,
      isRevoked: false,
      ended: undefined,
      dueIndex: undefined,
    })
  }

  /** `revoking` notes that the owner gives a lease up, so that it may end at any time. */
  revoking(id: LeaseId): void {
    this.#lives.get(id)!.isRevoked = true
  }

  /** `renewing` notes a renewal of a lease that was granted, and returns the function that takes the answered TTL. */
  renewing(id: LeaseId): (ttlSeconds: number) => void {
    const life = this.#lives.get(id)!
    const sentMs = this.#timing.nowMs()
    const { position } = this.#ledger
    life.openRenewals += 1
    life.touchedMs = sentMs
    return ttlSeconds => {
      life.openRenewals -= 1
      life.touchedMs = this.#timing.nowMs()
      if (ttlSeconds <= 0) {
        this.reportedGone(id)
        return
      }
      this.#paths.fired('lease-renewed')
      if (life.ended !== undefined && life.ended.position <= position)
        throw new Violation('lease-ends', `lease ${id} is renewed after its end`)
      life.promisedMs = Math.max(life.promisedMs, this.#promise(sentMs, life.ttlMs))
      if (life.ended !== undefined) this.#checkKept(id, life.ended.atMs, 'had ended')
    }
  }

  /** `reportedGone` takes a member's answer that a lease has expired. */
  reportedGone(id: LeaseId): void {
    this.#checkKept(id, this.#timing.nowMs(), 'is called expired')
  }

  /** `look` runs now and then after all faults have ended, with the leader if there is one. */
  look(reign: Reign | undefined): void {
    const { electionMs } = this.#timing
    const nowMs = this.#timing.nowMs()
    if (reign?.term !== this.#calm?.term) {
      this.#calm = reign && { term: reign.term, sinceMs: nowMs }
      for (const life of this.#lives.values()) life.dueIndex = undefined
    }
    if (reign === undefined) return
    for (const id of this.#ledger.state.leases.keys()) {
      const life = this.#lives.get(id)!
      const openMs = life.openRenewals > 0 ? REQUEST_MS + 2 * electionMs : 0
      const sinceMs = Math.max(life.touchedMs, this.#calm!.sinceMs) + openMs
      const isLate = nowMs > sinceMs + life.ttlMs + electionMs + LATE_MS_MAX
      // A slow network may take long to commit, so the bound holds for the proposal.
      life.dueIndex = isLate ? (life.dueIndex ?? reign.lastIndex) : undefined
      if (life.dueIndex !== undefined && reign.applied >= life.dueIndex)
        throw new Violation(
          'lease-ends',
          `lease ${id} of ${life.ttlMs} ms lives after ${Math.round(nowMs - sinceMs)} ms under one leader`,
        )
    }
  }

  #applied({ change, outcome, position }: Step): void {
    if (outcome instanceof Status || (change.type !== 'grant' && change.type !== 'revoke')) return
    const life = this.#lives.get(change.id)!
    const atMs = this.#timing.nowMs()
    life.touchedMs = atMs
    if (change.type === 'grant') return
    life.ended = { atMs, position }
    if (!life.isRevoked) this.#paths.fired('lease-expired')
    this.#checkKept(change.id, atMs, 'ends')
  }

  #checkKept(id: LeaseId, atMs: number, what: string): void {
    const { isRevoked, promisedMs, ttlMs } = this.#lives.get(id)!
    if (isRevoked || atMs >= promisedMs) return
    throw new Violation(
      'lease-alive',
      `lease ${id} of ${ttlMs} ms ${what} ${Math.ceil(promisedMs - atMs)} ms early`,
    )
  }

  #promise(sentMs: number, ttlMs: number): number {
    return sentMs + ttlMs / (1 + this.#timing.clockDrift)
  }
}
