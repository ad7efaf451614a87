import type { Message } from '../raft/message.ts'
import type { Raft } from '../raft/raft.ts'
import { clockOfCommand, decodeIfAny, encodeCommand } from '../store/codec.ts'
import { EXPIRY_MIN_MS } from '../store/store.ts'
import { clocksOf, MemberClock, middleOf } from './clock.ts'
import type { Moment } from './effects.ts'
import type { StateMachine } from './machine.ts'
import { CLOCK_PATH, type ClockRecord, clockRecord, parseClockRecord } from './roster.ts'

/** A difference from the wall clock that changes by more than this is a step. Less is noise of the measurement. */
const STEP_MS = 500
/** The time moves to the wall clock only this long after the last key with a TTL, whose events may still be sent. */
const QUIET_MS = 1000
/** A follower whose clock runs faster than the leader's is set back this often. */
const WINDOW_MS = 5000
/** An epoch is `term * EPOCHS + jumps`, so a leader's time may jump this often in one term. */
const EPOCHS = 2 ** 20

export interface StoreClockNeeds {
  raft: Pick<Raft, 'role' | 'term' | 'propose' | 'unapplied'>
  machine: Pick<StateMachine, 'timed' | 'roster' | 'store'>
  moment: Moment
  log: (line: string) => void
}

/** `Marks` holds what the log says about time, up to some entry. */
interface Marks {
  record: ClockRecord
  /** The term and the time of the last entry that has a time. */
  timed: { term: number; ms: number }
}

/**
 * `StoreClock` gives the time by which keys expire (docs/protocols/etcd.md, "Times to live"). It starts at the wall
 * clock that most members agree on, and then runs by the leader's monotonic clock, so a step does not move it.
 *
 * - The leader's messages tell the time, and votes tell it to the next leader.
 * - The log records how far the wall clock is ahead, for a start at which no running member knows the time.
 * - While no key has a TTL, the time jumps to the wall clock, which is all that older versions know.
 *
 * The time reaches the store only in entries, so the replicas do not depend on it.
 */
export class StoreClock {
  readonly #needs: StoreClockNeeds
  readonly #agreed: MemberClock
  /** The time minus the monotonic clock. */
  #aheadMs = 0
  /** Names an unbroken run of the time, and grows with each leader and jump. It is 0 until a leader has told one. */
  #epoch = 0
  /** The highest `#aheadMs` heard since `#windowMs`, which came with the least delay. */
  #bestMs = 0
  #windowMs = 0
  /** Leader: the term that it took the time over for, and the last record in its log. */
  #ledTerm = 0
  #written: ClockRecord = { aheadMs: 0, term: 0 }
  /** The last tick at which a key had a TTL. */
  #usedMs = Number.NEGATIVE_INFINITY

  constructor(needs: StoreClockNeeds) {
    this.#needs = needs
    this.#agreed = new MemberClock(needs.moment.nowMs, needs.moment.wallMs)
  }

