import { UserError } from '#lib/errors.ts'
import { FormatError } from '../raft/bytes.ts'
import { entriesBytes } from '../raft/log.ts'
import { decodeChange } from '../raft/membership.ts'
import type { Message } from '../raft/message.ts'
import { Raft } from '../raft/raft.ts'
import { READ_LOST } from '../raft/reads.ts'
import type { Ready } from '../raft/ready.ts'
import type { Entry, HardState, MemberId } from '../raft/types.ts'
import type { Operation } from '../store/operation.ts'
import { Barriers } from './barriers.ts'
import type { Changes } from './changes.ts'
import { type Counters, freshCounters } from './counters.ts'
import { Effects, type Moment, NO_MESSAGES, type Save } from './effects.ts'
import { type Applied, StateMachine } from './machine.ts'
import type { ExitReason, FullOptions } from './options.ts'
import { makeParts } from './parts.ts'
import type { WriteResult } from './proposals.ts'
import { isWork, type Proposer, retimeWork, shedWork } from './proposer.ts'
import type { Recovered } from './recovery.ts'
import { type ChangeRefusal, type ClusterMember, Failure, type FailureKind } from './service.ts'
import type { Snapshots } from './snapshots.ts'
import type { Stalls } from './stalls.ts'
import type { StoreClock } from './store-clock.ts'
import type { Transfers } from './transfers.ts'
import type { Upkeep } from './upkeep.ts'
import type { V3Core } from './v3/core.ts'

/** A member that was removed keeps running for this long, so that its last answers go out. */
const REMOVED_MS = 1000
const NOTHING = new Uint8Array(0)

/**
 * `MemberCore` is pure, like `Raft`: it takes inputs and produces `Effects`. `running.ts` is its host.
 *
 *   write, readBarrier, received, tick, saved, …          each after the host has set the `Moment`
 *                       │
 *   ┌───────────────────▼────────────────────────────┐
 *   │ Raft ── proposer, barriers, changes, transfers,│
 *   │         upkeep, snapshots ── state machine     │
 *   └───────────────────┬────────────────────────────┘
 *     beginTurn, then step and apply as long as there is something, endTurn
 *                       │
 *                    Effects ──► network, log and snapshots, callers
 */
export class MemberCore {
  readonly id: MemberId
  readonly raft: Raft
  readonly machine: StateMachine
  readonly proposer: Proposer
  readonly snapshots: Snapshots
  readonly clock: StoreClock
  readonly stalls: Stalls
  readonly v3: V3Core
  readonly counters: Counters = freshCounters()
  readonly effects = new Effects()
  readonly moment: Moment
  /** No new work is taken. */
  isStopping = false
  /** Nothing happens any more; answers that are left may still be given. */
  isOver = false
  readonly #options: FullOptions
  readonly #barriers = new Barriers()
  readonly #transfers: Transfers
  readonly #changes: Changes
  readonly #upkeep: Upkeep
  /** Raft's latest `Ready`, until it is applied. */
  #ready: Ready | undefined
  /** The last write that is durable and not reported. */
  #durable = 0
  /** The hard state that Raft gave out last. */
  #given: HardState | undefined
  #leader: MemberId | '' = ''
  #leaderTerm = 0
  #electedMs = 0
  #leavesAtMs = Number.POSITIVE_INFINITY
  #leavesFor = ''

