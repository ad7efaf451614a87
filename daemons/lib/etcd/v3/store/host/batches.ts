import type { EtcdError } from '../../../errors.ts'
import type { KeysResponse } from '../../../types.ts'
import { ERRORS } from '../../errors.ts'
import { KV, type TxnResponse } from '../../generated/kv_pb.js'
import { isRefused, isTooLarge, RefusedCall, refuse } from '../failures.ts'
import { foundIn, indexIn, rangeIn } from '../txn.ts'
import { batchTxn, firstBatch, OWNER_STEP, objection, type Write, writeTxn, written } from '../write.ts'
import type { Caller } from './caller.ts'
import { ROUNDS_MAX, unsettled } from './expiring.ts'
import type { Leases } from './leases.ts'

export type Outcome = KeysResponse | EtcdError

/** etcd allows 128 steps by default. An inner transaction gets what the outer one leaves, and needs up to five. */
const BATCH_WRITES_MAX = 120
/** A batch gets one timeout for each this many writes. */
const WRITES_IN_TIME = 32

/** `BatchWriter` writes keys that need no lease of their own, many in one transaction. */
export class BatchWriter {
  readonly #caller: Caller
  readonly #leases: Leases
  #writesMax = BATCH_WRITES_MAX

  constructor(caller: Caller, leases: Leases) {
    this.#caller = caller
    this.#leases = leases
  }

  /** `write` executes the writes in order, and reports each outcome as soon as it is known. */
  async write(
    writes: readonly Write[],
    signal: AbortSignal | undefined,
    report: (write: Write, outcome: Outcome) => void,
  ): Promise<void> {
    for (let at = 0, most = this.#writesMax; at < writes.length;) {
      const batch = firstBatch(writes.slice(at, at + most))
      try {
        for (const [write, outcome] of await this.#settle(batch, signal)) report(write, outcome)
      } catch (error) {
        if (!(error instanceof RefusedCall)) throw error
        const isTooMany = isRefused(error, ERRORS.tooManyOps)
        if (!(isTooMany || isTooLarge(error.call) || isRefused(error, ERRORS.permissionDenied))) throw error
        if (batch.length > 1) {
          // Halving finds the limit of this cluster, or the one write that is to blame.
          most = Math.ceil(batch.length / 2)
          if (isTooMany) this.#writesMax = most
          continue
        }
        report(batch[0]!, error)
      }
      at += batch.length
    }
  }

  /** `#settle` repeats the writes that named a wrong lease for their owner. The failure has shown the right one. */
  async #settle(batch: readonly Write[], signal: AbortSignal | undefined): Promise<Map<Write, Outcome>> {
    const outcomes = new Map<Write, Outcome>()
    for (let round = 0, left = batch; left.length > 0; round++) {
      if (round === ROUNDS_MAX) throw unsettled(left[0]!.owner!)
      const leases = left.map(({ owner }) => (owner === undefined ? 0n : this.#leases.hint(owner)))
      const { answers, index } = await this.#send(left, leases, signal)
      for (const [at, write] of left.entries()) {
        const answer = answers[at]!
        const outcome = answer.succeeded
          ? written(write, leases[at]!, answer, index)
          : this.#explain(write, answer, index)
        if (outcome !== undefined) outcomes.set(write, outcome)
      }
      left = left.filter(write => !outcomes.has(write))
    }
    return outcomes
  }

  async #send(
    writes: readonly Write[],
    leases: readonly bigint[],
    signal: AbortSignal | undefined,
  ): Promise<{ answers: TxnResponse[]; index: number }> {
    const txns = writes.map((write, at) => writeTxn(write, leases[at]!))
    const isOneShot = writes.some(({ action }) => action === 'create')
    const manner = { signal, isOneShot, share: Math.ceil(writes.length / WRITES_IN_TIME) }
    const isAlone = writes.length === 1
    const answer = await this.#caller.call(KV.method.txn, isAlone ? txns[0]! : batchTxn(writes, txns), manner)
    const answers = isAlone ? [answer] : answer.responses.map(({ response }) => response.value as TxnResponse)
    return { answers, index: indexIn(answer) }
  }

  #explain(write: Write, answer: TxnResponse, index: number): EtcdError | undefined {
    if (write.owner !== undefined) {
      const [owner] = rangeIn(answer, OWNER_STEP).kvs
      this.#leases.note(write.owner, owner?.lease ?? 0n)
      if (owner === undefined) return refuse('keyNotFound', write.owner, index)
    }
    return objection(write, foundIn(answer), index)
  }
}
