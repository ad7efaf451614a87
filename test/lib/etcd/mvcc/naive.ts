import { ERRORS } from '#lib/etcd/v3/errors.ts'
import type { Status } from '#lib/grpc/status.ts'
import type {
  Alarm,
  Change,
  Compare,
  KeyRange,
  KeyValue,
  KvRequest,
  KvResult,
  Lease,
  RangeRequest,
  RangeResult,
  Result,
  TxnRequest,
  WatchEvent,
  WatchRequest,
} from '../../../../daemons/etcd/mvcc/types.ts'

const EMPTY = Buffer.alloc(0)

/** `covers` tells whether a range has a key. */
export function covers({ key, rangeEnd }: KeyRange, other: string): boolean {
  return rangeEnd === '' ? other === key : other >= key && (rangeEnd === '\0' || other < rangeEnd)
}

/** `NaiveStore` follows the rules of v3 in the plainest way. It keeps all history, and replays it for each read. */
export class NaiveStore {
  revision = 1
  compactRevision = -1
  readonly history: WatchEvent[] = []
  readonly leases = new Map<bigint, Lease>()
  alarms: Alarm[] = []
  #next = 0

  apply(change: Change | RangeRequest): Result | Status {
    this.#next = this.revision + 1
    switch (change.type) {
      case 'compact':
        if (change.revision <= this.compactRevision) return ERRORS.compacted
        if (change.revision > this.revision) return ERRORS.futureRevision
        this.compactRevision = change.revision
        break
      case 'grant':
        if (this.leases.has(change.id)) return ERRORS.leaseExists
        this.leases.set(change.id, { id: change.id, ttlSeconds: change.ttlSeconds, remainingSeconds: 0 })
        break
      case 'revoke':
        if (!this.leases.delete(change.id)) return ERRORS.leaseNotFound
        for (const kv of this.at(this.revision)) if (kv.lease === change.id) this.#delete(kv)
        break
      case 'checkpoint':
        for (const { id, remainingSeconds } of change.leases)
          if (this.leases.has(id)) this.leases.set(id, { ...this.leases.get(id)!, remainingSeconds })
        break
      case 'alarm':
        return this.#alarm({ member: change.member, alarm: change.alarm }, change.isRaised)
      default: {
        const chosen = new Map<TxnRequest, boolean>()
        return this.#refusal(this.#choose(change, chosen)) ?? this.#run(change, chosen)
      }
    }
    return { type: 'done', revision: this.revision }
  }

  /** `at` returns the keys that exist at a revision, in order. */
  at(revision: number, range: KeyRange = { key: '', rangeEnd: '\0' }): KeyValue[] {
    const keys = new Map<string, KeyValue>()
    for (const { kv } of this.history)
      if (kv.modRevision <= revision && covers(range, kv.key)) keys.set(kv.key, kv)
    return [...keys.values()].filter(kv => kv.version > 0).sort((a, b) => (a.key < b.key ? -1 : 1))
  }

  /** `kept` returns the changes that a compaction leaves. */
  kept(): KeyValue[] {
    const mark = this.compactRevision
    const visible = new Set(this.at(mark))
    return this.history.map(({ kv }) => kv).filter(kv => kv.modRevision >= mark || visible.has(kv))
  }

  events(watch: WatchRequest, from: number, to: number): WatchEvent[] {
    return this.history
      .filter(({ kv }) => kv.modRevision >= from && kv.modRevision <= to && covers(watch, kv.key))
      .filter(({ kv }) => !(kv.version === 0 ? watch.noDelete : watch.noPut))
      .map(({ kv, prevKv }) => ({ kv, prevKv: watch.prevKv ? prevKv : undefined }))
  }

