import { THE_MEMBER } from '../../users/types.ts'
import type { Whole } from '../parts.ts'
import { Failure } from '../service.ts'
import type { Leases } from './leases.ts'
import type { Writes } from './writes.ts'

/** A compaction frees its room in the background. A member that catches up gets this long before its size counts. */
const RECLAIM_MS = 5000

/**
 * `Quota` raises NOSPACE when writes that other members have admitted take this member's store beyond its quota. It
 * looks once a tick, so that applying pays nothing for it.
 */
export class Quota {
  readonly #whole: Whole
  readonly #quotaBytes: number
  readonly #writes: Writes
  readonly #leases: Leases
  /** The number of puts and grants that have been judged. Without a new one, a disarmed alarm stays off. */
  #judged: number | undefined
  #compactRevision: number | undefined
  #compactedMs = Number.NEGATIVE_INFINITY
  #isRaising = false

  constructor(whole: Whole, quotaBytes: number, writes: Writes, leases: Leases) {
    this.#whole = whole
    this.#quotaBytes = quotaBytes
    this.#writes = writes
    this.#leases = leases
  }

  get #growths(): number {
    return this.#whole.machine.v3.store.statistics.putsTotal + this.#leases.counts.granted
  }

  /** `tick` must not run before the log is replayed, because those writes were judged by an earlier process. */
  tick(): void {
    if (this.#quotaBytes <= 0 || this.#isRaising) return
    const { id, machine, moment } = this.#whole
    const { store } = machine.v3
    const growths = this.#growths
    this.#judged ??= growths
    if (store.compactRevision !== (this.#compactRevision ?? store.compactRevision))
      this.#compactedMs = moment.nowMs
    this.#compactRevision = store.compactRevision
    if (store.sizeBytes < this.#quotaBytes || machine.v3.hasAlarm('nospace')) this.#judged = growths
    if (growths === this.#judged || moment.nowMs - this.#compactedMs < RECLAIM_MS) return
    this.#isRaising = true
    this.#writes.write(
      { type: 'alarm', isRaised: true, member: id, alarm: 'nospace' },
      THE_MEMBER,
      result => {
        this.#isRaising = false
        if (!(result instanceof Failure)) this.#judged = this.#growths
      },
    )
  }
}
