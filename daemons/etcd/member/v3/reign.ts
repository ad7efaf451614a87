import type { Change } from '../../mvcc/types.ts'
import type { Raft } from '../../raft/raft.ts'
import { THE_MEMBER } from '../../users/types.ts'
import type { Barriers } from '../barriers.ts'
import type { Moment } from '../effects.ts'
import { encodeV3Command } from './codec.ts'

/** The most answers that wait for the log. Further ones are left out, and their questions come again. */
const WAITING_MAX = 4096

export interface ReignNeeds {
  raft: Raft
  moment: Pick<Moment, 'nowMs'>
  barriers: Pick<Barriers, 'add' | 'isFull'>
}

/**
 * `Reign` does the work that only counts within one term of this leader. Its entries go straight into the log and are
 * never proposed again, because a later leader may have decided otherwise. Its callbacks are dropped when the term ends.
 */
export class Reign {
  readonly #needs: ReignNeeds
  #waiting: { index: number; term: number; then: () => void }[] = []

  constructor(needs: ReignNeeds) {
    this.#needs = needs
  }

  /** `term` is the term in which this member leads and has applied all entries of earlier leaders; otherwise 0. */
  get term(): number {
    const { raft } = this.#needs
    return raft.role === 'leader' && raft.termOf(raft.appliedIndex) === raft.term ? raft.term : 0
  }

  /** `propose` returns whether the change is in the log now. */
  propose(change: Change): boolean {
    return (
      this.term !== 0 && this.#needs.raft.propose(encodeV3Command(0, 0, THE_MEMBER, change)) === 'appended'
    )
  }

  /** `confirm` calls back once a majority has confirmed this leader, and all that was committed before is applied. */
  confirm(then: () => void): void {
    const { raft, barriers, moment } = this.#needs
    const { term } = raft
    if (raft.role !== 'leader' || barriers.isFull) return
    barriers.add(failure => {
      if (failure === undefined && this.term === term) then()
    }, moment.nowMs)
  }

  /** `whenLogApplied` calls back once all entries that the log has now are applied. */
  whenLogApplied(then: () => void): void {
    const { lastIndex, term } = this.#needs.raft
    if (this.#waiting.length < WAITING_MAX) this.#waiting.push({ index: lastIndex, term, then })
  }

  /** `applied` runs at the end of each turn. */
  applied(): void {
    if (this.#waiting.length === 0) return
    const { appliedIndex } = this.#needs.raft
    const current = this.#waiting.filter(({ term }) => term === this.term)
    this.#waiting = current.filter(({ index }) => index > appliedIndex)
    for (const { index, then } of current) if (index <= appliedIndex) then()
  }
}
