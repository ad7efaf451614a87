import { setTimeout as sleep } from 'node:timers/promises'
import { CODE } from '../../../grpc/status.ts'
import { ERRORS } from '../errors.ts'
import { abortError, CallError, isError, isUnavailable } from '../failure.ts'
import { Lease, type LeaseKeepAliveResponse } from '../generated/lease_pb.js'
import { type CallOptions, pauseAfter, type V3Client } from './client.ts'

const RENEWALS_PER_TTL = 3
/** The time for a first renewal, when the TTL is not known yet. */
const FIRST_RENEWAL_MS = 5_000
const RENEWAL_INTERVAL_MS_MAX = 3_600_000

/**
 * `renewLease` renews a lease once.
 *
 * @throws CallError, with `ERRORS.leaseNotFound` for a lease that has expired or was revoked
 */
export async function renewLease(
  client: V3Client,
  id: bigint,
  options: CallOptions = {},
): Promise<LeaseKeepAliveResponse> {
  const response = await client.call(Lease.method.leaseKeepAlive, { ID: id }, options)
  if (response.TTL <= 0n) throw new CallError(ERRORS.leaseNotFound)
  return response
}

/**
 * `keepAlive` renews a lease now and after each third of its TTL, and yields the answers.
 *
 * @param firstWithinMs the time for the first renewal
 * @throws CallError: `ERRORS.leaseNotFound`, or DEADLINE_EXCEEDED as soon as the lease may have expired
 */
export async function* keepAlive(
  client: V3Client,
  id: bigint,
  signal: AbortSignal,
  firstWithinMs = FIRST_RENEWAL_MS,
): AsyncGenerator<LeaseKeepAliveResponse, never> {
  const either = AbortSignal.any([signal, client.closed])
  let ttlMs = firstWithinMs
  let renewedAt = performance.now()
  for (let failures = 0; ;) {
    // The server counts from a later moment than this, so the client is the first to give the lease up.
    const sentAt = performance.now()
    const leftMs = renewedAt + ttlMs - sentAt
    // A member that hangs must leave time to ask another.
    const timeoutMs = Math.max(1, Math.min(leftMs, ttlMs / RENEWALS_PER_TTL))
    let response: LeaseKeepAliveResponse
    try {
      response = await renewLease(client, id, { signal, timeoutMs, requiresLeader: true })
    } catch (error) {
      const isLate = error instanceof CallError && error.code === CODE.deadlineExceeded
      if (either.aborted || !(isLate || isUnavailable(error))) throw error
      if (!isLate) await pauseAfter(++failures, either, renewedAt + ttlMs - performance.now())
      if (performance.now() < renewedAt + ttlMs) continue
      throw isLate ? error : new CallError(ERRORS.deadlineExceeded, 'sent', { cause: error })
    }
    failures = 0
    renewedAt = sentAt
    ttlMs = Number(response.TTL) * 1000
    yield response
    const dueMs = renewedAt + Math.min(ttlMs / RENEWALS_PER_TTL, RENEWAL_INTERVAL_MS_MAX) - performance.now()
    await sleep(Math.max(0, dueMs), undefined, { signal: either }).catch(() =>
      Promise.reject(abortError(either)),
    )
  }
}

/** A `Session` is a lease that is renewed for as long as the client lives. Locks and elections end with it. */
export class Session {
  readonly client: V3Client
  readonly lease: bigint
  readonly #ending = new AbortController()

  /** `open` grants the lease. @throws CallError */
  static async open(client: V3Client, ttlSeconds: number, options: CallOptions = {}): Promise<Session> {
    // A grant that is executed twice leaves an empty lease, which expires.
    const repeated = { ...options, isRepeatable: true }
    const sentAt = performance.now()
    const { ID, TTL } = await client.call(Lease.method.leaseGrant, { TTL: BigInt(ttlSeconds) }, repeated)
    return new Session(client, ID, sentAt + Number(TTL) * 1000 - performance.now())
  }

  private constructor(client: V3Client, lease: bigint, leftMs: number) {
    this.client = client
    this.lease = lease
    this.#renew(leftMs).catch(error => this.#ending.abort(error))
  }

  /** `ended` aborts when the lease may be gone. Its reason is the error. */
  get ended(): AbortSignal {
    return this.#ending.signal
  }

  /** `close` revokes the lease, which deletes its keys. @throws CallError */
  async close(options: CallOptions = {}): Promise<void> {
    this.#ending.abort()
    try {
      await this.client.call(Lease.method.leaseRevoke, { ID: this.lease }, { ...options, isRepeatable: true })
    } catch (error) {
      if (!isError(error, ERRORS.leaseNotFound)) throw error
    }
  }

  async #renew(leftMs: number): Promise<void> {
    const renewals = keepAlive(this.client, this.lease, this.ended, leftMs)
    for (;;) await renewals.next()
  }
}
