import { ClusterError, ErrorCode, hasCode, isUnreachable } from '#lib/etcd/errors.ts'
import type { Machine } from '#lib/fleet/model.ts'
import { decodeMachine, encodeMachine } from '#lib/fleet/registry/codec.ts'
import { ignore, type Registry } from '#lib/fleet/registry/registry.ts'
import type { Clock } from '../clock.ts'
import type { Log } from '../log.ts'
import { reason } from '../registry/mirror.ts'
import { Wakeup } from '../wakeup.ts'

export interface PresenceOptions {
  registry: Registry
  clock: Clock
  log: Log
  /** The TTL of the heartbeat, which is renewed after half of it. */
  ttlMs: number
  disableEngine: boolean
  /** The machine as it is now; its metadata are those of the configuration. */
  describe: () => Promise<Machine>
  /** Called when this machine has become a member of the cluster, for the first time or again. */
  onMember: () => void
  /**
   * Called when copies of the store may be stale: the store is back after an outage, or has lost this machine.
   *
   * @param isLost whether the heartbeat had expired, so that the others considered this machine dead
   */
  onReturn: (isLost: boolean) => void
}

/** Pauses between attempts while the store does not answer. */
const RETRY_MS_MIN = 500
const RETRY_MS_MAX = 5_000
const NO_OVERLAY: ReadonlyMap<string, string> = new Map()

/** The trouble reported while a request to the store is still pending. */
const NO_ANSWER = 'it has not answered yet'

/** The renewal interval and the longest retry delay of a heartbeat, as fractions of its TTL. */
const BEAT_PART = 1 / 2
const RETRY_PART = 1 / 6

/**
 * `patienceMs` returns how long a new leader waits for live machines to report, since an outage of the store may have
 * caused the change of leader. A machine that missed its beat retries soon, and the others beat on time. So one beat
 * and one retry delay are enough if this machine has seen the store answer for a whole TTL. If it has not, as when all
 * machines are switched on, the others get that whole TTL.
 *
 * @param ttlMs the TTL of a heartbeat
 * @param steadyMs how long every beat of this machine has succeeded
 */
export function patienceMs(ttlMs: number, steadyMs: number): number {
  return Math.max(ttlMs * (BEAT_PART + RETRY_PART), ttlMs - steadyMs)
}

/** `Claim` names the action to take when an entry already exists under this machine's ID. */
export type Claim = 'take' | 'wait'

/**
 * `claim` decides whether an entry under this machine's ID is its own. It is if it has the same boot, as after a crash
 * of the daemon, or the same address, as after a reboot. Any other entry belongs to a second machine with the same ID,
 * and must expire first.
 *
 * Containers share their host's boot and may share its address, so there the container decides. A restarted container
 * counts as a different one, and waits until the entry has expired.
 */
export function claim(found: Machine | undefined, own: Machine): Claim {
  if (found === undefined) return 'take'
  const [boot, container] = found.boot.split('/')
  const [ownBoot, ownContainer] = own.boot.split('/')
  // An entry without a container comes from an older daemon, which did not publish it.
  if (boot !== '' && boot === ownBoot)
    return container === undefined || container === ownContainer ? 'take' : 'wait'
  return found.ip !== '' && found.ip === own.ip ? 'take' : 'wait'
}

/** Keeps this machine's entry in the registry, by which the others know that it lives. */
export class Presence {
  readonly #options: PresenceOptions
  readonly #wakeup = new Wakeup()
  #value: string | undefined
  #lastBeatAt = Number.NEGATIVE_INFINITY
  /** The first beat since the last one that failed; undefined while they fail. */
  #steadySince: number | undefined
  #isFailing = false
  #isLost = false
  #trouble = NO_ANSWER
  #isLate = true

  constructor(options: PresenceOptions) {
    this.#options = options
  }

  /** `trouble` says why this machine is not a member of the cluster just now; undefined when it is. */
  get trouble(): string | undefined {
    const isPresent = this.#options.clock.now() - this.#lastBeatAt < this.#options.ttlMs
    return isPresent && this.#value !== undefined ? undefined : this.#trouble
  }

  /** `isLate` says whether the trouble may pass by itself: the store is reachable, but has not answered. */
  get isLate(): boolean {
    return this.trouble !== undefined && this.#isLate
  }

