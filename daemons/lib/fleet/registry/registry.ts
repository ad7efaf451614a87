import {
  ClusterError,
  EndpointError,
  ErrorCode,
  EtcdError,
  hasCode,
  isUnreachable,
} from '../../etcd/errors.ts'
import type { KeysResponse, KeyWrite } from '../../etcd/types.ts'
import { inParallel } from '../../parallel.ts'
import type { TargetState, UnitOption, UnitState } from '../model.ts'
import { hashUnit } from '../unit/file.ts'
import { encodeJob, encodeRestart, encodeState, encodeUnit, type RestartDemand } from './codec.ts'
import { KEPT_SECONDS, listedStates } from './keeping.ts'
import type { Keys } from './keys.ts'
import type { KeyStore } from './store.ts'

/** The limit on concurrent writes of a bulk. With more, a store under emulation answers the last one too late. */
const BULK_WRITES_MAX = 16
/** The most writes in one request, if the store supports bulk writes. */
const TOGETHER_MAX = 200
/** `TRIES_MAX` limits the attempts at a write that times out. */
const TRIES_MAX = 3

/** A unit that is to be created, or to have another text. */
export interface NewUnit {
  name: string
  options: readonly UnitOption[]
  desired: TargetState
}

/**
 * `Registry` writes to the registry. Writes return the store's index, so that callers can wait for a mirror to reach
 * it. Each method rejects with the store's errors.
 */
export class Registry {
  readonly keys: Keys
  readonly store: KeyStore

  constructor(store: KeyStore, keys: Keys) {
    this.store = store
    this.keys = keys
  }

  /** `isV3` says whether the store has leases that keys share, and no directories but those that are made. */
  get isV3(): boolean {
    return this.store.api === 3
  }

  /** Creates a unit or replaces its text. The desired state is written last. */
  async putUnit(name: string, options: readonly UnitOption[], desired: TargetState): Promise<number> {
    const hash = hashUnit(options)
    await ignore(ErrorCode.alreadyExists, this.store.create(this.keys.unit(hash), encodeUnit(options)))
    await this.store.set(this.keys.jobKey(name, 'object'), encodeJob(name, hash))
    if (this.isV3) await this.#makeJobs()
    return indexOf(await this.store.set(this.keys.jobKey(name, 'target-state'), desired))
  }