  /** `wallMs` returns the store's time at the monotonic time `nowMs`, in whole milliseconds since 1970. */
  wallMs(nowMs: number): number {
    const { timed, roster } = this.#needs.machine
    if (this.#knows(timed.term)) return this.#at(nowMs)
    return timeAt(this.#agreed.wallMs(nowMs), { timed, record: roster.clock })
  }

  /** `wallAheadMs` says how far the agreed wall clock is ahead of the store's time, as far as applied. */
  get wallAheadMs(): number {
    const { timed, roster } = this.#needs.machine
    return recordedMs(roster.clock, timed.term)
  }

  /** `adjust` takes the wall clocks as `MemberClock` does. A leader then looks for a step. */
  adjust(nowMs: number, wallMs: number, others: readonly number[]): void {
    const { raft, machine } = this.#needs
    this.#agreed.adjust(nowMs, wallMs, others)
    if (machine.store.expiring > 0) this.#usedMs = nowMs
    if (raft.role === 'leader' && raft.term === this.#ledTerm) this.#followWall()
  }

  /** `takeOver` starts a new leader's epoch. It must run before that leader puts a time into its log. */
  takeOver(): void {
    const { raft, moment } = this.#needs
    if (raft.role !== 'leader' || raft.term === this.#ledTerm) return
    const marks = this.#marksAtEnd()
    const { record, timed } = marks
    this.#agreed.adjust(moment.nowMs, moment.wallMs, clocksOf(moment.peers))
    if (!this.#knows(timed.term)) this.#aheadMs = this.#start(marks) - moment.nowMs
    this.#begin(raft.term * EPOCHS, this.#aheadMs)
    this.#ledTerm = raft.term
    this.#written = record
    this.#followWall()
  }

  /** `tell` writes the time into fields that the message does not use, and that older versions ignore. */
  tell(message: Message): void {
    if (!carriesTime(message) || this.#epoch === 0) return
    message.hintIndex = this.#at(this.#needs.moment.nowMs)
    if (message.type === 'voteAnswer') message.logTerm = this.#epoch
    else message.hintTerm = this.#epoch
  }

  /** `hear` takes the time from a message. Delays and suspends only make a time late, so the latest one counts. */
  hear(message: Message): void {
    if (!carriesTime(message)) return
    const epoch = message.type === 'voteAnswer' ? message.logTerm : message.hintTerm
    if (epoch === 0 || epoch < this.#epoch) return
    const { nowMs } = this.#needs.moment
    const aheadMs = message.hintIndex - nowMs
    if (epoch > this.#epoch) this.#begin(epoch, aheadMs)
    this.#aheadMs = Math.max(this.#aheadMs, aheadMs)
    this.#bestMs = Math.max(this.#bestMs, aheadMs)
    if (message.type !== 'heartbeat' || nowMs - this.#windowMs < WINDOW_MS) return
    this.#aheadMs = this.#bestMs
    this.#bestMs = aheadMs
    this.#windowMs = nowMs
  }

  #begin(epoch: number, aheadMs: number): void {
    this.#epoch = epoch
    this.#aheadMs = aheadMs
    this.#bestMs = aheadMs
    this.#windowMs = this.#needs.moment.nowMs
  }

  #at(nowMs: number): number {
    return Math.round(nowMs + this.#aheadMs)
  }

  /** The time is unknown after a start, and after a leader of an older version has written times by its wall clock. */
  #knows(timedTerm: number): boolean {
    return this.#epoch > 0 && this.#epoch >= timedTerm * EPOCHS
  }

  /**
   * `#start` picks the time when no voter knows it. Of two wall clocks that differ, it takes the earlier one unless the
   * log proves it wrong, because a key that goes early does more harm than one that stays.
   */
  #start(marks: Marks): number {
    const { nowMs, wallMs, peers } = this.#needs.moment
    const [low, high] = middleOf([wallMs - nowMs, ...clocksOf(peers)])
    const earlyMs = timeAt(nowMs + low, marks)
    return earlyMs > marks.timed.ms ? earlyMs : timeAt(nowMs + high, marks)
  }

  /** `#marksAtEnd` includes the entries that are not applied yet, because a leader commits all of its log. */
  #marksAtEnd(): Marks {
    const { raft, machine } = this.#needs
    const marks: Marks = { record: machine.roster.clock, timed: machine.timed }
    for (const { type, term, data } of raft.unapplied()) {
      const command = type === 'normal' && data.length > 0 ? decodeIfAny(data) : undefined
      if (command === undefined) continue
      const { operation } = command
      const ms = clockOfCommand(command)
      if (ms !== 0) marks.timed = { term, ms }
      else if (operation.type === 'set' && operation.path === CLOCK_PATH)
        marks.record = parseClockRecord(operation.value)
    }
    return marks
  }

  /** Leader: moves the time to a wall clock that has stepped if no key would notice, and else records the step. */
  #followWall(): void {
    const { nowMs } = this.#needs.moment
    const wallMs = this.#agreed.wallMs(nowMs)
    const aheadMs = wallMs - this.#at(nowMs)
    const knownMs = this.#written.aheadMs
    if (Math.abs(aheadMs) <= STEP_MS) {
      this.#record(0)
    } else if (wallMs >= EXPIRY_MIN_MS && this.#mayJump()) {
      if (this.#record(0)) this.#begin(this.#epoch + 1, wallMs - nowMs)
    } else {
      this.#record(Math.abs(aheadMs - knownMs) > STEP_MS ? aheadMs : knownMs)
    }
  }

  #mayJump(): boolean {
    const { machine, moment } = this.#needs
    if (machine.store.expiring > 0 || moment.nowMs - this.#usedMs < QUIET_MS) return false
    return (this.#epoch + 1) % EPOCHS !== 0 && this.#marksAtEnd().timed === machine.timed
  }

  /** `#record` returns whether the log has the difference now. One that is not 0 is written again in each term. */
  #record(aheadMs: number): boolean {
    const { raft, log } = this.#needs
    const { term } = raft
    const before = this.#written
    if (aheadMs === before.aheadMs && (aheadMs === 0 || term === before.term)) return true
    if (raft.propose(encodeCommand(0, 0, clockRecord({ aheadMs, term }))) !== 'appended') return false
    this.#written = { aheadMs, term }
    if (aheadMs !== before.aheadMs) log(describe(aheadMs))
    return true
  }
}

/** `timeAt` counts downtime by the wall clock, unless that is behind the log, as after a boot without a battery. */
function timeAt(wallMs: number, { record, timed }: Marks): number {
  return Math.max(wallMs - recordedMs(record, timed.term), timed.ms, EXPIRY_MIN_MS)
}

/** A record does not count once a later leader has written times without renewing it, as an older version does. */
function recordedMs(record: ClockRecord, timedTerm: number): number {
  return record.term >= timedTerm ? record.aheadMs : 0
}

function carriesTime({ type }: Message): boolean {
  return type === 'append' || type === 'heartbeat' || type === 'voteAnswer'
}

function describe(aheadMs: number): string {
  if (aheadMs === 0) return 'keys expire by the wall clock again'
  const how = `${(Math.abs(aheadMs) / 1000).toFixed(1)} s ${aheadMs > 0 ? 'ahead of' : 'behind'}`
  return `the wall clock has stepped and is ${how} the store's time: keys keep their remaining times`
}
