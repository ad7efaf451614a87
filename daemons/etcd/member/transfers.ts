import type { Raft } from '../raft/raft.ts'
import type { MemberId } from '../raft/types.ts'
import type { Moment } from './effects.ts'
import { Failure } from './service.ts'

/** A request that waits for a leadership transfer. */
interface Waiting {
  to: MemberId
  done: (failure: Failure | undefined) => void
  untilMs: number
}

export interface TransfersNeeds {
  id: MemberId
  raft: Pick<Raft, 'leader' | 'members' | 'transfer'>
  moment: Pick<Moment, 'nowMs' | 'peers'>
  electionMs: number
  /** `hangsAt` tells whether a member's disk hangs. Such a member could not save its own vote. */
  hangsAt?: (id: MemberId) => boolean
}

/** Hands leadership over (thesis, 3.10). */
export class Transfers {
  readonly #needs: TransfersNeeds
  #waiting: Waiting[] = []

  constructor(needs: TransfersNeeds) {
    this.#needs = needs
  }

  start(to: MemberId, done: (failure: Failure | undefined) => void): void {
    const { raft, moment, electionMs } = this.#needs
    const started = raft.transfer(to)
    if (started === 'started') this.#waiting.push({ to, done, untilMs: moment.nowMs + electionMs })
    else done(started === 'alreadyLeader' ? undefined : new Failure('cancelled', true))
  }

  /**
   * Hands leadership to the voter that has most of the log; answers when that has worked or not.
   *
   * @returns whether a recently active voter was found
   */
  stepAside(done: () => void): boolean {
    const successor = this.#successor()
    if (successor === undefined) done()
    else this.start(successor, done)
    return successor !== undefined
  }

  #successor(): MemberId | undefined {
    // Raft resets `active` every election timeout, so the connection state fills the gap.
    const connected = new Set(
      this.#needs.moment.peers.filter(({ activeSinceMs }) => activeSinceMs > 0).map(({ id }) => id),
    )
    const others = this.#needs.raft
      .members()
      .filter(({ id, voter, active }) => voter && (active || connected.has(id)) && id !== this.#needs.id)
      .filter(({ id }) => this.#needs.hangsAt?.(id) !== true)
      .toSorted((a, b) => Number(b.active) - Number(a.active) || b.match - a.match)
    return others[0]?.id
  }

  /** Another member leads now, or nobody. */
  leaderChanged(): void {
    const { leader } = this.#needs.raft
    if (leader === '' || this.#waiting.length === 0) return
    const waiting = this.#waiting
    this.#waiting = waiting.filter(({ to }) => to !== leader)
    for (const { to, done } of waiting) if (to === leader) done(undefined)
  }

  /** `expire` fails transfers that take too long. */
  expire(): void {
    if (this.#waiting.length === 0) return
    const { nowMs } = this.#needs.moment
    const late = this.#waiting.filter(({ untilMs }) => untilMs <= nowMs)
    this.#waiting = this.#waiting.filter(({ untilMs }) => untilMs > nowMs)
    for (const { done } of late) done(new Failure('timeout', false))
  }

  /** `end` fails all pending transfers. */
  end(): void {
    const waiting = this.#waiting
    this.#waiting = []
    for (const { done } of waiting) done(new Failure('stopped', false))
  }
}
