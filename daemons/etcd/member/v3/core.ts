import { failpoint } from '#lib/failpoint.ts'
import type { Alarm } from '../../mvcc/types.ts'
import type { Message } from '../../raft/message.ts'
import type { MemberId } from '../../raft/types.ts'
import { THE_MEMBER } from '../../users/types.ts'
import { BARRIERS_MAX, type Barriers } from '../barriers.ts'
import type { FullOptions } from '../options.ts'
import type { Whole } from '../parts.ts'
import { isWork, type Proposer } from '../proposer.ts'
import { Failure } from '../service.ts'
import { predatesV3 } from '../versions.ts'
import { Asks, type Serve } from './asks.ts'
import { Compactor } from './auto-compaction.ts'
import { Hashes, UNKNOWN_MEMBER } from './hashes.ts'
import { Leases } from './leases.ts'
import { alarmsBeyond, disarmedLine, raisedLine, usersLine } from './notices.ts'
import { servePromotion } from './promotion.ts'
import { Quota } from './quota.ts'
import { Reign } from './reign.ts'
import { Writes } from './writes.ts'

/** A member that has had no leader for so many election timeouts is probably cut off. */
const ELECTION_TIMEOUTS_MAX = 2
const CURE = 'move the data directory of the member that differs away, and start it with --rejoin'

export interface V3Needs {
  whole: Whole
  options: FullOptions
  proposer: Proposer
  barriers: Barriers
  random: () => number
}

/** `V3Core` is the part of a `MemberCore` that only v3 needs. While v3 is unused, it proposes and sends nothing. */
export class V3Core {
  readonly writes: Writes
  readonly asks: Asks
  readonly leases: Leases
  readonly #whole: Whole
  readonly #options: FullOptions
  readonly #leaderTerm: Reign
  readonly #hashes: Hashes
  readonly #compactor: Compactor | undefined
  readonly #quota: Quota
  /** The entries up to this index were applied before this start, so they are neither logged nor judged again. */
  readonly #replayIndex: number
  /** The alarms that the log has reported as raised. */
  #alarms: readonly Alarm[] = []
  /** The last tick at which a leader was known. */
  #ledMs = Number.NEGATIVE_INFINITY
  #awaiting: { index: number; startedMs: number; done: (failure: Failure | undefined) => void }[] = []
  /** The peers that were reported as too old. */
  #outdated: readonly MemberId[] = []
  /** A compaction has finished since the last comparison of hashes began. */
  #owesComparison = false
  #isComparing = false
  #comparedMs: number
  #initialCheck: 'due' | 'running' | 'passed'

