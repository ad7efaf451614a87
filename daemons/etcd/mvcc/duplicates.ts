import { endOf, lowerBound } from './keys.ts'
import type { DeleteRequest, Key, KvRequest, PutRequest, TxnRequest } from './types.ts'

type Write = PutRequest | DeleteRequest

/**
 * `hasDuplicate` tells whether a transaction can put a key twice, or put and delete it, in one run. Inner transactions
 * let a request have many thousands of writes, so they are not compared in pairs.
 */
export function hasDuplicate(txn: TxnRequest): boolean {
  if (isSingle(txn.success) && isSingle(txn.failure)) return false
  const keys = new Set<Key>()
  for (const write of writesOf([txn])) if (write.type === 'put') keys.add(write.key)
  return keys.size > 0 && !new Claims([...keys].sort()).claimAll([txn])
}

function isSingle(operations: readonly KvRequest[]): boolean {
  return operations.length === 0 || (operations.length === 1 && operations[0]!.type !== 'txn')
}

function writesOf(operations: readonly KvRequest[], writes: Write[] = []): Write[] {
  for (const operation of operations) {
    if (operation.type === 'txn') writesOf(operation.failure, writesOf(operation.success, writes))
    else if (operation.type !== 'range') writes.push(operation)
  }
  return writes
}

/** `Claims` counts the writes that can run before the one at hand, by the rank of the keys that are put anywhere. */
class Claims {
  readonly #keys: readonly Key[]
  readonly #puts: PrefixSums
  /** A delete adds 1 where it begins and -1 where it ends, so the sum up to a key counts the deletes that cover it. */
  readonly #deletes: PrefixSums

  constructor(keys: readonly Key[]) {
    this.#keys = keys
    this.#puts = new PrefixSums(keys.length)
    this.#deletes = new PrefixSums(keys.length)
  }

  /** `claimAll` returns false at the first conflict. */
  claimAll(operations: readonly KvRequest[]): boolean {
    return operations.every(operation => {
      if (operation.type === 'range') return true
      if (operation.type === 'txn') return this.#claimBranches(operation)
      if (this.#conflicts(operation)) return false
      this.#count(operation, 1)
      return true
    })
  }

  /** The branches exclude each other, so one is set aside while the other is checked. The shorter one is cheaper. */
  #claimBranches({ success, failure }: TxnRequest): boolean {
    const isSuccessShorter = writesOf(success).length < writesOf(failure).length
    const [shorter, longer] = isSuccessShorter ? [success, failure] : [failure, success]
    if (!this.claimAll(shorter)) return false
    const aside = writesOf(shorter)
    for (const write of aside) this.#count(write, -1)
    if (!this.claimAll(longer)) return false
    for (const write of aside) this.#count(write, 1)
    return true
  }

  #conflicts(write: Write): boolean {
    const [start, end] = this.#ranks(write)
    if (this.#puts.before(end) > this.#puts.before(start)) return true
    return write.type === 'put' && this.#deletes.before(end) > 0
  }

  #count(write: Write, amount: number): void {
    const [start, end] = this.#ranks(write)
    if (write.type === 'put') {
      this.#puts.add(start, amount)
    } else {
      this.#deletes.add(start, amount)
      this.#deletes.add(end, -amount)
    }
  }

  #ranks(write: Write): [number, number] {
    const start = lowerBound(this.#keys, write.key)
    if (write.type === 'put') return [start, start + 1]
    return [start, Math.max(start, lowerBound(this.#keys, endOf(write)))]
  }
}

/** `PrefixSums` is a Fenwick tree. */
class PrefixSums {
  readonly #sums: Int32Array

  constructor(length: number) {
    this.#sums = new Int32Array(length + 1)
  }

  add(place: number, amount: number): void {
    for (let at = place + 1; at < this.#sums.length; at += at & -at) this.#sums[at]! += amount
  }

  before(place: number): number {
    let sum = 0
    for (let at = place; at > 0; at -= at & -at) sum += this.#sums[at]!
    return sum
  }
}
