import { ErrorCode, EtcdError, hasCode } from '#lib/etcd/errors.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import type { Clock } from '#lib/time/clock.ts'
import { within } from '#lib/time/within.ts'

const TTL_SECONDS = 30
/** Three renewals fit into a TTL, with time to spare. */
const RENEW_MS_PER_SECOND = 8_000 / TTL_SECONDS
/** A renewal that is later than this has been missed. */
const LATE_MS = 3_000
/** The interval for polling the lease of an unreachable holder. */
const SUSPECT_MS = 1_000

interface LeaseOptions {
  keys: KeyStore
  clock: Clock
  machineId: string
  log(line: string): void
  /** The job, for the log; `roll-outs` by default. */
  job?: string
  ttlSeconds?: number
  /** The lease of such a holder is taken as soon as it has missed a renewal. */
  isUnreachable?(machineId: string): boolean
}

/** `Lease` lets one machine do a job. It only saves work: a holder must still make its writes conditional. */
export class Lease {
  readonly #keys: KeyStore
  readonly #clock: Clock
  readonly #key: string
  readonly #machineId: string
  readonly #log: (line: string) => void
  readonly #job: string
  readonly #ttlSeconds: number
  readonly #isUnreachable: LeaseOptions['isUnreachable']
  /** When etcd last gave this machine the lease, or named another holder. */
  answeredAt = Number.NEGATIVE_INFINITY
  /** The error of the last try that failed. */
  failure: unknown
  /** The holder was unreachable at the last poll. */
  #isSuspect = false
  #refusal: number | undefined
  #heldUntil = Number.NEGATIVE_INFINITY

  constructor(
    name: string,
    { keys, clock, machineId, log, job = 'roll-outs', ttlSeconds = TTL_SECONDS, isUnreachable }: LeaseOptions,
  ) {
    this.#isUnreachable = isUnreachable
    this.#job = job
    this.#ttlSeconds = ttlSeconds
    this.#log = log
    this.#keys = keys
    this.#clock = clock
    this.#key = `/_orlop/lease/${name}`
    this.#machineId = machineId
  }

  get isHeld(): boolean {
    return this.#clock.now() < this.#heldUntil
  }

  /** Takes or renews the lease, and returns when to call again. If etcd fails, the lease runs out by itself. */
  async tend(signal: AbortSignal): Promise<number> {
    const [keys, key, id] = [this.#keys, this.#key, this.#machineId]
    const [ttlSeconds, renewMs] = [this.#ttlSeconds, Math.round(this.#ttlSeconds * RENEW_MS_PER_SECOND)]
    const askedAt = this.#clock.now()
    const take = async (late: AbortSignal): Promise<void> => {
      const holder = await keys.get(key, { quorum: true, withTtl: this.#isSuspect }, late).catch(error => {
        if (!hasCode(error, ErrorCode.keyNotFound)) throw error
      })
      const { value: holderId = id, ttl = ttlSeconds, modifiedIndex = 0 } = holder?.node ?? {}
      const hasTtl = this.#isSuspect
      this.#isSuspect = holderId !== id && this.#isUnreachable?.(holderId) === true
      // Two machines that cannot reach each other, but both reach etcd, must not take it in turns.
      const isAbandoned = hasTtl && this.#isSuspect && (ttlSeconds - ttl) * 1000 >= renewMs + LATE_MS
      if (holderId !== id && !isAbandoned) {
        this.#heldUntil = Number.NEGATIVE_INFINITY
        this.answeredAt = askedAt
        return
      }
      const held = isAbandoned ? { prevIndex: modifiedIndex } : { prevValue: id }
      const condition = holder === undefined ? { prevExist: false } : held
      await keys.set(key, id, { ttlSeconds, ...condition }, late)
      this.#heldUntil = askedAt + ttlSeconds * 1000
      this.answeredAt = askedAt
    }
    // The store reports an etcd that is away, and a race for the lease is not a problem. Other refusals are told once.
    await within(this.#clock, renewMs, take, signal).catch(error => {
      this.failure = error
      const raced: readonly number[] = [
        ErrorCode.keyNotFound,
        ErrorCode.compareFailed,
        ErrorCode.alreadyExists,
      ]
      if (!(error instanceof EtcdError) || raced.includes(error.code) || error.code === this.#refusal) return
      this.#refusal = error.code
      this.#log(`etcd refuses ${key}: ${error.summary}; ${this.#job} wait until fleet's user can write it`)
    })
    return this.#isSuspect && !this.isHeld ? SUSPECT_MS : renewMs
  }

  /** Asks a quorum. `isHeld` may be true for a whole TTL after this machine was cut off. */
  async isConfirmed(): Promise<boolean> {
    const ask = (late: AbortSignal) => this.#keys.get(this.#key, { quorum: true }, late)
    const holder = await within(this.#clock, TTL_SECONDS * RENEW_MS_PER_SECOND, ask).catch(error => {
      if (!hasCode(error, ErrorCode.keyNotFound)) throw error
    })
    return this.isHeld && holder?.node.value === this.#machineId
  }

  /** Gives the lease up. If etcd fails, it runs out by itself. */
  async release(signal: AbortSignal): Promise<void> {
    if (!this.isHeld) return
    this.#heldUntil = Number.NEGATIVE_INFINITY
    const remove = (late: AbortSignal) => this.#keys.delete(this.#key, { prevValue: this.#machineId }, late)
    await within(this.#clock, this.#ttlSeconds * RENEW_MS_PER_SECOND, remove, signal).catch(() => {})
  }
}