  constructor({ whole, options, proposer, barriers, random }: V3Needs) {
    const { id, raft, moment, effects, machine } = whole
    const { store } = machine.v3
    const electionMs = options.electionTicks * options.tickMs
    const reign = new Reign({ raft, moment, barriers })
    this.#whole = whole
    this.#options = options
    this.#leaderTerm = reign
    this.writes = new Writes(whole, options, proposer, barriers)
    this.asks = new Asks({ id, raft, moment, effects, electionMs, random, serve: this.#serve })
    this.leases = new Leases({
      raft,
      moment,
      store,
      reign,
      electionMs,
      checkpointMs: options.leaseCheckpointMs,
    })
    this.#hashes = new Hashes({ id, store, roster: machine.roster, asks: this.asks })
    this.#compactor = options.autoCompaction && new Compactor(options.autoCompaction, moment.nowMs)
    this.#quota = new Quota(whole, options.quotaBytes, this.writes, this.leases)
    this.#replayIndex = raft.committedIndex
    this.#comparedMs = moment.nowMs
    this.#initialCheck = options.initialCorruptCheck ? 'due' : 'passed'
    machine.v3.onApplied = change => {
      if (change.type === 'compact') failpoint('compaction.afterApply')
      this.leases.applied(change)
    }
    machine.v3.onUsersChanged = (change, who, index) => {
      const line = index > this.#replayIndex ? usersLine(change, who) : undefined
      if (line !== undefined) effects.lines.push(line)
    }
  }

  get isElecting(): boolean {
    const { raft, moment, isDiskDown } = this.#whole
    const { electionTicks, tickMs } = this.#options
    const isRecent = moment.nowMs - this.#ledMs < ELECTION_TIMEOUTS_MAX * electionTicks * tickMs
    return raft.leader === '' && isRecent && !isDiskDown
  }

  /** The member may serve clients, as far as `initialCorruptCheck` is concerned. */
  get isChecked(): boolean {
    return this.#initialCheck === 'passed' || !this.#whole.machine.v3.isUsed
  }

  /**
   * `takes` returns whether a message is kept from Raft: a question, a reply, or entries that would only pile up in
   * memory. Their sender repeats them, as after a loss.
   */
  takes(message: Message): boolean {
    const bringsEntries = message.type === 'append' ? message.entries.length > 0 : isWork(message)
    if (bringsEntries) return this.writes.isSwamped
    if (message.type !== 'ask' && message.type !== 'reply') return false
    this.asks.received(message)
    return true
  }

  whenApplied(index: number, done: (failure: Failure | undefined) => void): void {
    const { isOver, moment } = this.#whole
    if (isOver) done(new Failure('stopped', true))
    else if (this.#awaiting.length >= BARRIERS_MAX) done(new Failure('tooManyRequests', true))
    else this.#awaiting.push({ index, startedMs: moment.nowMs, done })
  }

  /** The store has finished a compaction. */
  compacted(): void {
    failpoint('compaction.afterSweep')
    this.#owesComparison = true
  }

  /** @param beforeMs requests that started before this time have timed out */
  tick(beforeMs: number): void {
    const { raft, machine, moment } = this.#whole
    if (raft.leader !== '') this.#ledMs = moment.nowMs
    this.#expire(beforeMs, () => new Failure(raft.leader === '' ? 'noLeader' : 'timeout', raft.leader === ''))
    this.asks.retry()
    if (raft.appliedIndex >= this.#replayIndex) {
      this.#quota.tick()
      this.#reportAlarms()
    }
    if (!machine.v3.isUsed) return
    this.#reportOutdated()
    if (this.#initialCheck === 'due' && raft.leader !== '') this.#checkInitially()
    if (machine.v3.hasAlarm('corrupt')) return
    this.leases.tick()
    this.#compactIfDue()
    this.#compareIfDue()
  }

  /** `applied` runs at the end of each turn. */
  applied(): void {
    this.leases.follow()
    this.#leaderTerm.applied()
    if (this.#awaiting.length === 0) return
    const { appliedIndex } = this.#whole.raft
    const awaiting = this.#awaiting
    this.#awaiting = awaiting.filter(({ index }) => index > appliedIndex)
    for (const { index, done } of awaiting) if (index <= appliedIndex) done(undefined)
  }

  /** `end` fails all that waits. */
  end(): void {
    this.asks.end()
    this.#expire(Number.POSITIVE_INFINITY, () => new Failure('stopped', false))
  }

  #expire(beforeMs: number, failure: () => Failure): void {
    this.asks.expire(beforeMs, failure)
    const late = this.#awaiting.filter(({ startedMs }) => startedMs < beforeMs)
    this.#awaiting = this.#awaiting.slice(late.length)
    for (const { done } of late) done(failure())
  }

  readonly #serve: Serve = (topic, values, reply) => {
    if (topic === 'renew') this.leases.renew(values, reply)
    else if (topic === 'timeToLive') this.leases.timeToLive(values, reply)
    else if (topic === 'hash') this.#hashes.serve(values, reply)
    else servePromotion(this.#whole, this.#leaderTerm, this.#options.strictReconfig, values, reply)
  }

  /** The table is compared, because alarms also arrive with snapshots, and outlast a restart. */
  #reportAlarms(): void {
    const { machine, effects } = this.#whole
    const { alarms, sizeBytes } = machine.v3.store
    if (alarms === this.#alarms) return
    const space = { sizeBytes, quotaBytes: this.#options.quotaBytes }
    for (const alarm of alarmsBeyond(this.#alarms, alarms)) effects.lines.push(disarmedLine(alarm))
    for (const alarm of alarmsBeyond(alarms, this.#alarms)) effects.warnings.push(raisedLine(alarm, space))
    this.#alarms = alarms
  }

  #reportOutdated(): void {
    const { moment, effects } = this.#whole
    const outdated = moment.peers.filter(predatesV3)
    for (const { id, version } of outdated)
      if (!this.#outdated.includes(id))
        effects.lines.push(
          `member ${id} runs version ${version}, which cannot hold this cluster's v3 data: update it`,
        )
    this.#outdated = outdated.map(({ id }) => id)
  }

  #compactIfDue(): void {
    const { moment, machine, effects } = this.#whole
    const { store } = machine.v3
    const revision = this.#compactor?.due(moment.nowMs, store.revision) ?? 0
    if (
      revision <= Math.max(store.compactRevision, 0) ||
      !this.#leaderTerm.propose({ type: 'compact', revision })
    )
      return
    this.#compactor!.compacted(moment.nowMs)
    effects.lines.push(`compacting automatically to revision ${revision}`)
  }

  #compareIfDue(): void {
    const { id, moment, machine, effects } = this.#whole
    const { corruptCheckMs } = this.#options
    const isDue =
      this.#owesComparison || (corruptCheckMs > 0 && moment.nowMs - this.#comparedMs >= corruptCheckMs)
    if (!isDue || this.#isComparing || this.#leaderTerm.term === 0) return
    this.#owesComparison = false
    this.#isComparing = true
    this.#comparedMs = moment.nowMs
    const others = machine.roster.members.filter(member => member.id !== id && member.name !== '')
    this.#hashes.compare(
      others.map(member => member.id),
      mismatch => {
        this.#isComparing = false
        if (mismatch === undefined) return
        effects.lines.push(
          `${mismatch.line}: raising the alarm CORRUPT; ${CURE}, then run 'etcdctl alarm disarm'`,
        )
        for (const member of mismatch.culprits)
          this.writes.write(
            { type: 'alarm', isRaised: true, member, alarm: 'corrupt' },
            THE_MEMBER,
            result => {
              if (result instanceof Failure) this.#owesComparison = true
            },
          )
      },
    )
  }

  #checkInitially(): void {
    const whole = this.#whole
    this.#initialCheck = 'running'
    const connected = whole.moment.peers.filter(({ isActive }) => isActive).map(({ id }) => id)
    this.#hashes.compare(connected, mismatch => {
      const isOwn = mismatch?.culprits.some(id => id === whole.id || id === UNKNOWN_MEMBER) === true
      if (isOwn) whole.exit('corrupt', `${mismatch!.line}: ${CURE}`)
      else this.#initialCheck = 'passed'
    })
  }
}
