import type { Message } from '../raft/message.ts'
import type { Raft } from '../raft/raft.ts'
import type { MemberId } from '../raft/types.ts'
import { encodeCommand, retimeCommand } from '../store/codec.ts'
import type { Operation } from '../store/operation.ts'
import type { MemberClock } from './clock.ts'
import type { Counters } from './counters.ts'
import type { Moment } from './effects.ts'
import { type Proposal, Proposals, type WriteResult } from './proposals.ts'
import { Failure, type FailureKind } from './service.ts'
import { isV3, passesFullDisk } from './v3/codec.ts'
import type { V3Result } from './v3/state.ts'

/** A request times out after this long plus two election timeouts (docs/protocols/etcd.md, "Transport"). */
const REQUEST_MS = 5000
const ENTRY_BYTES_MAX = 16 * 1024 * 1024
/** A session id is a random even number from 2 to below this bound. Membership changes use the next odd one. */
const SESSION_MAX = 2 ** 52

const NOTHING = new Uint8Array(0)
/** The command was applied, but this member does not know its result. */
const UNKNOWN = new Failure('timeout', false)

/**
 * `isWork` tells whether a message forwards client writes. A leader with a full disk drops those, and the follower
 * retries them for a while.
 */
export function isWork({ type, entries }: Message): boolean {
  return type === 'propose' && entries.every(entry => entry.type === 'normal')
}

/** `shedWork` keeps only the forwarded entries that pass a full disk, and returns whether any is left. */
export function shedWork(message: Message): boolean {
  message.entries = message.entries.filter(({ data }) => passesFullDisk(data))
  return message.entries.length > 0
}

/** `retimeWork` shifts the times in a follower's forwarded commands to the leader's clock. It does no I/O. */
export function retimeWork(message: Message, nowMs: number): void {
  for (const entry of message.entries) entry.data = retimeCommand(entry.data, nowMs)
}

export interface ProposerNeeds {
  id: MemberId
  raft: Pick<Raft, 'leader' | 'role' | 'term' | 'propose' | 'proposeChange'>
  moment: Moment
  clock: Pick<MemberClock, 'wallMs'>
  /** A uniform random number in [0, 1). */
  random: () => number
  electionMs: number
  /**
   * `isEnded` says whether new proposals are refused. At shutdown, membership changes stop before the member's own
   * work.
   */
  isEnded: (kind: 'work' | 'change') => boolean
  /** `wasApplied` says whether a command is part of the state. */
  wasApplied: (session: number, sequence: number) => boolean
  counters: Pick<Counters, 'proposalsFailed'>
}

/**
 * `Proposer` tracks proposals until they are applied here, which is their only acknowledgement (duty 12 of `raft.ts`).
 * A proposal may be lost with a leader or in transit, so `Proposer` resubmits it, and `sessions.ts` counts it once.
 */
export class Proposer {
  /** `session` distinguishes this process's commands from all others. */
  readonly session: number
  /** A request fails after this long. */
  readonly timeoutMs: number
  readonly #needs: ProposerNeeds
  readonly #proposals = new Proposals()
  /**
   * Changes of members have a session of their own: one may have to wait for another for seconds, and the window of the
   * session would move past it meanwhile.
   */
  readonly #changes = new Proposals()
  #electedMs = Number.NEGATIVE_INFINITY

  constructor(needs: ProposerNeeds) {
    this.#needs = needs
    this.session = 2 * (1 + Math.floor(needs.random() * (SESSION_MAX / 2 - 1)))
    this.timeoutMs = REQUEST_MS + 2 * needs.electionMs
  }

  /** The number of pending proposals. */
  get count(): number {
    return this.#proposals.count + this.#changes.count
  }

  /** `isLate` says whether a write has waited for longer than an election timeout. */
  get isLate(): boolean {
    const { moment, electionMs } = this.#needs
    const [oldest] = this.#proposals.all()
    return oldest !== undefined && moment.nowMs - oldest.startedMs > electionMs
  }

  /** The sequence number that the next command must carry. */
  get nextSequence(): number {
    return this.#proposals.nextSequence
  }

  propose(operation: Operation, done: (result: WriteResult) => void): void {
    const wallMs = Math.floor(this.#needs.moment.wallMs)
    this.#propose(encodeCommand(this.session, this.nextSequence, operation, wallMs), done)
  }

  /** `proposeV3` proposes an entry of v3 that carries `session` and `nextSequence`. */
  proposeV3(data: Uint8Array, done: (result: V3Result | Failure) => void): void {
    // One table holds the proposals of both kinds, and an entry's kind decides the type of its result.
    this.#propose(data, done as Proposal['done'])
  }

  #propose(data: Uint8Array, done: Proposal['done']): void {
    const { moment, isEnded } = this.#needs
    const proposals = this.#proposals
    if (isEnded('work')) this.#refuse('stopped', done)
    else if (proposals.isFull) this.#refuse('tooManyRequests', done)
    else if (data.length > ENTRY_BYTES_MAX) this.#refuse('tooLarge', done)
    else this.#hand(proposals.add(data, undefined, done, moment.nowMs))
  }

  /** Proposes a change of members; `done` also gets why it was refused when it was applied. */
  proposeChange(
    make: (session: number, sequence: number) => NonNullable<Proposal['change']>,
    done: Proposal['done'],
  ): void {
    const { moment, isEnded } = this.#needs
    const changes = this.#changes
    if (isEnded('change') || changes.isFull) {
      this.#refuse(isEnded('change') ? 'stopped' : 'tooManyRequests', done)
      return
    }
    const change = make(this.session + 1, changes.nextSequence)
    this.#hand(changes.add(NOTHING, change, done, moment.nowMs))
  }

