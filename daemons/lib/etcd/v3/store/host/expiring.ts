import { EndpointError, ErrorCode, hasCode } from '../../../errors.ts'
import type { KeysResponse } from '../../../types.ts'
import { ERRORS } from '../../errors.ts'
import { KV } from '../../generated/kv_pb.js'
import type { KeyValue } from '../../generated/mvcc_pb.js'
import { isRefused, refuse } from '../failures.ts'
import { isLeaseOf } from '../lease-id.ts'
import { nodeOf } from '../nodes.ts'
import { foundIn, indexIn, look } from '../txn.ts'
import { objection, type Write, writeTxn, written } from '../write.ts'
import type { Caller } from './caller.ts'
import type { Leases } from './leases.ts'

/** A write starts again when a lease changes under it, at most this often. */
export const ROUNDS_MAX = 5

/** `unsettled` returns the error for a write that has used up its rounds. */
export function unsettled(path: string): Error {
  return new EndpointError(`client: the lease of ${path} changed ${ROUNDS_MAX} times during one write`, false)
}

/** `ExpiringWriter` writes and refreshes keys that have a lease of their own. */
export class ExpiringWriter {
  readonly #caller: Caller
  readonly #leases: Leases

  constructor(caller: Caller, leases: Leases) {
    this.#caller = caller
    this.#leases = leases
  }

  /** `set` keeps the key's lease if it has this TTL, so that the keys that live with it stay. */
  async set(write: Write, signal: AbortSignal | undefined): Promise<KeysResponse> {
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const lease = write.action === 'create' ? 0n : ((await this.#check(write, signal)).file?.lease ?? 0n)
      const keeps = (await this.#renewOwn(write, lease, signal)) >= write.ttlSeconds
      try {
        return await (keeps ? this.#put(write, lease, signal) : this.#putWithNewLease(write, signal))
      } catch (error) {
        if (!isRefused(error, ERRORS.leaseNotFound)) throw error
      }
    }
    throw unsettled(write.path)
  }

  /**
   * `refresh` renews the lease first, and then reads that the key still has it. In the other order, the key could pass
   * to another owner in between, and the caller would believe that it holds the key for a whole TTL more.
   */
  async refresh(write: Write, signal: AbortSignal | undefined): Promise<KeysResponse> {
    const { path, ttlSeconds, action } = write
    let lease = this.#leases.hint(path)
    // Only success brings the hint back, so a former owner renews its successor's lease once at most.
    this.#leases.note(path, 0n)
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const seconds = await this.#renewOwn(write, lease, signal)
      const { file, index } = await this.#check(write, signal)
      const isShort = file!.lease === lease && seconds > 0 && seconds < ttlSeconds
      if (isShort || !isLeaseOf(file!.lease, path, ttlSeconds)) {
        const moved = await this.#move(write, file!, signal)
        if (moved !== undefined) return moved
      } else if (file!.lease === lease) {
        // The lease has expired, and etcd is about to delete the key.
        if (seconds === 0) throw refuse('keyNotFound', path, index)
        this.#leases.note(path, lease)
        const prevNode = nodeOf(file!)
        return { action, node: { ...prevNode, ttl: ttlSeconds }, prevNode, index }
      }
      lease = file!.lease
    }
    throw unsettled(path)
  }

  /** `#renewOwn` renews a lease only if it is the key's own, and returns the seconds that it lasts then, or 0. */
  async #renewOwn(
    { path, ttlSeconds }: Write,
    lease: bigint,
    signal: AbortSignal | undefined,
  ): Promise<number> {
    return isLeaseOf(lease, path, ttlSeconds) ? await this.#leases.renew(lease, signal) : 0
  }

  /** `#move` gives an unchanged key a new lease, because a lease's TTL is fixed. It returns undefined after a race. */
  async #move(
    write: Write,
    file: KeyValue,
    signal: AbortSignal | undefined,
  ): Promise<KeysResponse | undefined> {
    try {
      return await this.#putWithNewLease({ ...write, prevIndex: Number(file.modRevision) }, signal)
    } catch (error) {
      if (hasCode(error, ErrorCode.compareFailed) || isRefused(error, ERRORS.leaseNotFound)) return undefined
      throw error
    }
  }

  /** `#check` reads the key linearizably. @throws EtcdError if the write's conditions do not hold */
  async #check(
    write: Write,
    signal: AbortSignal | undefined,
  ): Promise<{ file: KeyValue | undefined; index: number }> {
    const answer = await this.#caller.call(KV.method.txn, { success: look(write.path) }, { signal })
    const [found, index] = [foundIn(answer), indexIn(answer)]
    const error = objection(write, found, index)
    if (error !== undefined) throw error
    return { file: found.file, index }
  }

  #putWithNewLease(write: Write, signal: AbortSignal | undefined): Promise<KeysResponse> {
    return this.#leases.withNew(write, signal, (lease, onDoubt) => this.#put(write, lease, signal, onDoubt))
  }

  async #put(
    write: Write,
    lease: bigint,
    signal: AbortSignal | undefined,
    onDoubt?: () => void,
  ): Promise<KeysResponse> {
    const manner = { signal, isOneShot: write.action === 'create', onDoubt }
    const answer = await this.#caller.call(KV.method.txn, writeTxn(write, lease), manner)
    if (!answer.succeeded) throw objection(write, foundIn(answer), indexIn(answer))
    this.#leases.note(write.path, lease)
    return written(write, lease, answer, indexIn(answer))
  }
}