  #alarm(alarm: Alarm, isRaised: boolean): Result {
    const at = this.alarms.findIndex(other => other.member === alarm.member && other.alarm === alarm.alarm)
    if (isRaised && at < 0) this.alarms.push(alarm)
    if (!isRaised && at >= 0) this.alarms.splice(at, 1)
    return { type: 'alarm', revision: this.revision, alarms: isRaised || at >= 0 ? [alarm] : [] }
  }

  /** `#choose` evaluates the compares, and returns the operations that will run. */
  #choose(request: KvRequest, chosen: Map<TxnRequest, boolean>): KvRequest[] {
    if (request.type !== 'txn') return [request]
    const succeeded = request.compares.every(compare => this.#holds(compare))
    chosen.set(request, succeeded)
    return (succeeded ? request.success : request.failure).flatMap(inner => this.#choose(inner, chosen))
  }

  #holds(compare: Compare): boolean {
    const kvs = this.at(this.revision, compare)
    if (kvs.length === 0 && compare.target === 'value') return false
    return (kvs.length === 0 ? [tombstone('', 0)] : kvs).every(kv => {
      const actual = field(kv, compare.target)
      const operand = compare.target === 'value' ? text(compare.operand) : compare.operand
      const results = { equal: actual === operand, notEqual: actual !== operand }
      return { ...results, less: actual < operand, greater: actual > operand }[compare.result]
    })
  }

  #refusal(operations: KvRequest[]): Status | undefined {
    for (const put of operations.filter(operation => operation.type === 'put')) {
      const exists = this.at(this.revision, { key: put.key, rangeEnd: '' }).length > 0
      if ((put.ignoreLease || put.ignoreValue) && !exists) return ERRORS.keyNotFound
      if (put.lease !== 0n && !this.leases.has(put.lease)) return ERRORS.leaseNotFound
    }
    for (const { revision } of operations.filter(operation => operation.type === 'range')) {
      if (revision > this.revision) return ERRORS.futureRevision
      if (revision > 0 && revision < this.compactRevision) return ERRORS.compacted
    }
    return undefined
  }

  #run(request: KvRequest, chosen: Map<TxnRequest, boolean>): KvResult {
    if (request.type === 'range') return this.#range(request)
    if (request.type === 'txn') {
      const succeeded = chosen.get(request)!
      const responses = (succeeded ? request.success : request.failure).map(inner => this.#run(inner, chosen))
      return { type: 'txn', revision: this.revision, succeeded, responses }
    }
    if (request.type === 'delete') {
      const kvs = this.at(this.revision, request)
      for (const kv of kvs) this.#delete(kv)
      return {
        type: 'delete',
        revision: this.revision,
        deleted: kvs.length,
        prevKvs: request.prevKv ? kvs : [],
      }
    }
    const [prevKv] = this.at(this.revision, { key: request.key, rangeEnd: '' })
    this.revision = this.#next
    const kv = {
      key: request.key,
      createRevision: prevKv?.createRevision ?? this.revision,
      modRevision: this.revision,
      version: (prevKv?.version ?? 0) + 1,
      value: request.ignoreValue ? prevKv!.value : request.value,
      lease: request.ignoreLease ? prevKv!.lease : request.lease,
    }
    this.history.push({ kv, prevKv })
    return { type: 'put', revision: this.revision, prevKv: request.prevKv ? prevKv : undefined }
  }

  #delete(prevKv: KeyValue): void {
    this.revision = this.#next
    this.history.push({ kv: tombstone(prevKv.key, this.revision), prevKv })
  }

  #range(request: RangeRequest): RangeResult {
    const { limit, minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request
    const all = this.at(request.revision || this.revision, request)
    const hasFilter = minModRevision + maxModRevision + minCreateRevision + maxCreateRevision > 0
    const isCutFirst = limit > 0 && request.sortOrder === 'none' && !hasFilter
    const sign = request.sortOrder === 'descend' ? -1 : 1
    const kvs = (request.countOnly ? [] : isCutFirst ? all.slice(0, limit + 1) : all)
      .filter(kv => kv.modRevision >= minModRevision && kv.modRevision <= (maxModRevision || Infinity))
      .filter(
        kv => kv.createRevision >= minCreateRevision && kv.createRevision <= (maxCreateRevision || Infinity),
      )
      .sort((a, b) => {
        const [one, other] = [field(a, request.sortTarget), field(b, request.sortTarget)]
        return sign * (Number(one > other) - Number(one < other))
      })
      .map(kv => (request.keysOnly ? { ...kv, value: EMPTY } : kv))
    const more = limit > 0 && kvs.length > limit
    return {
      type: 'range',
      revision: this.revision,
      kvs: more ? kvs.slice(0, limit) : kvs,
      more,
      count: all.length,
    }
  }
}

function tombstone(key: string, modRevision: number): KeyValue {
  return { key, createRevision: 0, modRevision, version: 0, value: EMPTY, lease: 0n }
}

function text(value: Uint8Array): string {
  return Buffer.from(value).toString('latin1')
}

function field(kv: KeyValue, name: RangeRequest['sortTarget'] | 'lease'): string | number | bigint {
  if (name === 'value') return text(kv.value)
  return name === 'mod' ? kv.modRevision : name === 'create' ? kv.createRevision : kv[name]
}
