import { ErrorCode, EtcdError, hasCode } from '#lib/etcd/errors.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import type { Clock } from '#lib/time/clock.ts'
import { within } from '#lib/time/within.ts'

const TTL_SECONDS = 30
const RENEW_MS = 8_000

interface LeaseOptions {
  keys: KeyStore
  clock: Clock
  machineId: string
  log(line: string): void
}

/** `Lease` lets one machine do a job. It only saves work: a holder must still make its writes conditional. */
export class Lease {
  readonly #keys: KeyStore
  readonly #clock: Clock
  readonly #key: string
  readonly #machineId: string
  readonly #log: (line: string) => void
  #refusal: number | undefined
  #heldUntil = Number.NEGATIVE_INFINITY

  constructor(name: string, { keys, clock, machineId, log }: LeaseOptions) {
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
    const askedAt = this.#clock.now()
    const take = async (late: AbortSignal): Promise<void> => {
      const holder = await keys.get(key, { quorum: true }, late).catch(error => {
        if (!hasCode(error, ErrorCode.keyNotFound)) throw error
      })
      if (holder !== undefined && holder.node.value !== id) {
        this.#heldUntil = Number.NEGATIVE_INFINITY
        return
      }
      const condition = holder === undefined ? { prevExist: false } : { prevValue: id }
      await keys.set(key, id, { ttlSeconds: TTL_SECONDS, ...condition }, late)
      this.#heldUntil = askedAt + TTL_SECONDS * 1000
    }
    // The store reports an etcd that is away, and a race for the lease is no trouble. Other refusals are told once.
    await within(this.#clock, RENEW_MS, take, signal).catch(error => {
      const raced: readonly number[] = [
        ErrorCode.keyNotFound,
        ErrorCode.compareFailed,
        ErrorCode.alreadyExists,
      ]
      if (!(error instanceof EtcdError) || raced.includes(error.code) || error.code === this.#refusal) return
      this.#refusal = error.code
      this.#log(`etcd refuses ${key}: ${error.summary}; roll-outs wait until fleet's user can write it`)
    })
    return RENEW_MS
  }
}
