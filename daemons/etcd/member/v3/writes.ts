import { ERRORS } from '#lib/etcd/v3/errors.ts'
import type { Status } from '#lib/grpc/status.ts'
import { costOf } from '../../mvcc/requests.ts'
import type { Change } from '../../mvcc/types.ts'
import { THE_MEMBER, type UserChange, type Who } from '../../users/types.ts'
import type { Barriers } from '../barriers.ts'
import type { FullOptions } from '../options.ts'
import type { Whole } from '../parts.ts'
import type { Proposer } from '../proposer.ts'
import { Failure, type FailureKind } from '../service.ts'
import { knowsV3, predatesV3 } from '../versions.ts'
import { encodeV3Command, needsRoom } from './codec.ts'
import type { V3Result } from './state.ts'
import { resultIfIdle } from './trial.ts'

/** Writes are refused while more entries than this are committed and not applied. */
const UNAPPLIED_MAX = 5000

export type WriteDone = (result: V3Result | Failure) => void

/** `Writes` admits the v3 writes of this member's clients, and proposes them. */
export class Writes {
  readonly #whole: Whole
  readonly #options: FullOptions
  readonly #proposer: Proposer
  readonly #barriers: Barriers
  #hasProposed = false

  constructor(whole: Whole, options: FullOptions, proposer: Proposer, barriers: Barriers) {
    this.#barriers = barriers
    this.#whole = whole
    this.#options = options
    this.#proposer = proposer
  }

  /** The greetings count too, because a leader of an older release never lowers the cluster's version. */
  get isCapable(): boolean {
    const { machine, moment } = this.#whole
    return machine.v3.isUsed || (knowsV3(machine.roster.version) && !moment.peers.some(predatesV3))
  }

  /** Applying waits for the store's disk, and the entries that wait meanwhile have reached their bound. */
  get isSwamped(): boolean {
    const { raft, machine } = this.#whole
    if (!machine.v3.store.isBehind) return false
    const { appliedIndex, lastIndex } = raft
    return (
      lastIndex - appliedIndex > UNAPPLIED_MAX ||
      raft.endOfSurplus(this.#options.snapshotCatchUpBytes) > appliedIndex
    )
  }

  /** The first entry of v3 ends the way back to an older release, so none is made for a write without effect. */
  write(change: Change | UserChange, who: Who, done: WriteDone): void {
    const { machine, moment } = this.#whole
    const isFirst = !machine.v3.isUsed && !this.#hasProposed && this.#refusal(false) === undefined
    const result = isFirst ? resultIfIdle({ session: 0, sequence: 0, who, change }) : undefined
    if (result === undefined) this.#admit(change, who, done)
    else if (this.#barriers.isFull) done(this.#failure('tooManyRequests'))
    else
      this.#barriers.add(failure => {
        if (failure === undefined && machine.v3.isUsed) this.#admit(change, who, done)
        else done(failure ?? result)
      }, moment.nowMs)
  }

  #admit(change: Change | UserChange, who: Who, done: WriteDone): void {
    const proposer = this.#proposer
    const grows = needsRoom(change)
    const refusal = this.#refusal(grows)
    if (refusal !== undefined) {
      done(refusal)
      return
    }
    const data = encodeV3Command(proposer.session, proposer.nextSequence, who, change)
    if (data.length > this.#options.requestBytesMax && who !== THE_MEMBER) done(this.#failure('tooLarge'))
    else if (grows && this.#exceedsQuota(change as Change)) this.#refuseByQuota(change as Change, who, done)
    else {
      this.#hasProposed = true
      proposer.proposeV3(data, done)
    }
  }

  #refusal(grows: boolean): Status | Failure | undefined {
    const { raft, isStopping, isDiskDown } = this.#whole
    if (isStopping) return this.#failure('stopped')
    if (!this.isCapable) return ERRORS.notCapable
    if (grows && this.#whole.lacksRoom) return this.#failure('noSpace')
    if (isDiskDown) return this.#failure('diskHangs')
    if (raft.committedIndex - raft.appliedIndex > UNAPPLIED_MAX || this.isSwamped)
      return this.#failure('tooManyRequests')
    return undefined
  }

  #failure(kind: FailureKind): Failure {
    this.#whole.counters.proposalsFailed += 1
    return new Failure(kind, true)
  }

  #exceedsQuota(change: Change): boolean {
    const { quotaBytes } = this.#options
    const { store } = this.#whole.machine.v3
    if (quotaBytes <= 0 || store.sizeBytes + costOf(change) < quotaBytes) return false
    // A compaction keeps the deletes of its own revision. If they were of all keys, only a put can make a later one.
    return change.type !== 'put' || store.statistics.keys > 0 || store.compactRevision < store.revision
  }

  /** The refusal waits for the alarm, so that a client who then lists the alarms finds it. */
  #refuseByQuota(change: Change, who: Who, done: WriteDone): void {
    const { id, machine } = this.#whole
    const { store, users } = machine.v3
    const denial = users.permit(change, who, store)
    const isRaised = store.alarms.some(({ member, alarm }) => member === id && alarm === 'nospace')
    if (denial !== undefined || isRaised) done(denial ?? ERRORS.noSpace)
    else
      this.write({ type: 'alarm', isRaised: true, member: id, alarm: 'nospace' }, THE_MEMBER, () =>
        done(ERRORS.noSpace),
      )
  }
}
