import type { AppsBody } from '#lib/apps/shapes.ts'
import type { KeyStoreOptions } from '#lib/etcd/host/open.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import type { Sites } from '../../api/host/sites.ts'
import { failureOf } from '../../api/refusal.ts'
import type { LocalFleet } from '../../fleet/host/fleet.ts'
import { Lease } from '../../leader/lease.ts'

export const LOOKS_PER_MINUTE = 2
/** The folder is the RuntimeDirectory of the extension's unit, so it is there only while node-exporter runs. */
export const METRICS_FILE = '/run/metrics/orlop.prom'
/** The short minutes of tests would leave etcd no time to answer. */
const TTL_SECONDS_MIN = 3

/** `Place` is the part of the daemon's surroundings that alerts need. */
export interface Place {
  root: string
  hostName: string
  /** The length of a minute. */
  roundMs: number
  log(line: string): void
}

export interface Neighbours {
  machineId: string
  keys: KeyStore
  etcd: KeyStoreOptions
  fleet: LocalFleet
  sites: Sites
  /** Returns the answer to `GET /v1/apps`. */
  apps(): Promise<AppsBody>
}

/** `Complaints` logs why a repeated piece of work fails, once for each reason in a row. */
export class Complaints {
  readonly #subject: string
  readonly #log: (line: string) => void
  #last = ''

  constructor(subject: string, log: (line: string) => void) {
    this.#subject = subject
    this.#log = log
  }

  /** Runs the work, logs its failure, and returns whether it has succeeded. */
  async guard(work: () => Promise<void>): Promise<boolean> {
    try {
      await work()
      this.#last = ''
      return true
    } catch (error) {
      const line = failureOf(error)?.message ?? String((error as Error)?.stack ?? error)
      if (line !== this.#last) this.#log(`${this.#subject}: ${line}`)
      this.#last = line
      return false
    }
  }
}

/** `Duty` is a leader election for one task, by a lease. A holder that cannot do the work steps down, since another machine may be able to. */
export class Duty {
  readonly lease: Lease
  #isTired = false

  /** @param isUnreachable the lease of such a holder is taken early */
  constructor(
    job: string,
    { keys, machineId }: Pick<Neighbours, 'keys' | 'machineId'>,
    { roundMs, log }: Pick<Place, 'roundMs' | 'log'>,
    isUnreachable?: (machineId: string) => boolean,
  ) {
    const ttlSeconds = Math.max(TTL_SECONDS_MIN, Math.round(roundMs / LOOKS_PER_MINUTE / 1000))
    this.lease = new Lease(job, {
      keys,
      clock,
      machineId,
      log,
      job,
      ttlSeconds,
      ...(isUnreachable && { isUnreachable }),
    })
  }

  stepDown(): void {
    this.#isTired = true
  }

  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const pauseMs = await this.lease.tend(signal)
      await clock.sleep(pauseMs, signal)
      if (!this.#isTired) continue
      await this.lease.release(signal)
      // Each other machine asks at least once in this time.
      await clock.sleep(2 * pauseMs, signal)
      this.#isTired = false
    }
  }
}

/** `Switch` runs a loop while it is on. A new run begins only after the last has ended. */
export class Switch {
  readonly #signal: AbortSignal
  readonly #run: (until: AbortSignal) => Promise<void>
  #on: AbortController | undefined
  #last = Promise.resolve()

  constructor(signal: AbortSignal, run: (until: AbortSignal) => Promise<void>) {
    this.#signal = signal
    this.#run = run
  }

  set(isOn: boolean): void {
    if (isOn === (this.#on !== undefined)) return
    this.#on?.abort()
    this.#on = isOn ? new AbortController() : undefined
    if (this.#on === undefined) return
    const until = AbortSignal.any([this.#signal, this.#on.signal])
    this.#last = this.#last.then(() => this.#run(until))
  }
}
