import { ErrorCode } from '#lib/etcd/errors.ts'
import type { EtcdNode } from '#lib/etcd/types.ts'
import { letsKeepStates } from '#lib/fleet/registry/codec.ts'
import { encodeKeeping, isKept, keepingOf, listedStates } from '#lib/fleet/registry/keeping.ts'
import { ignore, type Registry } from '#lib/fleet/registry/registry.ts'
import type { Clock } from '../clock.ts'
import type { Log } from '../log.ts'
import { type Mirror, reason } from '../registry/mirror.ts'
import { Wakeup } from '../wakeup.ts'

export interface KeeperOptions {
  registry: Registry
  clock: Clock
  log: Log
  /** The mirror of `machines/`. */
  machines: Mirror
  /** The mirror of `lease/`. */
  leases: Mirror
  /** Asks the store whether this machine leads. */
  confirm: () => Promise<boolean>
  /** Kept states expire this long after the last renewal. */
  lifeMs: number
  /**
   * `calmMs` says how long all daemons must have supported kept states. A missing original daemon may only be
   * restarting.
   */
  calmMs: number
}

/** The fraction of its TTL after which the states directory is renewed. */
const KEEP_PART = 1 / 3
/** The key expires after the directory, so that no machine rewrites its states into an expiring directory. */
const KEY_SECONDS_MORE = 2
const RETRY_MS = 1_000

/**
 * `Keeper` keeps the unit states of all machines alive, as long as this machine leads and every daemon supports that.
 * See #lib/fleet/registry/keeping.ts.
 */
export class Keeper {
  readonly #options: KeeperOptions
  readonly #wakeup = new Wakeup()
  /** The time since which every daemon supports kept states; undefined while one does not. */
  #calmSince: number | undefined
  #isKeeping = false
  #dueAt = Number.NEGATIVE_INFINITY
  /** `#isMortal` says whether the directory may have a TTL. */
  #isMortal = true

  constructor(options: KeeperOptions) {
    this.#options = options
    options.machines.onChange(() => this.#wakeup.request())
  }

  /** Keeps states until the signal aborts. They live on for a while, so that the next leader can take over. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#options
    while (!signal.aborted) {
      let pauseMs = RETRY_MS
      try {
        pauseMs = await this.#turn()
      } catch (error) {
        log.debug(`could not maintain unit states: ${reason(error)}`)
      }
      await this.#wakeup.wait(clock, pauseMs, signal)
    }
  }

  /** @returns milliseconds until there may be something to do */
  async #turn(): Promise<number> {
    const { clock, machines, leases, lifeMs, calmMs } = this.#options
    const now = clock.now()
    // While the mirrors are stale, the keeper assumes that nothing has changed.
    if (machines.isFresh && leases.isFresh) this.#trackCalm(now)
    else if (!this.#isKeeping) return RETRY_MS
    const calmAt = this.#calmSince === undefined ? Number.POSITIVE_INFINITY : this.#calmSince + calmMs
    const keepMs = lifeMs * KEEP_PART
    if (now >= calmAt) {
      if (!this.#isKeeping || now >= this.#dueAt) await this.#keep(now + keepMs)
      return Math.max(0, this.#dueAt - clock.now())
    }
    if (this.#isKeeping || keepingOf(leases.tree) !== undefined) await this.#end()
    if (this.#isMortal && now >= this.#dueAt) await this.#release(now + keepMs)
    return Math.min(calmAt - clock.now(), this.#isMortal ? keepMs : lifeMs)
  }

  /** Updates `#calmSince`. If the previous leader kept states, the new one continues at once. */
  #trackCalm(now: number): void {
    const { machines, leases, calmMs } = this.#options
    const objects = [...machines.tree.groups()].map(id => machines.tree.group(id).get('object'))
    if (objects.some(object => object !== undefined && !letsKeepStates(object))) this.#calmSince = undefined
    else this.#calmSince ??= keepingOf(leases.tree) === undefined ? now : now - calmMs
  }

  async #keep(dueAt: number): Promise<void> {
    const { registry, lifeMs, log } = this.#options
    const { keys, store } = registry
    const seconds = Math.ceil(lifeMs / 1000)
    this.#isMortal = true
    const value = encodeKeeping(await this.#prolongDirectory(seconds))
    const ttlSeconds = seconds + KEY_SECONDS_MORE
    if (!(await registry.prolong(keys.keeping, value, ttlSeconds))) {
      if (!(await this.#options.confirm())) return
      await store.set(keys.keeping, value, { ttlSeconds })
      log.info('the leader maintains unit states from now on')
    }
    this.#isKeeping = true
    this.#dueAt = dueAt
  }

  /** Renews the states directory. Returns its creation index, which distinguishes it from an earlier one. */
  async #prolongDirectory(seconds: number): Promise<number> {
    const { store, keys } = this.#options.registry
    const prolonged = await ignore(ErrorCode.keyNotFound, store.refresh(keys.states, seconds))
    if (prolonged !== undefined) return prolonged.node.createdIndex
    // Create it without a TTL: some stores cannot change the TTL that a directory was created with.
    await ignore(ErrorCode.alreadyExists, store.set(keys.states, '', { dir: true, prevExist: false }))
    return (await store.refresh(keys.states, seconds)).node.createdIndex
  }

  async #end(): Promise<void> {
    const { registry, confirm, log } = this.#options
    if (!(await confirm())) return
    await ignore(ErrorCode.keyNotFound, registry.store.delete(registry.keys.keeping))
    if (this.#isKeeping) log.info('an older fleetd is present, so the leader stops maintaining unit states')
    this.#isKeeping = false
    this.#isMortal = true
    this.#dueAt = Number.NEGATIVE_INFINITY
  }

  /** Removes the directory's TTL as soon as every state in it expires by itself. */
  async #release(dueAt: number): Promise<void> {
    const { registry, lifeMs } = this.#options
    const { store, keys } = registry
    const reading = store.get(keys.states, { recursive: true, quorum: true })
    const directory: EtcdNode | undefined = (await ignore(ErrorCode.keyNotFound, reading))?.node
    if (directory?.expiration !== undefined) {
      if (listedStates(directory).some(({ node }) => isKept(node))) {
        await ignore(ErrorCode.keyNotFound, store.refresh(keys.states, Math.ceil(lifeMs / 1000)))
        this.#dueAt = dueAt
        return
      }
      await ignore(ErrorCode.keyNotFound, store.set(keys.states, '', { dir: true, prevExist: true }))
    }
    this.#isMortal = false
  }
}