  /** @param random uniform in [0, 1) */
  constructor(options: FullOptions, recovered: Recovered, moment: Moment, random: () => number) {
    const { meta, contents, hardState, entries } = recovered
    const { electionTicks, heartbeatTicks, learnersMax, settings } = options
    this.id = recovered.id
    this.moment = moment
    this.#options = options
    this.machine = new StateMachine(recovered.v3Store)
    if (contents !== undefined) this.machine.restore(contents)
    this.raft = new Raft({
      id: this.id,
      configuration: meta?.configuration ?? { voters: [], learners: [] },
      hardState,
      entries,
      random,
      snapshot: meta,
      settings: { electionTicks, heartbeatTicks, learnersMax, ...settings, demoteFirst: true },
    })
    if (meta !== undefined) this.raft.snapshotTaken({ meta, data: NOTHING })
    options.probe?.opened(hardState, meta, entries)
    const parts = makeParts(this, options, meta?.index ?? 0, random, this.#barriers)
    this.clock = parts.clock
    this.stalls = parts.stalls
    this.snapshots = parts.snapshots
    this.proposer = parts.proposer
    this.#transfers = parts.transfers
    this.#changes = parts.changes
    this.#upkeep = parts.upkeep
    this.v3 = parts.v3
  }

  get leaderSinceMs(): number {
    const { wallMs, nowMs } = this.moment
    return this.#leader === '' ? 0 : Math.round(wallMs - nowMs + this.#electedMs)
  }

  get isDiskDown(): boolean {
    return this.stalls.savingMs >= this.proposer.timeoutMs
  }

  get lacksRoom(): boolean {
    return this.moment.isFull || (this.machine.v3.isUsed && this.stalls.isMajorityFull)
  }

  // Inputs.

  /** `start` runs once the disk has been read. */
  start(): void {
    // The roster is read now, because there may be no entry after the snapshot to trigger that.
    this.machine.refreshRoster(this.raft.configuration)
    this.#setPeers()
    const { appliedIndex } = this.raft
    if (appliedIndex > 0) this.#options.probe?.applied(appliedIndex)
  }

  /** `campaignAlone` starts an election at once if this member is the only voter. */
  campaignAlone(): void {
    const { voters } = this.raft.configuration
    if (voters.length === 1 && voters[0] === this.id) this.raft.campaign()
  }

  write(operation: Operation, done: (result: WriteResult) => void): void {
    const answer = this.effects.answering(done)
    if (this.lacksRoom) this.#refuse('noSpace', answer)
    else if (this.isStopping) this.#refuse('stopped', answer)
    else if (this.isDiskDown) this.#refuse('diskHangs', answer)
    else this.proposer.propose(operation, answer)
  }

  readBarrier(done: (failure: Failure | undefined) => void): void {
    const answer = this.effects.answering(done)
    if (this.isOver) this.#refuse('stopped', answer)
    else if (this.#barriers.isFull) this.#refuse('tooManyRequests', answer)
    else this.#barriers.add(answer, this.moment.nowMs)
  }

  addMember(
    peerUrls: readonly string[],
    done: (result: ClusterMember | ChangeRefusal) => void,
    isLearner = false,
  ): void {
    this.#changes.add(peerUrls, this.effects.answering(done), isLearner)
  }

  removeMember(id: MemberId, done: (refusal: ChangeRefusal | undefined) => void): void {
    this.#changes.remove(id, this.effects.answering(done))
  }

  updateMember(
    id: MemberId,
    peerUrls: readonly string[],
    done: (refusal: ChangeRefusal | undefined) => void,
  ): void {
    this.#changes.update(id, peerUrls, this.effects.answering(done))
  }

  transferLeadership(to: MemberId, done: (failure: Failure | undefined) => void): void {
    this.#transfers.start(to, this.effects.answering(done))
  }

  whenPublished(done: () => void): void {
    this.#upkeep.whenPublished(() => void this.effects.answers.push(done))
  }

  received(message: Message): void {
    if (this.isOver || message.snapshot !== undefined || this.v3.takes(message)) return
    if (message.type === 'append') this.counters.appendsReceived += 1
    if (isWork(message)) {
      if (this.lacksRoom && !shedWork(message)) return
      retimeWork(message, this.clock.wallMs(this.moment.nowMs))
    }
    this.clock.hear(message)
    this.stalls.hear(message)
    this.raft.step(message)
    this.clock.takeOver()
  }

  unreachable(id: MemberId): void {
    if (this.isOver) return
    this.raft.unreachable(id)
    // Proposals forwarded to the leader may be lost with the connection.
    if (id === this.raft.leader) this.proposer.lost()
  }

  /** One tick has passed. `callTicks` is the wait of the oldest call to the disk. */
  tick(callTicks = 0): void {
    if (this.isOver) return
    if (this.stalls.tick(callTicks)) this.raft.tick()
    const beforeMs = this.proposer.expire()
    this.#barriers.expire(beforeMs, () => new Failure(this.proposer.timeoutKind(beforeMs), true))
    this.proposer.retry()
    this.#transfers.expire()
    this.#changes.expire(beforeMs)
    this.v3.tick(beforeMs)
    this.#upkeep.onClock()
    if (this.moment.nowMs >= this.#leavesAtMs) this.exit('removed', this.#leavesFor)
  }

  /** `saved` reports that a `Save` with a `write` number is fully durable. */
  saved({ write, hardState, seen }: Save): void {
    this.#options.probe?.durable(hardState, seen)
    this.#durable = write
    this.stalls.durable = write
  }

  /** `leave` schedules the exit of a member that was removed from the cluster. */
  leave(why: string): void {
    if (this.#leavesFor !== '') return
    this.#leavesAtMs = this.moment.nowMs + REMOVED_MS
    this.#leavesFor = why
  }

  /** Takes no new work, hands leadership over if it has it, and ends. */
  stop(): void {
    this.isStopping = true
    this.#transfers.stepAside(() => this.#end({ reason: 'stopped' }))
  }

  /** Ends at once, for a reason of its own. */
  exit(reason: ExitReason, message: string): void {
    this.#end({ reason, message })
  }

  // A turn processes all inputs that arrived together.

  /** `beginTurn` passes durable writes and pending reads to Raft. */
  beginTurn(): void {
    const { raft } = this
    if (this.#durable > 0) {
      raft.persisted(this.#durable)
      this.#durable = 0
    }
    this.v3.asks.flush()
    this.#barriers.ask(number => raft.readIndex(number) === 'taken')
  }

  /** `step` takes Raft's next `Ready`, to be sent and saved before `apply`. It returns false if there is none. */
  step(): boolean {
    if (this.isOver) return false
    this.clock.takeOver()
    this.raft.pauseApplying(this.machine.v3.store.isBehind)
    if (!this.raft.hasReady()) return false
    const ready = this.raft.ready()
    const { effects } = this
    this.#ready = ready
    this.#send(ready.messages)
    if (ready.hardState !== undefined) this.#given = ready.hardState
    if (ready.write > 0) this.#save(ready)
    else if (ready.hardState !== undefined) effects.remembered = ready.hardState
    return true
  }

  /** `hasCommitted` tells whether the last step found entries to apply. */
  get hasCommitted(): boolean {
    return this.#ready!.committed.length > 0
  }

  /** `apply` applies the entries that the last step found committed, while the disk is still writing. */
  apply(): void {
    const { committed, snapshot, readStates } = this.#ready!
    this.#ready = undefined
    if (committed.length > 0 && snapshot === undefined) this.#apply(committed)
    for (const { context, index } of readStates)
      this.#barriers.answer(context, index === READ_LOST ? undefined : index)
  }

  /** `endTurn` returns whether another turn is needed at once. */
  endTurn(): boolean {
    if (this.isOver) return false
    this.#barriers.applied(this.raft.appliedIndex)
    this.v3.applied()
    const isNews = this.#checkLeader()
    this.snapshots.consider()
    this.counters.proposalsPending = this.proposer.count
    this.#options.probe?.turned()
    return isNews || this.raft.hasReady()
  }

  #send(messages: readonly Message[]): void {
    this.effects.messages = messages
    for (let at = 0; at < messages.length; at++) {
      const message = messages[at]!
      this.clock.tell(message)
      this.stalls.tell(message)
      if (message.type === 'append') this.counters.appendsSent += 1
      else if (message.type === 'snapshot') this.snapshots.send(message)
    }
  }

  #save({ write, hardState, snapshot, entries }: Ready): void {
    const { probe } = this.#options
    this.stalls.given = write
    const seen = probe?.saving(snapshot?.meta, entries)
    const incoming = snapshot === undefined ? undefined : this.snapshots.claim(snapshot.meta)
    this.effects.saves.push({ write, hardState, entries, seen, snapshot: incoming })
    if (incoming === undefined) return
    this.machine.restore(incoming.contents)
    this.#followRoster()
    probe?.applied(incoming.meta.index)
    // The results of proposals that the snapshot covers are lost.
    this.proposer.restored()
  }

  #apply(entries: readonly Entry[]): void {
    const { machine, raft, counters } = this
    const { probe } = this.#options
    let count = 0
    try {
      do {
        const entry = entries[count++]!
        if (entry.type === 'config') this.#applied(this.#applyChange(entry))
        else if (entry.data.length > 0) this.#applied(machine.apply(entry))
        if (probe !== undefined) {
          raft.applied(entry.index)
          probe.applied(entry.index)
        }
      } while (count < entries.length && !machine.v3.store.isBehind)
    } catch (error) {
      // An entry that is not understood must not be skipped: this member would differ from the others for ever.
      if (!(error instanceof UserError || error instanceof FormatError)) throw error
      this.exit('corrupt', error.message)
      return
    }
    raft.applied(entries[count - 1]!.index)
    if (count < entries.length) raft.handBack()
    this.snapshots.applied(entriesBytes(count < entries.length ? entries.slice(0, count) : entries))
    counters.proposalsApplied += count
    counters.proposalsCommitted = counters.proposalsApplied
    if (!machine.rosterChanged) return
    this.#followRoster()
    // The commit index is saved because a removed member exits. If this member crashed and found the change again
    // without knowing that it is committed, it would need the removed member's vote.
    if (this.#given === undefined) return
    const known = { write: 0, hardState: this.#given, entries: [], snapshot: undefined, seen: undefined }
    this.effects.saves.push(known)
  }

  #applyChange(entry: Entry): Applied {
    const change = decodeChange(entry.data)
    return this.machine.applyChange(entry, change, change => this.raft.applyConfiguration(change))
  }

  #applied(applied: Applied): void {
    if (applied.isSync) this.#upkeep.synced()
    if (applied.removed === this.id) this.leave('this member was removed from the cluster')
    this.proposer.settle(
      applied.session,
      applied.sequence,
      applied.v3Result ?? applied.result,
      applied.refusal,
    )
  }

  #followRoster(): void {
    if (!this.machine.refreshRoster(this.raft.configuration)) return
    this.#upkeep.checkPublished()
    this.#changes.answerRemovals()
    this.#setPeers()
  }

  #setPeers(): void {
    // A joining member has no records, or only old ones until it catches up, so they may not include the leader.
    const told = this.#upkeep.isPublished ? new Map() : this.#options.peers
    this.effects.peers = this.machine.roster.peersOf(this.id, told)
  }

  /** `#checkLeader` returns whether there is a new leader, or the same one in a new term. */
  #checkLeader(): boolean {
    const { leader, term } = this.raft
    if (leader === this.#leader && term === this.#leaderTerm) return false
    this.#leader = leader
    this.#leaderTerm = term
    this.#electedMs = this.moment.nowMs
    this.#transfers.leaderChanged()
    if (leader === '') return false
    this.counters.leaderChanges += 1
    this.effects.lines.push(`member ${leader} leads term ${term}`)
    this.proposer.elected()
    this.v3.asks.retry()
    this.#upkeep.tick()
    return true
  }

  #refuse(kind: FailureKind, answer: (failure: Failure) => void): void {
    this.counters.proposalsFailed += 1
    answer(new Failure(kind, true))
  }

  /** `#end` answers all pending requests. Only the first reason is kept. */
  #end(end: Effects['end']): void {
    if (this.isOver) return
    this.isOver = true
    this.isStopping = true
    this.effects.end = end
    this.effects.messages = NO_MESSAGES
    this.proposer.end()
    this.#transfers.end()
    this.#changes.end()
    this.v3.end()
    this.snapshots.end()
    this.#barriers.expire(Number.POSITIVE_INFINITY, () => new Failure('stopped', true))
  }
}
