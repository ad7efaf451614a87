import { validate } from '../../../../daemons/etcd/mvcc/requests.ts'
import type {
  Change,
  Compare,
  KeyRange,
  KvRequest,
  PutRequest,
  RangeRequest,
  TxnRequest,
  WatchRequest,
} from '../../../../daemons/etcd/mvcc/types.ts'
import type { Random } from '../../random.ts'
import { del, put, range, txn, watch } from './requests.ts'

const KEYS = [...'\0abc\x80\xff'].flatMap(first => ['', '\0', 'a', 'b', '\xff'].map(rest => first + rest))
const LEASES = [1n, 2n ** 32n, -7n, 2n ** 63n - 1n]

/** `Traffic` draws requests with every option, over few keys so that they meet. */
export class Traffic {
  readonly #random: Random
  readonly #store: { revision: number; compactRevision: number }

  constructor(random: Random, store: { revision: number; compactRevision: number }) {
    this.#random = random
    this.#store = store
  }

  change(): Change {
    const random = this.#random
    const roll = random.below(100)
    const id = random.pick(LEASES)
    if (roll < 50) return this.#put()
    if (roll < 58) return this.#delete()
    if (roll < 80) return this.#validTxn()
    if (roll < 86) return { type: 'compact', revision: this.#revision() }
    if (roll < 93) return { type: 'grant', id, ttlSeconds: 2 + random.below(60) }
    if (roll < 96) return { type: 'revoke', id }
    if (roll < 98) return { type: 'checkpoint', leases: [{ id, remainingSeconds: random.below(9) }] }
    const alarm = random.pick(['nospace', 'corrupt'] as const)
    return { type: 'alarm', isRaised: random.chance(0.5), member: random.pick(['a1', 'b2']), alarm }
  }

  read(): RangeRequest | TxnRequest {
    return this.#random.chance(0.8) ? this.#range() : this.txn(1, () => this.#range())
  }

  watch(): WatchRequest {
    const random = this.#random
    const { key, rangeEnd } = this.#keys()
    return watch(key, {
      rangeEnd: rangeEnd !== '\0' && rangeEnd <= key ? '' : rangeEnd,
      startRevision: random.chance(0.4) ? 0 : this.#revision() + random.below(3),
      progressNotify: random.chance(0.5),
      noPut: random.chance(0.15),
      noDelete: random.chance(0.15),
      prevKv: random.chance(0.5),
    })
  }

  /** `txn` may return a transaction with duplicate keys. */
  txn(depth: number, operation = (): KvRequest => this.#operation()): TxnRequest {
    const random = this.#random
    const some = <T>(end: number, make: () => T): T[] => Array.from({ length: random.below(end) }, make)
    const branch = () =>
      some(4, () => (depth > 0 && random.chance(0.25) ? this.txn(depth - 1, operation) : operation()))
    return txn(
      branch(),
      branch(),
      some(3, () => this.#compare()),
    )
  }

  #validTxn(): TxnRequest {
    for (;;) {
      const request = this.txn(2)
      if (validate(request, 128) === undefined) return request
    }
  }

  #operation(): KvRequest {
    const roll = this.#random.below(10)
    return roll < 5 ? this.#put() : roll < 7 ? this.#delete() : this.#range()
  }

  #put(): PutRequest {
    const random = this.#random
    const ignoreValue = random.chance(0.08)
    const ignoreLease = random.chance(0.08)
    const lease = ignoreLease || random.chance(0.75) ? 0n : random.pick(LEASES)
    const prevKv = random.chance(0.5)
    return put(random.pick(KEYS), ignoreValue ? '' : this.#value(), {
      lease,
      ignoreValue,
      ignoreLease,
      prevKv,
    })
  }

  #delete(): KvRequest & Change {
    const { key, rangeEnd } = this.#keys()
    return del(key, { rangeEnd: this.#random.chance(0.6) ? '' : rangeEnd, prevKv: this.#random.chance(0.5) })
  }

  #range(): RangeRequest {
    const random = this.#random
    const { key, rangeEnd } = this.#keys()
    const bound = (): number => (random.chance(0.1) ? this.#revision() : 0)
    return range(key, {
      rangeEnd,
      limit: random.chance(0.5) ? 0 : random.below(8),
      revision: random.chance(0.5) ? 0 : this.#revision(),
      sortOrder: random.pick(['none', 'ascend', 'descend'] as const),
      sortTarget: random.pick(['key', 'key', 'version', 'create', 'mod', 'value'] as const),
      serializable: random.chance(0.5),
      keysOnly: random.chance(0.2),
      countOnly: random.chance(0.15),
      minModRevision: bound(),
      maxModRevision: bound(),
      minCreateRevision: bound(),
      maxCreateRevision: bound(),
    })
  }

  #compare(): Compare {
    const random = this.#random
    const base = { ...this.#keys(), result: random.pick(['equal', 'greater', 'less', 'notEqual'] as const) }
    const target = random.pick(['version', 'create', 'mod', 'value', 'lease'] as const)
    if (target === 'value') return { ...base, target, operand: this.#value() }
    if (target === 'lease') return { ...base, target, operand: random.pick([0n, ...LEASES]) }
    return { ...base, target, operand: random.chance(0.5) ? random.below(3) : this.#revision() }
  }

  #keys(): KeyRange {
    const random = this.#random
    return {
      key: random.pick(KEYS),
      rangeEnd: random.pick(['', '', '\0', random.pick(KEYS), random.pick(KEYS)]),
    }
  }

  /** Some values are longer than a chunk and a slice of the tiny limits. */
  #value(): Buffer {
    return Buffer.alloc(this.#random.pick([0, 1, 1, 30, 300, 300, 900]), this.#random.pick([0, 120, 255]))
  }

  /** Most revisions are readable, and some are just outside. */
  #revision(): number {
    const { revision, compactRevision } = this.#store
    const low = Math.max(0, compactRevision - 1)
    return low + this.#random.below(revision + 2 - low)
  }
}