  /** Like `putUnit`, for independent units. It writes a shared text once, and the desired states after all units. */
  async putUnits(units: readonly NewUnit[]): Promise<number> {
    const texts = new Map(units.map(({ options }) => [hashUnit(options), options]))
    const isNew = { prevExist: false }
    await this.#setAll(
      Array.from(texts, ([hash, options]) => ({
        key: this.keys.unit(hash),
        value: encodeUnit(options),
        options: isNew,
      })),
    )
    await this.#setAll(
      units.map(({ name, options }) => ({
        key: this.keys.jobKey(name, 'object'),
        value: encodeJob(name, hashUnit(options)),
      })),
    )
    if (this.isV3 && units.length > 0) await patiently(() => this.#makeJobs())
    return await this.#setAll(
      units.map(({ name, desired }) => ({ key: this.keys.jobKey(name, 'target-state'), value: desired })),
    )
  }

  /**
   * Makes `job/`, so that it outlasts the last unit as on v2. Call it only while a unit exists: agents stop all their
   * units if they find the directory empty, and none if they find it missing.
   */
  async #makeJobs(): Promise<void> {
    await ignore(ErrorCode.alreadyExists, this.store.set(this.keys.jobs, '', { dir: true, prevExist: false }))
  }

  async #hasUnit(name: string): Promise<boolean> {
    const object = this.store.get(this.keys.jobKey(name, 'object'), { quorum: true })
    return (await ignore(ErrorCode.keyNotFound, object)) !== undefined
  }

  /** Writes keys in any order, and gives the last index. One that is to be new and exists counts as written. */
  async #setAll(writes: readonly KeyWrite[]): Promise<number> {
    let index = 0
    // Answers come in any order; the last write is the one to wait for.
    const heed = (answer: KeysResponse | undefined): void => {
      if (answer !== undefined) index = Math.max(index, indexOf(answer))
    }
    const setOne = async ({ key, value, options }: KeyWrite): Promise<void> =>
      heed(await patiently(() => ignore(ErrorCode.alreadyExists, this.store.set(key, value, options))))
    for (let from = 0; from < writes.length; from += TOGETHER_MAX) {
      const some = writes.slice(from, from + TOGETHER_MAX)
      const answers = some.length === 1 ? undefined : await patiently(async () => this.store.setAll?.(some))
      for (const answer of answers ?? []) if (!(answer instanceof EtcdError)) heed(answer)
      // Repeat each failed write on its own, so that it throws its own error.
      const left = some.filter((_, at) => isLeft(answers?.[at]))
      await inParallel(left, setOne, BULK_WRITES_MAX)
    }
    return index
  }

  /** Sets a unit's desired state. Returns undefined for a missing unit, so that no key is left of a destroyed one. */
  async setDesired(name: string, desired: TargetState): Promise<number | undefined> {
    const key = this.keys.jobKey(name, 'target-state')
    const known = await ignore(ErrorCode.keyNotFound, this.store.set(key, desired, { prevExist: true }))
    if (known !== undefined) return indexOf(known)
    // Every daemon writes this key with the unit. If another writer has not, create it now.
    if (!(await this.#hasUnit(name))) return undefined
    return indexOf(await this.store.set(key, desired))
  }

  /** Undefined when there was no such unit. */
  async destroyUnit(name: string): Promise<number | undefined> {
    // A registry that was copied from v2 has units, but not their directory.
    if (this.isV3 && (await this.#hasUnit(name))) await this.#makeJobs()
    const done = this.store.delete(this.keys.job(name), { recursive: true })
    const answer = await ignore(ErrorCode.keyNotFound, done)
    return answer === undefined ? undefined : indexOf(answer)
  }

  /** Asks the machines that run a unit to restart it. */
  async restart(name: string, demand: RestartDemand): Promise<number> {
    return indexOf(await this.store.set(this.keys.jobKey(name, 'restart'), encodeRestart(demand)))
  }

  /**
   * `schedule` places one unit, and returns undefined when it was placed meanwhile. The engine uses `scheduleAll`; this
   * method stays because the first release had it.
   */
  async schedule(name: string, machineId: string): Promise<number | undefined> {
    const done = this.store.create(this.keys.jobKey(name, 'target'), machineId)
    const answer = await ignore(ErrorCode.alreadyExists, done)
    return answer === undefined ? undefined : indexOf(answer)
  }

  /** Places many units; those that were placed meanwhile stay where they are. */
  async scheduleAll(placed: readonly { unit: string; machine: string }[]): Promise<number> {
    const isNew = { prevExist: false }
    return await this.#setAll(
      placed.map(({ unit, machine }) => ({
        key: this.keys.jobKey(unit, 'target'),
        value: machine,
        options: isNew,
      })),
    )
  }

  /** Takes a unit from a machine; undefined when it was not there any more. */
  async unschedule(name: string, machineId: string): Promise<number | undefined> {
    const answer = await gone(this.store.delete(this.keys.jobKey(name, 'target'), { prevValue: machineId }))
    return answer === undefined ? undefined : indexOf(answer)
  }

  /** Records why a unit could not be placed; `''` deletes the record. */
  async setProblem(name: string, problem: string): Promise<void> {
    const key = this.keys.jobKey(name, 'problem')
    if (problem === '') await gone(this.store.delete(key))
    else await this.store.set(key, problem)
  }

  /** Writes the heartbeat by which an agent reports that it has launched a unit. */
  async setHeartbeat(name: string, machineId: string, ttlSeconds: number): Promise<void> {
    await this.store.set(this.keys.jobKey(name, 'job-state'), machineId, { ttlSeconds })
  }

  /** Deletes the heartbeat, if it is this machine's. */
  async clearHeartbeat(name: string, machineId: string): Promise<void> {
    await gone(this.store.delete(this.keys.jobKey(name, 'job-state'), { prevValue: machineId }))
  }

  /** Publishes a unit's systemd state on this machine, with a TTL. */
  async setState(state: UnitState, ttlSeconds: number): Promise<void> {
    const value = encodeState(state)
    await this.store.set(this.keys.state(state.name, state.machineId), value, { ttlSeconds })
    await this.store.set(this.keys.legacyState(state.name), value, { ttlSeconds })
  }

  /** Publishes a state that the leader keeps alive. It skips the legacy key, which no daemon present reads. */
  async setKeptState(state: UnitState): Promise<void> {
    const key = this.keys.state(state.name, state.machineId)
    await this.store.set(key, encodeState(state), { ttlSeconds: KEPT_SECONDS })
  }

  /** Publishes a state under its machine's lease. It needs v3, and fails with code 100 if the machine is gone. */
  async setLeasedState(state: UnitState): Promise<void> {
    const livesWith = this.keys.machineObject(state.machineId)
    await this.store.set(this.keys.state(state.name, state.machineId), encodeState(state), { livesWith })
  }

  /** Writes a unit's heartbeat under its machine's lease, like `setLeasedState`. */
  async setLeasedHeartbeat(name: string, machineId: string): Promise<void> {
    const livesWith = this.keys.machineObject(machineId)
    await this.store.set(this.keys.jobKey(name, 'job-state'), machineId, { livesWith })
  }

  /** Returns the raw values of a machine's states, by unit. */
  async statesSaidBy(machineId: string): Promise<Map<string, string>> {
    const listing = this.store.get(this.keys.states, { recursive: true, quorum: true })
    const answer = await ignore(ErrorCode.keyNotFound, listing)
    const said = new Map<string, string>()
    if (answer === undefined) return said
    for (const state of listedStates(answer.node))
      if (state.machineId === machineId) said.set(state.name, state.node.value)
    return said
  }

  /** Deletes this machine's state of a unit, and leaves those of other machines. */
  async clearState(name: string, machineId: string, legacyValue: string): Promise<void> {
    await gone(this.store.delete(this.keys.state(name, machineId)))
    if (legacyValue !== '' && !this.isV3)
      await gone(this.store.delete(this.keys.legacyState(name), { prevValue: legacyValue }))
  }

  /**
   * Renews a key's TTL without notifying watchers.
   *
   * @returns false if the key is gone or its value has changed
   */
  async prolong(key: string, value: string, ttlSeconds: number): Promise<boolean> {
    const done = this.store.refresh(key, ttlSeconds, { prevValue: value })
    return (await gone(done)) !== undefined
  }
}

/** `indexOf` returns the store's index at the time of a response. */
export function indexOf(answer: { index: number; node: { modifiedIndex: number } }): number {
  return Math.max(answer.index, answer.node.modifiedIndex)
}

function isLeft(answer: KeysResponse | EtcdError | undefined): boolean {
  return answer === undefined || (answer instanceof EtcdError && !hasCode(answer, ErrorCode.alreadyExists))
}

/** `patiently` retries an idempotent write while the store is reachable but slow, since many writes wait for it. */
async function patiently<T>(write: () => Promise<T>): Promise<T> {
  for (let tries = 1; ; tries++) {
    try {
      return await write()
    } catch (error) {
      const isLate =
        (error instanceof ClusterError || error instanceof EndpointError) && !isUnreachable(error)
      if (!isLate || tries >= TRIES_MAX) throw error
    }
  }
}

/** `ignore` turns the etcd error with this code into undefined. */
export async function ignore<T>(code: number, done: Promise<T>): Promise<T | undefined> {
  try {
    return await done
  } catch (error) {
    if (hasCode(error, code)) return undefined
    throw error
  }
}

/** Undefined when the key is not there or not as expected. */
async function gone<T>(done: Promise<T>): Promise<T | undefined> {
  return await ignore(ErrorCode.compareFailed, ignore(ErrorCode.keyNotFound, done))
}
