import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { CODE, Status } from '#lib/grpc/status.ts'
import type { Budget, Sliced } from './budget.ts'
import { NONE, type Slot } from './files/segment.ts'
import { endOf } from './keys.ts'
import { checkPlan, checkPut, type Plan, planOf } from './plan.ts'
import { readKey, readRange } from './ranges.ts'
import { NO_VALUE } from './records.ts'
import { smallest } from './sort.ts'
import type { Burial, State } from './state.ts'
import type {
  Alarm,
  Change,
  DeleteRequest,
  DeleteResult,
  Key,
  KeyValue,
  KvResult,
  LeaseId,
  PutRequest,
  PutResult,
  RangeRequest,
  RangeResult,
  Result,
  TxnResult,
} from './types.ts'
import type { StoreStatistics } from './view.ts'

export const TTL_SECONDS_MAX = 9_000_000_000
/** Appending a delete costs about as much as looking at so many records. */
const VISITS_PER_DELETE = 16
const TOO_LARGE = new Status(
  CODE.resourceExhausted,
  'etcdserver: the request was applied, but its answer would be larger than 2 GiB: ask for fewer keys or previous values',
)

/**
 * `Applier` changes one state. Each change is checked before its first write, so that it happens wholly or not at all.
 * A delete of many keys takes effect at once, but appends its records in slices: in one step, a million of them would
 * keep a leader from its heartbeats for longer than an election timeout.
 */
export class Applier {
  readonly #state: State
  readonly #statistics: StoreStatistics
  readonly #budget: Budget
  /** The revision that the change at hand takes if it writes. */
  #revision = 0
  /** The result's ranges and previous values are read. That ends when they get too large. */
  #isAnswered = true
  /** The work that is left of the pending delete, `State.burial`. */
  #tombstones: Sliced<void> | undefined

  constructor(state: State, statistics: StoreStatistics, budget: Budget) {
    this.#state = state
    this.#statistics = statistics
    this.#budget = budget
  }

  apply(change: Change, isAwaited: boolean): Result | Status {
    this.finish()
    this.#revision = this.#state.revision + 1
    this.#isAnswered = isAwaited
    this.#budget.restart()
    const result = this.#change(change)
    // The other members have applied it without a look at its answer, so it cannot be refused.
    return isAwaited && !this.#isAnswered ? TOO_LARGE : result
  }

  /** `slice` goes on with a pending delete, if there is one. */
  slice(): void {
    this.#budget.refill()
    if (this.#tombstones?.next().done !== true) return
    this.#tombstones = undefined
    this.#state.burial = undefined
  }

  /** `finish` completes a pending delete in one step. */
  finish(): void {
    while (this.#tombstones !== undefined) this.slice()
  }

  #change(change: Change): Result | Status {
    const state = this.#state
    switch (change.type) {
      case 'put':
        return checkPut(state, change) ?? this.#put(change)
      case 'delete':
        return this.#delete(change)
      case 'txn': {
        const plan = planOf(state, change)
        this.#statistics.txnsTotal += 1
        return checkPlan(state, plan) ?? this.#run(plan)
      }
      case 'compact':
        return this.#compact(change.revision)
      case 'grant':
        return this.#grant(change.id, change.ttlSeconds)
      case 'revoke':
        return this.#revoke(change.id)
      case 'checkpoint':
        for (const { id, remainingSeconds } of change.leases) {
          const lease = state.leases.get(id)
          if (lease !== undefined) lease.remainingSeconds = remainingSeconds
        }
        return this.#done()
      case 'alarm':
        return this.#alarm({ member: change.member, alarm: change.alarm }, change.isRaised)
    }
  }

  #run({ succeeded, steps }: Plan): TxnResult {
    const responses = steps.map((step): KvResult => {
      if (step.type === 'put') return this.#put(step)
      if (step.type === 'delete') return this.#delete(step)
      return step.type === 'range' ? this.#range(step) : this.#run(step)
    })
    return { type: 'txn', revision: this.#state.revision, succeeded, responses }
  }

  #put(put: PutRequest): PutResult {
    this.finish()
    const state = this.#state
    const { records } = state
    const revision = this.#revision
    const old = state.current(put.key)
    const exists = old !== NONE
    const prevKv = exists && put.prevKv ? this.#previous([old])[0] : undefined
    state.append({
      key: put.key,
      createRevision: exists ? records.create(old) : revision,
      modRevision: revision,
      version: exists ? records.version(old) + 1 : 1,
      value: exists && put.ignoreValue ? records.value(old) : put.value,
      lease: exists && put.ignoreLease ? records.lease(old) : put.lease,
    })
    this.#statistics.putsTotal += 1
    return { type: 'put', revision, prevKv }
  }