  /** `#refuse` reports a final failure: the proposal will never take effect. */
  #refuse(kind: FailureKind, done: (failure: Failure) => void): void {
    this.#needs.counters.proposalsFailed += 1
    done(new Failure(kind, true))
  }

  /** `settle` answers the proposal of an applied command, if it came from this process. */
  settle(
    session: number,
    sequence: number,
    result: WriteResult | V3Result,
    refusal: string | undefined,
  ): void {
    if (session === this.session) this.#proposals.take(sequence)?.done(result as WriteResult)
    else if (session === this.session + 1) this.#changes.take(sequence)?.done(result as WriteResult, refusal)
  }

  /** `restored` runs after a snapshot replaced the state. The proposals that it covers have lost their results. */
  restored(): void {
    for (const session of [this.session, this.session + 1])
      for (const { sequence } of this.#all(session))
        if (this.#needs.wasApplied(session, sequence)) this.settle(session, sequence, UNKNOWN, undefined)
  }

  /** `lost` schedules forwarded proposals for a retry, because the connection to the leader was lost. */
  lost(): void {
    for (const session of [this.session, this.session + 1])
      for (const proposal of this.#all(session))
        if (proposal.retryAtMs !== Number.POSITIVE_INFINITY) proposal.retryAtMs = 0
  }

  /** `elected` runs when there is a new leader, or the same one in a new term. */
  elected(): void {
    this.#electedMs = this.#needs.moment.nowMs
    this.retry()
  }

  /** `retry` resubmits proposals that may be lost: those from an earlier term, or forwarded long ago. */
  retry(): void {
    const { raft, moment } = this.#needs
    if (raft.leader === '' || this.count === 0) return
    for (const session of [this.session, this.session + 1])
      for (const proposal of this.#all(session))
        if (proposal.term !== raft.term || moment.nowMs >= proposal.retryAtMs) this.#hand(proposal)
  }

  /** `expire` fails proposals that waited too long. It returns the cutoff for their start time. */
  expire(): number {
    const beforeMs = this.#needs.moment.nowMs - this.timeoutMs
    for (const table of [this.#proposals, this.#changes]) this.#expire(table, beforeMs)
    return beforeMs
  }

  #expire(table: Proposals, beforeMs: number): void {
    for (;;) {
      const proposal = table.takeOlder(beforeMs)
      if (proposal === undefined) return
      this.#needs.counters.proposalsFailed += 1
      // Clients of v3 repeat a write after `noLeader`, so that is only said of one which never left this member.
      const isUnsent = isV3(proposal.data) && proposal.wasTaken !== true && this.#needs.raft.leader === ''
      proposal.done(new Failure(isUnsent ? 'noLeader' : this.timeoutKind(proposal.startedMs), isUnsent))
    }
  }

  #all(session: number): Iterable<Proposal> {
    return session === this.session ? this.#proposals.all() : this.#changes.all()
  }

  /** `timeoutKind` picks the original's timeout message for a request that started at `startedMs`. */
  timeoutKind(startedMs: number): FailureKind {
    const { raft, moment, id, electionMs } = this.#needs
    const lostMs = this.#electedMs - 2 * electionMs
    if (startedMs > lostMs && startedMs < this.#electedMs) return 'timeoutLeaderFailed'
    if (raft.leader === '' || raft.leader === id) return 'timeout'
    const peer = moment.peers.find(peer => peer.id === raft.leader)
    if (peer === undefined) return 'timeout'
    const startedWallMs = moment.wallMs - (moment.nowMs - startedMs)
    const wasLost = peer.activeSinceMs === 0 || peer.activeSinceMs > startedWallMs
    return wasLost ? 'timeoutConnectionLost' : 'timeout'
  }

  /** `end` fails all pending proposals. */
  end(): void {
    for (const session of [this.session, this.session + 1])
      for (const { sequence } of this.#all(session))
        this.settle(session, sequence, new Failure('stopped', false), undefined)
  }

  /** A leader retimes a command when it appends it, because the proposal may have waited. */
  #retimed(data: Uint8Array): Uint8Array {
    const { raft, moment, clock } = this.#needs
    return raft.role === 'leader' ? retimeCommand(data, clock.wallMs(moment.nowMs)) : data
  }

  /** `#hand` submits a proposal to the core. A refused one is retried later. */
  #hand(proposal: Proposal): void {
    const { raft, moment, electionMs } = this.#needs
    const { change } = proposal
    const taken =
      change === undefined ? raft.propose(this.#retimed(proposal.data)) : raft.proposeChange(change)
    proposal.wasTaken ||= taken === 'appended' || taken === 'forwarded'
    if (taken === 'appended') {
      proposal.term = raft.term
      proposal.retryAtMs = Number.POSITIVE_INFINITY
    } else if (taken === 'forwarded') {
      // The delay doubles, because a slow leader probably has the proposal already and each copy slows it further.
      proposal.waitedMs = proposal.term === raft.term ? 2 * proposal.waitedMs : electionMs
      proposal.term = raft.term
      proposal.retryAtMs = moment.nowMs + proposal.waitedMs
    } else {
      proposal.term = 0
    }
  }
}
