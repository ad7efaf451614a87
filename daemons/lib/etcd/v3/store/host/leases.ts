import { randomInt } from 'node:crypto'
import { EtcdError } from '../../../errors.ts'
import { Lease } from '../../generated/lease_pb.js'
import { leaseId } from '../lease-id.ts'
import type { Write } from '../write.ts'
import type { Caller } from './caller.ts'

const HINTS_MAX = 1_024

/** `Leases` grants and renews the leases of keys. It renews only on request, so a lease that is left over expires. */
export class Leases {
  readonly #caller: Caller
  /** The lease that a key last had, with the most recent entry last. */
  readonly #hints = new Map<string, bigint>()

  constructor(caller: Caller) {
    this.#caller = caller
  }

  /** `hint` returns the lease that a key last had, or 0. It saves a read, and every use checks it against the store. */
  hint(path: string): bigint {
    return this.#hints.get(path) ?? 0n
  }

  /** `note` records the lease of a key. 0 forgets it. */
  note(path: string, lease: bigint): void {
    this.#hints.delete(path)
    if (lease !== 0n) this.#hints.set(path, lease)
    if (this.#hints.size > HINTS_MAX) this.#hints.delete(this.#hints.keys().next().value!)
  }

  /**
   * `renew` returns the seconds that a lease lasts from now, or 0 if it has expired. They can be fewer than its ID says:
   * `etcdctl copy` keeps the ID, but grants only the time that was left.
   */
  async renew(lease: bigint, signal: AbortSignal | undefined): Promise<number> {
    const { TTL } = await this.#caller.call(Lease.method.leaseKeepAlive, { ID: lease }, { signal })
    return Math.max(0, Number(TTL))
  }

  /**
   * `withNew` grants a lease for a write. It revokes the lease if the write is refused, unless an attempt was in doubt:
   * that attempt may have stored the key, which the revocation would delete.
   */
  async withNew<T>(
    { path, ttlSeconds }: Write,
    signal: AbortSignal | undefined,
    use: (lease: bigint, onDoubt: () => void) => Promise<T>,
  ): Promise<T> {
    const { ID } = await this.#caller.perform(
      (client, options) => {
        // Each attempt has its own ID, since an earlier one may have been granted.
        const request = { ID: leaseId(path, ttlSeconds, randomInt(2 ** 32)), TTL: BigInt(ttlSeconds) }
        return client.call(Lease.method.leaseGrant, request, options)
      },
      { signal },
    )
    let isInDoubt = false
    try {
      return await use(ID, () => {
        isInDoubt = true
      })
    } catch (error) {
      // If the revocation fails too, the empty lease expires.
      if (error instanceof EtcdError && !isInDoubt)
        await this.#caller.call(Lease.method.leaseRevoke, { ID }, { signal }).catch(() => undefined)
      throw error
    }
  }
}