  #delete(request: DeleteRequest): DeleteResult {
    this.finish()
    const state = this.#state
    const { records } = state
    const slots = state.currentIn(request)
    const prevKvs = request.prevKv ? this.#previous(slots) : []
    if (slots.length > 0) {
      const end = endOf(request)
      const covers = (slot: Slot): boolean => records.key(slot) >= request.key && records.key(slot) < end
      this.#begin(
        { covers },
        this.#appendTombstones(slots, slot => records.key(slot)),
      )
    }
    return { type: 'delete', revision: state.revision, deleted: slots.length, prevKvs }
  }

  #previous(slots: readonly Slot[]): KeyValue[] {
    const { records } = this.#state
    this.#isAnswered &&= this.#budget.claim(records.bytesOf(slots, true))
    return this.#isAnswered ? slots.map(slot => records.keyValue(slot)) : []
  }

  #begin(pending: Burial, tombstones: Sliced<void>): void {
    this.#state.revision = this.#revision
    this.#state.burial = pending
    this.#tombstones = tombstones
    this.slice()
  }

  *#appendTombstones<T>(items: readonly T[], keyOf: (item: T) => Key): Sliced<void> {
    const modRevision = this.#revision
    for (const item of items) {
      if (this.#budget.isSpent) yield
      this.#budget.visit(VISITS_PER_DELETE)
      this.#state.append({
        key: keyOf(item),
        createRevision: 0,
        modRevision,
        version: 0,
        value: NO_VALUE,
        lease: 0n,
      })
      this.#statistics.deletesTotal += 1
    }
  }

  *#appendSortedTombstones(keys: readonly Key[]): Sliced<void> {
    const sorted = yield* smallest(keys, keys.length, (a, b) => (a < b ? -1 : 1), this.#budget)
    yield* this.#appendTombstones(sorted, key => key)
  }

  #range(request: RangeRequest): RangeResult {
    this.#statistics.rangesTotal += 1
    const result = this.#isAnswered ? this.#read(request) : undefined
    this.#isAnswered = result !== undefined
    return result ?? { type: 'range', revision: this.#state.revision, kvs: [], more: false, count: 0 }
  }

  /** The next entry must not be applied in the middle of this one, so the slices of the range run without a pause. */
  #read(request: RangeRequest): RangeResult | undefined {
    const state = this.#state
    if (request.rangeEnd === '') {
      const result = readKey(state, request, state.revision)
      return this.#budget.claim(result.kvs[0]?.value.length ?? 0) ? result : undefined
    }
    const slices = readRange(state, request, state.revision, this.#budget)
    for (;;) {
      this.#budget.refill()
      const step = slices.next()
      if (step.done === true) return step.value
    }
  }

  #compact(revision: number): Result | Status {
    const state = this.#state
    if (revision <= state.compactRevision) return ERRORS.compacted
    if (revision > state.revision) return ERRORS.futureRevision
    state.compactRevision = revision
    return this.#done()
  }

  #grant(id: LeaseId, ttlSeconds: number): Result | Status {
    const { leases } = this.#state
    if (id === 0n) return ERRORS.leaseNotFound
    if (ttlSeconds > TTL_SECONDS_MAX) return ERRORS.ttlTooLarge
    if (leases.has(id)) return ERRORS.leaseExists
    leases.set(id, { id, ttlSeconds, remainingSeconds: 0, keys: new Set() })
    return this.#done()
  }

  #revoke(id: LeaseId): Result | Status {
    const state = this.#state
    const keys = state.leases.get(id)?.keys
    if (keys === undefined) return ERRORS.leaseNotFound
    state.leases.delete(id)
    if (keys.size > 0)
      this.#begin(
        { covers: slot => state.records.lease(slot) === id },
        this.#appendSortedTombstones([...keys]),
      )
    return this.#done()
  }

  #alarm(alarm: Alarm, isRaised: boolean): Result {
    const state = this.#state
    const others = state.alarms.filter(other => other.member !== alarm.member || other.alarm !== alarm.alarm)
    const wasRaised = others.length < state.alarms.length
    if (isRaised !== wasRaised) state.alarms = isRaised ? [...others, alarm] : others
    return { type: 'alarm', revision: state.revision, alarms: isRaised || wasRaised ? [alarm] : [] }
  }

  #done(): Result {
    return { type: 'done', revision: this.#state.revision }
  }
}
