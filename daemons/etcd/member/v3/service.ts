import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { CODE, Status } from '#lib/grpc/status.ts'
import type { Env } from '../../env.ts'
import type { LeaseId } from '../../mvcc/types.ts'
import type { StoreView } from '../../mvcc/view.ts'
import type { MemberId } from '../../raft/types.ts'
import type { UserTable } from '../../users/table.ts'
import type { Who } from '../../users/types.ts'
import type { MemberCore } from '../core.ts'
import type { FullOptions } from '../options.ts'
import { type ChangeRefusal, type ClusterMember, Failure } from '../service.ts'
import type { Granted, LeaseCounts, SnapshotExport, V3Service } from '../service-v3.ts'
import { LEADER } from './asks.ts'
import { startExport } from './export.ts'
import { statusOfRefusal } from './members.ts'
import { PROMOTION_VERDICTS } from './promotion.ts'

/** A lease lasts for at least so many election timeouts, so that it can outlive a change of leader. */
const TTL_ELECTIONS_MIN = 1.5
/** A backup waits for a snapshot that is being written, for a minute at most. */
const EXPORT_RETRY_MS = 20
const EXPORT_TRIES_MAX = 3000

const NO_ROOM = new Status(
  CODE.resourceExhausted,
  'etcdserver: no room on the disk for the snapshot that frees the old segments: make room, and try again',
)

/** `CoreHost` is the way into a running member's core. */
export interface CoreHost {
  /** Only for reading. */
  readonly core: MemberCore
  /** `input` gives the core one input, and schedules the turn that carries out its effects. */
  input(give: (core: MemberCore) => void): void
  /** `inputSeeing` also refreshes the statistics of the peers. */
  inputSeeing(give: (core: MemberCore) => void): void
}

/** `RunningV3` implements `V3Service` on a running member. */
export class RunningV3 implements V3Service {
  readonly store: StoreView
  readonly users: UserTable
  readonly quotaBytes: number
  readonly #host: CoreHost
  readonly #options: FullOptions
  readonly #env: Pick<Env, 'random' | 'setTimer'>

  constructor(host: CoreHost, options: FullOptions, env: Pick<Env, 'random' | 'setTimer'>) {
    this.store = host.core.machine.v3.store
    this.users = host.core.machine.v3.users
    this.quotaBytes = options.quotaBytes
    this.#host = host
    this.#options = options
    this.#env = env
  }

  get isCapable(): boolean {
    return this.#host.core.v3.writes.isCapable
  }

  get isElecting(): boolean {
    return this.#host.core.v3.isElecting
  }

  get leaseCounts(): LeaseCounts {
    return this.#host.core.v3.leases.counts
  }

  get isLearner(): boolean {
    const { raft, id } = this.#host.core
    return raft.configuration.learners.includes(id)
  }

  readonly write: V3Service['write'] = (change, who, done) => {
    const give = (core: MemberCore): void => core.v3.writes.write(change, who, core.effects.answering(done))
    // The first write ends the way back to an older release, so it goes by the latest greetings.
    if (this.#host.core.machine.v3.isUsed) this.#host.input(give)
    else this.#host.inputSeeing(give)
  }

  grant(
    wanted: LeaseId,
    seconds: number,
    who: Who,
    done: (result: Granted | Status | Failure) => void,
  ): void {
    const { electionTicks, tickMs } = this.#options
    const ttlSeconds = Math.max(seconds, Math.ceil((TTL_ELECTIONS_MIN * electionTicks * tickMs) / 1000))
    const id = wanted === 0n ? this.#drawLeaseId() : wanted
    this.write({ type: 'grant', id, ttlSeconds }, who, result => {
      if (result instanceof Status || result instanceof Failure) done(result)
      else done({ id, ttlSeconds, revision: result.type === 'done' ? result.revision : this.store.revision })
    })
  }

  renew(id: LeaseId, done: (result: number | Failure) => void): void {
    this.#host.input(core => core.v3.asks.askLeader('renew', id, core.effects.answering(done)))
  }

  timeToLive(id: LeaseId, done: (result: number | Failure) => void): void {
    this.#host.input(core => core.v3.asks.askLeader('timeToLive', id, core.effects.answering(done)))
  }

  leaseIds(): LeaseId[] {
    return this.#host.core.v3.leases.ids()
  }

  whenApplied(index: number, done: (failure: Failure | undefined) => void): void {
    this.#host.input(core => core.v3.whenApplied(index, core.effects.answering(done)))
  }

  addMember(
    peerUrls: readonly string[],
    isLearner: boolean,
    done: (result: ClusterMember | Status) => void,
  ): void {
    const answer = (result: ClusterMember | ChangeRefusal): void =>
      done('refused' in result ? statusOfRefusal(result) : result)
    this.#whenCurrent(done, core => core.addMember(peerUrls, answer, isLearner))
  }

  removeMember(id: MemberId, done: (refusal: Status | undefined) => void): void {
    this.#whenCurrent(done, core =>
      core.removeMember(id, refusal => done(refusal && statusOfRefusal(refusal))),
    )
  }

