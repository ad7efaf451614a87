import { ErrorCode } from '#lib/etcd/errors.ts'
import type { EtcdNode } from '#lib/etcd/types.ts'
import { letsKeepStates } from '#lib/fleet/registry/codec.ts'
import { encodeKeeping, isKept, keepingOf, listedStates } from '#lib/fleet/registry/keeping.ts'
import { ignore, type Registry } from '#lib/fleet/registry/registry.ts'
import type { Clock } from '../clock.ts'
import type { Log } from '../log.ts'
import { type Mirror, reason } from '../registry/mirror.ts'
import { Wakeup } from '../wakeup.ts'

/** `KeeperOptions` is what keeps states. */
export interface KeeperOptions {
  registry: Registry
  clock: Clock
  log: Log
  /** Of `machines/`. */
  machines: Mirror
  /** Of `lease/`. */
  leases: Mirror
  /** Asks the store whether this machine leads. */
  confirm: () => Promise<boolean>
  /** What is kept ends so long after nobody keeps it any more. */
  lifeMs: number
  /** All daemons must have understood it for so long: one of the original that is restarted comes back. */
  calmMs: number
}

/** Part of its life after which the directory of the states is given a new one. */
const KEEP_PART = 1 / 3
/** The key ends after the directory, so that who says its states anew finds no old directory that is about to end. */
const KEY_SECONDS_MORE = 2
const RETRY_MS = 1_000

/**
 * Keeps alive what machines say of their units, as long as this machine leads and every daemon understands it; see
 * #lib/fleet/registry/keeping.ts.
 */
export class Keeper {
  readonly #options: KeeperOptions
  readonly #wakeup = new Wakeup()
  /** Since when every daemon understands it; undefined while one does not. */
  #calmSince: number | undefined
  #isKeeping = false
  #dueAt = Number.NEGATIVE_INFINITY
  /** Whether the directory may end by itself. */
  #isMortal = true

  constructor(options: KeeperOptions) {
    this.#options = options
    options.machines.onChange(() => this.#wakeup.request())
  }

  /** Keeps states until the signal ends it. What is kept then goes on for a while: the next leader goes on with it. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#options
    while (!signal.aborted) {
      let pauseMs = RETRY_MS
      try {
        pauseMs = await this.#turn()
      } catch (error) {
        log.debug(`states are not kept: ${reason(error)}`)
      }
      await this.#wakeup.wait(clock, pauseMs, signal)
    }
  }

  /** @returns milliseconds until there may be something to do */
  async #turn(): Promise<number> {
    const { clock, machines, leases, lifeMs, calmMs } = this.#options
    const now = clock.now()
    // What is not known to have changed is as it was.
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

  /** Who leads after another one that kept states goes on with it at once. */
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
      log.info('the states of units are kept by the leader from now on')
    }
    this.#isKeeping = true
    this.#dueAt = dueAt
  }

  /** Gives the directory of the states a new life; the index of its creation tells it from one before it. */
  async #prolongDirectory(seconds: number): Promise<number> {
    const { store, keys } = this.#options.registry
    const prolonged = await ignore(ErrorCode.keyNotFound, store.refresh(keys.states, seconds))
    if (prolonged !== undefined) return prolonged.node.createdIndex
    // Without an end at first: there are stores that can give a directory no other one than it was made with.
    await ignore(ErrorCode.alreadyExists, store.set(keys.states, '', { dir: true, prevExist: false }))
    return (await store.refresh(keys.states, seconds)).node.createdIndex
  }

  async #end(): Promise<void> {
    const { registry, confirm, log } = this.#options
    if (!(await confirm())) return
    await ignore(ErrorCode.keyNotFound, registry.store.delete(registry.keys.keeping))
    if (this.#isKeeping) log.info('a daemon is there that does not know of states that are kept')
    this.#isKeeping = false
    this.#isMortal = true
    this.#dueAt = Number.NEGATIVE_INFINITY
  }

  /** Lets the directory be without an end again, as soon as everything in it has one. */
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
