import type { Message } from '../raft/message.ts'
import { majority } from '../raft/quorum.ts'
import type { Raft } from '../raft/raft.ts'
import type { MemberId } from '../raft/types.ts'
import type { Moment } from './effects.ts'
import { Lag } from './lag.ts'
import type { FullOptions } from './options.ts'

/** A call that no write waits for, as of a snapshot, counts as hanging after this many election timeouts. */
const BACKGROUND_TIMEOUTS = 5
/** A leader hands over when its disk is behind the commit for this many times as long as a commit takes. */
const SLOWER_TIMES = 3
/** `PATIENCE_TIMEOUTS_MAX` bounds, in election timeouts, how long slow disks put off a handover or an election. */
const PATIENCE_TIMEOUTS_MAX = 10
/** The memory of a slow commit shrinks to this part with each tick. */
const FADING = 0.98
/** A member whose disk hangs gives Raft one tick in this many, so that the others campaign first. */
const SLOWED_TICKS = 4

export interface StallsNeeds {
  raft: Raft
  options: Pick<FullOptions, 'electionTicks' | 'tickMs'>
  moment?: Pick<Moment, 'isFull'>
}

/**
 * `Stalls` notices disks that hang or are very slow (docs/protocols/etcd.md, "Slow disks"). Raft does not, because
 * heartbeats need no disk. It counts ticks, so that a pause of the process is not taken for a slow disk.
 */
export class Stalls {
  /** The numbers of the last write that Raft has given out, and of the last one that is durable. */
  given = 0
  durable = 0
  readonly #raft: Raft
  readonly #moment: StallsNeeds['moment']
  readonly #electionTicks: number
  readonly #tickMs: number
  readonly #saving = new Lag()
  readonly #committing = new Lag()
  readonly #applying = new Lag()
  /** Entries that a majority holds without this member. */
  readonly #trailing = new Lag()
  /** Leader: the followers that have answered, with the tick of the answer and the state of their disk. */
  readonly #reports = new Map<MemberId, { tick: number; hangs: boolean; isFull: boolean }>()
  /** Leader: too few voters have room for a commit. More puts would use up the room that they keep back for deletes. */
  isMajorityFull = false
  #tick = 0
  #callTicks = 0
  /** Ticks that commits have lately taken. */
  #commitTicks = 0
  /** Candidate: ticks that it still allows for the disks of the voters. */
  #creditTicks = 0

  constructor({ raft, options, moment }: StallsNeeds) {
    this.#moment = moment
    this.#raft = raft
    this.#electionTicks = options.electionTicks
    this.#tickMs = options.tickMs
  }

  /** `savingMs` says how long the oldest write has waited for this member's disk. */
  get savingMs(): number {
    return this.#saving.ticks * this.#tickMs
  }

  /** This member's disk hangs. */
  get hangs(): boolean {
    return this.#saving.ticks >= this.#electionTicks || this.#hangsInBackground
  }

  /** This member's disk hangs, or an entry has waited under a leader for an election timeout, for whatever reason. */
  get isStalled(): boolean {
    return this.hangs || this.#applying.ticks >= this.#electionTicks
  }

  /**
   * Leader: the cluster would do better with another leader. That needs a majority of other voters with working
   * disks, because they must elect one alone. Equally slow disks are not a reason.
   */
  get shouldHandOver(): boolean {
    const timeout = this.#electionTicks
    const isSlower =
      this.#saving.ticks >= timeout && this.#trailing.ticks > SLOWER_TIMES * (this.#commitTicks + 1)
    if (!isSlower && !this.#hangsInBackground) return false
    const { voters } = this.#raft.configuration
    const working = voters.filter(id => {
      const report = this.#reports.get(id)
      return report !== undefined && !report.hangs && this.#tick - report.tick <= timeout
    })
    return working.length >= majority(voters.length)
  }

  /** Leader: `hangsAt` tells whether a follower has reported that its disk hangs. */
  hangsAt(id: MemberId): boolean {
    return this.#reports.get(id)?.hangs === true
  }

  /** `tell` reports this member's disk to the leader, in fields that older versions ignore and leave at 0. */
  tell(message: Message): void {
    if (message.type !== 'heartbeatAnswer') return
    if (this.hangs) message.hintIndex = 1
    if (this.#moment?.isFull === true) message.hintTerm = 1
  }

  hear({ type, from, hintIndex, hintTerm }: Message): void {
    if (type === 'heartbeatAnswer')
      this.#reports.set(from, { tick: this.#tick, hangs: hintIndex !== 0, isFull: hintTerm !== 0 })
  }

  /**
   * `tick` returns whether Raft gets this tick too.
   *
   * @param callTicks the wait of the oldest call to the disk
   */
  tick(callTicks: number): boolean {
    const { role, leader, lastIndex, stableIndex, committedIndex, appliedIndex } = this.#raft
    this.#tick += 1
    this.#callTicks = callTicks
    this.#saving.tick(this.durable, this.given)
    this.#committing.tick(committedIndex, lastIndex)
    // The wait for a leader is not a stall: the member would be unhealthy just after it has said that it is ready.
    this.#applying.tick(appliedIndex, leader === '' ? appliedIndex : lastIndex)
    this.#trailing.tick(stableIndex, committedIndex)
    const fadedTicks = this.#commitTicks * (this.#trailing.ticks > 0 ? 1 : FADING)
    const mostTicks = (PATIENCE_TIMEOUTS_MAX * this.#electionTicks) / SLOWER_TIMES
    this.#commitTicks = Math.min(Math.max(fadedTicks, this.#committing.ticks), mostTicks)
    this.isMajorityFull = role === 'leader' && this.#countsTooFewWithRoom()
    if (role === 'leader') return true
    this.#reports.clear()
    return !this.#waitsForVotes() && (!this.hangs || this.#tick % SLOWED_TICKS === 0)
  }

  #countsTooFewWithRoom(): boolean {
    const { voters } = this.#raft.configuration
    const recent = voters
      .map(id => this.#reports.get(id))
      .filter(report => report !== undefined && this.#tick - report.tick <= this.#electionTicks)
    const withRoom = recent.filter(report => !report!.isFull).length
    // The leader counts too. Without a full follower, a missing majority is left to Raft.
    return withRoom < recent.length && withRoom + 1 < majority(voters.length)
  }

  get #hangsInBackground(): boolean {
    return this.#callTicks >= BACKGROUND_TIMEOUTS * this.#electionTicks
  }

  /**
   * An election needs two syncs in a row, the candidate's and the voter's. With slow disks it would always time out. So
   * the timeout stands still while a vote is saved, and a candidate allows its voters twice the time that it needed.
   */
  #waitsForVotes(): boolean {
    const { role, leader } = this.#raft
    if (role !== 'candidate') this.#creditTicks = 0
    if (leader === '' && this.#saving.ticks > 0) {
      const mostTicks = PATIENCE_TIMEOUTS_MAX * this.#electionTicks
      if (role === 'candidate') this.#creditTicks = Math.min(this.#creditTicks + 2, mostTicks)
      return true
    }
    if (this.#creditTicks === 0) return false
    this.#creditTicks -= 1
    return true
  }
}
