import { ErrorCode } from '#lib/etcd/errors.ts'
import type { Machine } from '#lib/fleet/model.ts'
import { ignore, type Registry } from '#lib/fleet/registry/registry.ts'
import type { Clock } from '../clock.ts'
import type { Log } from '../log.ts'

export interface PatienceOptions {
  registry: Registry
  clock: Clock
  log: Log
  agentTtlMs: number
  /** Live machines have reported by this time, if an outage of the store preceded this leader. */
  patientUntil: number
}

export interface Waiting {
  /** Missing machines that keep their units for now. */
  awaited: Set<string>
  /** The time until the answer may change by itself; Infinity for never. */
  waitMs: number
}

/** After a move a person starts the daemons one by one, so the leader waits for this many agent TTLs. */
const MOVE_LIVES = 10

/** A registry is `copied` until its machines have followed it, and `arrived` until `engine/home` records that. */
type Place = 'unknown' | 'copied' | 'arrived' | 'home'

/**
 * `Patience` decides how long a new leader waits for missing machines that have units. It waits even for those it has
 * seen, because after an outage the store first expires the old heartbeats. On v3 it waits longer in a registry that
 * was copied from another store (docs/protocols/fleet.md, "Engine").
 */
export class Patience {
  readonly #options: PatienceOptions
  readonly #movedUntil: number
  #place: Place
  #isTold = false

  constructor(options: PatienceOptions) {
    this.#options = options
    this.#movedUntil = options.clock.now() + MOVE_LIVES * options.agentTtlMs
    this.#place = options.registry.isV3 ? 'unknown' : 'home'
  }

  /** Asks the store, once, whether the registry is a copy. Call it before `waiting`. */
  async learn(): Promise<void> {
    if (this.#place !== 'unknown') return
    const { store, keys } = this.#options.registry
    const node = (await ignore(ErrorCode.keyNotFound, store.get(keys.engineHome, { quorum: true })))?.node
    // A copy writes the key in one step and at another revision.
    const isHome =
      node !== undefined && node.value === String(node.createdIndex) && node.modifiedIndex > node.createdIndex
    this.#place = isHome ? 'home' : 'copied'
  }

  /** Returns the machines to wait for now. */
  waiting(units: readonly { target: string | undefined }[], machines: readonly Machine[]): Waiting {
    const { clock, patientUntil } = this.#options
    const now = clock.now()
    const nobody = { awaited: new Set<string>(), waitMs: Number.POSITIVE_INFINITY }
    if (this.#place !== 'copied' && now >= patientUntil) return nobody
    const placed = new Set(units.flatMap(({ target }) => target ?? []))
    const awaited = placed.difference(new Set(machines.map(({ id }) => id)))
    if (this.#place === 'copied') {
      // Heartbeats that were copied too have expired by `patientUntil`.
      const areAllBack = placed.size === 0 || (awaited.size === 0 && now >= patientUntil)
      if (!areAllBack && now < this.#movedUntil) {
        this.#tell(awaited.size, now)
        return { awaited, waitMs: (now < patientUntil ? patientUntil : this.#movedUntil) - now }
      }
      this.#place = 'arrived'
    }
    return awaited.size > 0 && now < patientUntil ? { awaited, waitMs: patientUntil - now } : nobody
  }

  /** Records the end of a move, so that later leaders do not wait for it. */
  async record(): Promise<void> {
    if (this.#place !== 'arrived') return
    const { store, keys } = this.#options.registry
    const { node } = await store.set(keys.engineHome, '')
    await store.set(keys.engineHome, String(node.createdIndex))
    this.#place = 'home'
  }

  #tell(missing: number, now: number): void {
    if (this.#isTold || missing === 0) return
    this.#isTold = true
    const seconds = Math.round((this.#movedUntil - now) / 1000)
    this.#options.log.info(
      `the registry is new in this etcd: missing machines (${missing}) keep their units for up to ${seconds} s`,
    )
  }
}