  updateMember(id: MemberId, peerUrls: readonly string[], done: (refusal: Status | undefined) => void): void {
    this.#whenCurrent(done, core =>
      core.updateMember(id, peerUrls, refusal => done(refusal && statusOfRefusal(refusal))),
    )
  }

  promoteMember(id: MemberId, done: (refusal: Status | undefined) => void): void {
    this.#whenCurrent(done, ({ machine, effects, v3 }) => {
      const member = machine.roster.find(id)
      if (member?.isLearner !== true) {
        effects.answering(done)(member === undefined ? ERRORS.memberNotFound : ERRORS.notLearner)
        return
      }
      const decided = (reply: readonly bigint[] | Failure): void => {
        const refusal =
          reply instanceof Failure ? statusOfRefusal(reply) : PROMOTION_VERDICTS[Number(reply[0])]
        // The caller lists the members next, so the promotion must be applied here too.
        if (refusal === undefined) this.#host.input(core => core.readBarrier(() => done(undefined)))
        else done(refusal)
      }
      v3.asks.ask(LEADER, 'promote', [BigInt.asIntN(64, BigInt(`0x${id}`))], effects.answering(decided))
    })
  }

  defragment(done: (failure: Status | undefined) => void): void {
    const { store } = this
    const { moment, effects } = this.#host.core
    const beforeBytes = store.sizeBytes
    let startedMs = 0
    this.#host.input(() => {
      startedMs = moment.nowMs
      effects.lines.push(`defragmenting the v3 store: ${store.usedBytes} of ${beforeBytes} bytes are in use`)
    })
    this.#defragment(failure => {
      const took = `${Math.round(moment.nowMs - startedMs)} ms`
      const { log, warn = log } = this.#options
      if (failure !== undefined) warn(`cannot defragment the v3 store: ${failure.message}`)
      else log(`defragmented the v3 store from ${beforeBytes} to ${store.sizeBytes} bytes in ${took}`)
      done(failure)
    })
  }

  #defragment(done: (failure: Status | undefined) => void): void {
    this.store.defragment(failure => {
      // The old segments stay on the disk until a snapshot no longer names them.
      this.#host.input(({ snapshots, machine, effects, isOver }) => {
        const answer = effects.answering(done)
        if (isOver) answer(ERRORS.stopped)
        else if (failure !== undefined || !machine.v3.isUsed) answer(failure)
        else snapshots.replaceAll(isSaved => answer(isSaved ? undefined : this.#whyUnsaved()))
      })
    })
  }

  #whyUnsaved(): Status {
    return this.#host.core.isOver ? ERRORS.stopped : NO_ROOM
  }

  exportSnapshot(done: (result: SnapshotExport | Status) => void): void {
    this.#export(done, EXPORT_TRIES_MAX)
  }

  #export(done: (result: SnapshotExport | Status) => void, triesLeft: number): void {
    const { machine, raft, isOver } = this.#host.core
    const index = raft.appliedIndex
    if (isOver || triesLeft === 0) this.#env.setTimer(0, () => done(isOver ? ERRORS.stopped : ERRORS.timeout))
    else if (machine.isSaving) this.#env.setTimer(EXPORT_RETRY_MS, () => this.#export(done, triesLeft - 1))
    else startExport(machine, { index, term: Math.max(raft.termOf(index), 1) }, this.#env, done)
  }

  /** A change of members is judged by the roster, which must hold all changes that any member has answered. */
  #whenCurrent(fail: (status: Status) => void, give: (core: MemberCore) => void): void {
    this.#host.input(core =>
      core.readBarrier(failure => {
        if (failure === undefined) this.#host.inputSeeing(give)
        else fail(core.raft.leader === '' && !core.isOver ? ERRORS.noLeader : statusOfRefusal(failure))
      }),
    )
  }

  /** `#drawLeaseId` draws 63 bits that are not all zero. */
  #drawLeaseId(): LeaseId {
    const draw = (bits: number): bigint => BigInt(Math.floor(this.#env.random() * 2 ** bits))
    return (draw(31) << 32n) | draw(32) || 1n
  }
}
