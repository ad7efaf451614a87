// Ranges and transactions of the model. They are as naive as can be, and share only types with the store.

import { ERRORS } from '#lib/etcd/v3/errors.ts'
import type { Status } from '#lib/grpc/status.ts'
import type {
  Compare,
  DeleteRequest,
  Key,
  KeyRange,
  KeyValue,
  KvRequest,
  KvResult,
  LeaseId,
  PutRequest,
  RangeRequest,
  RangeResult,
  WatchEvent,
} from '../../../../daemons/etcd/mvcc/types.ts'

export type Keys = ReadonlyMap<Key, KeyValue>

/** `Keyspace` is the part of a state that a transaction looks at. */
export interface Keyspace {
  readonly revision: number
  readonly compactRevision: number
  readonly keys: Keys
  /** The TTL of each lease, in seconds. */
  readonly leases: ReadonlyMap<LeaseId, number>
}

/** A `Plan` is a request whose compares have been decided. */
type Plan = Exclude<KvRequest, { type: 'txn' }> | { type: 'txn'; succeeded: boolean; plans: Plan[] }

const EMPTY = new Uint8Array(0)
const ABSENT: KeyValue = { key: '', createRevision: 0, modRevision: 0, version: 0, value: EMPTY, lease: 0n }

/** `contains` tells whether a key is in a range. */
export function contains({ key, rangeEnd }: KeyRange, other: Key): boolean {
  if (rangeEnd === '') return other === key
  return other >= key && (rangeEnd === '\0' || other < rangeEnd)
}

/** `within` lists the keys of a range in order. */
export function within(keys: Keys, range: KeyRange): KeyValue[] {
  return [...keys.values()].filter(({ key }) => contains(range, key)).sort((a, b) => order(a.key, b.key))
}

/** A `Transaction` runs requests on a copy of the keys, and collects the events. */
export class Transaction {
  readonly events: WatchEvent[] = []
  keys: Keys
  readonly #before: Keyspace
  readonly #keysAt: (revision: number) => Keys

  constructor(before: Keyspace, keysAt: (revision: number) => Keys) {
    this.keys = before.keys
    this.#before = before
    this.#keysAt = keysAt
  }

  get revision(): number {
    return this.#before.revision + (this.events.length > 0 ? 1 : 0)
  }

  /** `run` changes nothing if it refuses. */
  run(request: KvRequest): KvResult | Status {
    const plan = this.#plan(request)
    // As in the original, a put that cannot be done is named before a range that cannot.
    return this.#refusal(plan, 'put') ?? this.#refusal(plan, 'range') ?? this.#carryOut(plan)
  }

  #plan(request: KvRequest): Plan {
    if (request.type !== 'txn') return request
    const succeeded = request.compares.every(compare => holds(compare, this.#before.keys))
    const plans = (succeeded ? request.success : request.failure).map(inner => this.#plan(inner))
    return { type: 'txn', succeeded, plans }
  }

  #refusal(plan: Plan, type: 'put' | 'range'): Status | undefined {
    const { keys, leases, revision, compactRevision } = this.#before
    if (plan.type === 'txn') return plan.plans.map(inner => this.#refusal(inner, type)).find(Boolean)
    if (plan.type !== type) return undefined
    if (plan.type === 'put') {
      if ((plan.ignoreValue || plan.ignoreLease) && !keys.has(plan.key)) return ERRORS.keyNotFound
      return plan.lease === 0n || leases.has(plan.lease) ? undefined : ERRORS.leaseNotFound
    }
    if (plan.revision > revision) return ERRORS.futureRevision
    return plan.revision > 0 && plan.revision < compactRevision ? ERRORS.compacted : undefined
  }

  #carryOut(plan: Plan): KvResult {
    switch (plan.type) {
      case 'txn': {
        const responses = plan.plans.map(inner => this.#carryOut(inner))
        return { type: 'txn', revision: this.revision, succeeded: plan.succeeded, responses }
      }
      case 'put':
        return this.#put(plan)
      case 'delete':
        return this.#delete(plan)
      case 'range':
        return select(plan, plan.revision > 0 ? this.#keysAt(plan.revision) : this.keys, this.revision)
    }
  }

  #put({ key, value, lease, ignoreValue, ignoreLease, prevKv }: PutRequest): KvResult {
    const old = this.keys.get(key)
    const revision = this.#before.revision + 1
    const kv = {
      key,
      createRevision: old?.createRevision ?? revision,
      modRevision: revision,
      version: (old?.version ?? 0) + 1,
      value: ignoreValue ? old!.value : value,
      lease: ignoreLease ? old!.lease : lease,
    }
    this.keys = new Map(this.keys).set(key, kv)
    this.events.push({ kv, prevKv: old })
    return { type: 'put', revision, prevKv: prevKv ? old : undefined }
  }

  #delete(request: DeleteRequest): KvResult {
    const gone = within(this.keys, request)
    this.keys = new Map([...this.keys].filter(([key]) => !contains(request, key)))
    for (const old of gone)
      this.events.push({
        kv: { ...ABSENT, key: old.key, modRevision: this.#before.revision + 1 },
        prevKv: old,
      })
    const prevKvs = request.prevKv ? gone : []
    return { type: 'delete', revision: this.revision, deleted: gone.length, prevKvs }
  }
}

function select(request: RangeRequest, keys: Keys, revision: number): RangeResult {
  const { sortTarget, limit, countOnly, keysOnly } = request
  const all = within(keys, request)
  const isBetween = (value: number, min: number, max: number) => value >= min && (max === 0 || value <= max)
  const sign = request.sortOrder === 'descend' ? -1 : 1
  const found = (countOnly ? [] : all)
    .filter(kv => isBetween(kv.modRevision, request.minModRevision, request.maxModRevision))
    .filter(kv => isBetween(kv.createRevision, request.minCreateRevision, request.maxCreateRevision))
    .sort((a, b) => sign * order(fieldOf(a, sortTarget), fieldOf(b, sortTarget)))
  const kvs = found.slice(0, limit || undefined).map(kv => (keysOnly ? { ...kv, value: EMPTY } : kv))
  return { type: 'range', revision, kvs, more: kvs.length < found.length, count: all.length }
}

function holds(compare: Compare, keys: Keys): boolean {
  const found = within(keys, compare)
  if (found.length === 0 && compare.target === 'value') return false
  const operand = compare.target === 'value' ? textOf(compare.operand) : compare.operand
  return (found.length === 0 ? [ABSENT] : found).every(kv => {
    const sign = order(fieldOf(kv, compare.target), operand)
    return { equal: sign === 0, notEqual: sign !== 0, greater: sign > 0, less: sign < 0 }[compare.result]
  })
}

type Field = string | number | bigint

function fieldOf(kv: KeyValue, target: Compare['target'] | 'key'): Field {
  if (target === 'value') return textOf(kv.value)
  const { key, version, lease } = kv
  return { key, version, lease, create: kv.createRevision, mod: kv.modRevision }[target]
}

function order(a: Field, b: Field): number {
  return a === b ? 0 : a < b ? -1 : 1
}

/** `textOf` gives one character for each byte. */
export function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1')
}