  /** `patienceMs` says how long a leader that starts now should wait for live machines to report. */
  get patienceMs(): number {
    const { clock, ttlMs } = this.#options
    return patienceMs(ttlMs, this.#steadySince === undefined ? 0 : clock.now() - this.#steadySince)
  }

  /** Beats until the signal ends it. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, ttlMs } = this.#options
    let pauseMs = RETRY_MS_MIN
    while (!signal.aborted) {
      const isBeating = await this.#beat()
      if (isBeating) pauseMs = RETRY_MS_MIN
      if (isBeating) await this.#wakeup.wait(clock, ttlMs * BEAT_PART, signal)
      else await clock.sleep(pauseMs, signal)
      if (!isBeating)
        pauseMs = Math.min(pauseMs * 2, RETRY_MS_MAX, Math.max(RETRY_MS_MIN, ttlMs * RETRY_PART))
    }
  }

  /** Restores the entry at once when it was found missing, as after this machine was suspended. */
  wake(): void {
    this.#wakeup.request()
  }

  /** Deletes the entry when the machine leaves gracefully. */
  async leave(): Promise<void> {
    if (this.#value === undefined) return
    const { store, keys } = this.#options.registry
    const { id } = await this.#options.describe()
    await ignore(ErrorCode.keyNotFound, store.delete(keys.machineObject(id)))
    this.#value = undefined
  }

  async #beat(): Promise<boolean> {
    const { clock, log, ttlMs } = this.#options
    const beganAt = clock.now()
    try {
      const isPresent = await this.#write()
      if (!isPresent) return false
    } catch (error) {
      this.#steadySince = undefined
      this.#trouble = reason(error)
      this.#isLate = error instanceof ClusterError && !isUnreachable(error)
      const silentMs = clock.now() - this.#lastBeatAt
      if (!this.#isFailing) log.warn(`the heartbeat failed: ${this.#trouble}`)
      if (this.#value !== undefined && silentMs >= ttlMs) {
        log.error('Server monitor triggered: Monitor timed out before successful heartbeat')
        this.#value = undefined
      }
      this.#isFailing = true
      return false
    }
    const wasMember = this.trouble === undefined
    this.#lastBeatAt = beganAt
    this.#trouble = NO_ANSWER
    this.#isLate = true
    if (!wasMember) this.#options.onMember()
    const wasFailing = this.#isFailing
    this.#isFailing = false
    if (wasFailing) log.info('the cluster store answers again')
    if (this.#isLost || wasFailing) {
      this.#steadySince = undefined
      this.#options.onReturn(this.#isLost)
    }
    this.#steadySince ??= beganAt
    this.#isLost = false
    return true
  }

  /** @returns false when the ID is another machine's */
  async #write(): Promise<boolean> {
    const { registry, ttlMs, disableEngine } = this.#options
    const machine = await this.#options.describe()
    const value = encodeMachine(machine, disableEngine)
    const key = registry.keys.machineObject(machine.id)
    const ttlSeconds = Math.max(1, Math.round(ttlMs / 1000))
    if (value === this.#value) {
      if (await registry.prolong(key, value, ttlSeconds)) return true
      // The store was wiped, or this machine was suspended. A watch may wait for an index that is far away now.
      this.#isLost = true
    }
    try {
      await registry.store.create(key, value, { ttlSeconds })
      // If an earlier beat succeeded, the entry had expired.
      this.#isLost ||= Number.isFinite(this.#lastBeatAt)
    } catch (error) {
      if (!hasCode(error, ErrorCode.alreadyExists)) throw error
      if (!(await this.#takeOver(key, value, machine, ttlSeconds))) return false
    }
    this.#value = value
    return true
  }

  async #takeOver(key: string, value: string, machine: Machine, ttlSeconds: number): Promise<boolean> {
    const { store } = this.#options.registry
    const answer = await ignore(ErrorCode.keyNotFound, store.get(key, { quorum: true }))
    const found = answer === undefined ? undefined : decodeMachine(machine.id, answer.node.value, NO_OVERLAY)
    if (claim(found, machine) === 'wait') {
      const where = found === undefined || found.ip === '' ? 'another machine' : `the machine at ${found.ip}`
      const trouble = `machine ID ${machine.id} is in use by ${where}; give each machine its own /etc/machine-id`
      if (trouble !== this.#trouble) this.#options.log.error(trouble)
      this.#trouble = trouble
      this.#isLate = false
      return false
    }
    // Both writes are conditional: a machine that writes in between wins, even just after the entry expired.
    if (answer === undefined) {
      await store.create(key, value, { ttlSeconds })
      this.#isLost ||= Number.isFinite(this.#lastBeatAt)
    } else await store.set(key, value, { ttlSeconds, prevIndex: answer.node.modifiedIndex })
    return true
  }
}
