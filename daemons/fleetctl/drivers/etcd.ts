import { ErrorCode, hasCode, storeSentence } from '#lib/etcd/errors.ts'
import { heedRestart, machineBody, stateBody, unitBody, whyBody } from '#lib/fleet/registry/bodies.ts'
import { isBroken, type Job } from '#lib/fleet/registry/job.ts'
import type { Keys } from '#lib/fleet/registry/keys.ts'
import { RegistryReader } from '#lib/fleet/registry/reader.ts'
import { indexOf, Registry } from '#lib/fleet/registry/registry.ts'
import {
  compactBody,
  type EventBody,
  type MachineBody,
  type RestartBody,
  type StatusBody,
  type UnitBody,
  type UnitStateBody,
  type WhyBody,
  wholeUnit,
} from '#lib/fleet/shapes.ts'
import { isTemplate } from '#lib/fleet/unit/name.ts'
import { type Client, RequestError } from '../client.ts'
import type { StoreConnection } from '../io.ts'

/**
 * `RegistryClient` accesses the registry directly, in any etcd, so it needs no fleetd. It leaves a machine's systemd
 * status and journal to SSH.
 */
export class RegistryClient implements Client {
  readonly #store: StoreConnection
  readonly #keys: Keys
  readonly #reader: RegistryReader
  readonly #registry: Registry
  readonly #newId: () => string

  /** @param newId gives IDs of restart demands, each once */
  constructor(store: StoreConnection, keys: Keys, newId: () => string) {
    this.#store = store
    this.#keys = keys
    this.#reader = new RegistryReader(store.keys, keys)
    this.#registry = new Registry(store.keys, keys)
    this.#newId = newId
  }

  async units(): Promise<UnitBody[]> {
    return await tell(async () => {
      const jobs = await this.#reader.jobs()
      const states = await this.#reader.states()
      const has = (name: string, id: string): boolean =>
        states.get(name)?.some(({ machineId }) => machineId === id) ?? false
      return jobs.map(job => wholeUnit(compactBody(unitBody(job, id => has(job.name, id), true))))
    })
  }

  async setMetadata(machineId: string, key: string, value: string | undefined): Promise<void> {
    await tell(() => this.#store.keys.set(this.#keys.metadata(machineId, key), value ?? ''))
  }

  async unit(name: string): Promise<UnitBody | undefined> {
    return await tell(async () => {
      const job = await this.#reader.job(name)
      if (job === undefined) return undefined
      const states = job.target === undefined ? [] : await this.#reader.statesOf(name)
      const has = (id: string): boolean => states.some(({ machineId }) => machineId === id)
      return wholeUnit(compactBody(unitBody(job, has, false)))
    })
  }

  async states(name?: string): Promise<UnitStateBody[]> {
    return await tell(async () => {
      const states =
        name === undefined
          ? [...(await this.#reader.states()).values()].flat()
          : await this.#reader.statesOf(name)
      return states.map(state => compactBody(stateBody(state)))
    })
  }

  async machines(): Promise<MachineBody[]> {
    return await tell(async () =>
      (await this.#reader.machines()).map(machine => compactBody(machineBody(machine))),
    )
  }

  /** Returns the versions that the cluster's daemons report. */
  async versions(): Promise<string[]> {
    return await tell(async () => (await this.#reader.machines()).map(({ version }) => version))
  }

  /** Writes a unit as the API does. The caller has validated the text. */
  async put({ name, options = [], desiredState }: UnitBody): Promise<void> {
    await tell(async () => {
      if (isTemplate(name) && desiredState !== undefined && desiredState !== 'inactive')
        throw new RequestError(`cannot activate template ${JSON.stringify(name)}`)
      if (options.length > 0) await this.#registry.putUnit(name, options, desiredState ?? 'inactive')
      else if (
        desiredState !== undefined &&
        (await this.#registry.setDesired(name, desiredState)) === undefined
      )
        throw new RequestError(`unit ${name} does not exist`)
    })
  }

  async putBulk(units: readonly UnitBody[]): Promise<boolean> {
    const created = units.flatMap(({ name, options = [], desiredState: desired = 'inactive' }) =>
      options.length === 0 ? [] : [{ name, options, desired }],
    )
    if (created.length < units.length) return false
    await tell(() => this.#registry.putUnits(created))
    return true
  }

  async destroy(name: string): Promise<boolean> {
    return await tell(async () => (await this.#registry.destroyUnit(name)) !== undefined)
  }

  async restart(name: string, { machines }: RestartBody): Promise<string | undefined> {
    return await tell(async () => {
      const job = await this.#reader.job(name)
      if (job === undefined) throw new RequestError('unit does not exist')
      if (isBroken(job) || job.desired !== 'launched') throw new RequestError('unit is not launched')
      const reporting = (await this.#reader.statesOf(name)).map(({ machineId }) => machineId)
      if (!heedRestart(job, reporting, await this.#reader.machines(), machines)) return undefined
      const id = this.#newId()
      await this.#registry.restart(name, machines === undefined ? { id } : { id, machines })
      return id
    })
  }

  async why(name: string): Promise<WhyBody | undefined> {
    return await tell(async () => {
      const job = await this.#reader.job(name)
      if (job === undefined) return undefined
      const jobs = await this.#reader.jobs()
      const machines = await this.#reader.machines()
      const readable = jobs.filter((other): other is Job => !isBroken(other))
      return compactBody(whyBody(job, readable, machines))
    })
  }

  async status(): Promise<StatusBody | undefined> {
    return undefined
  }

  async journal(): Promise<AsyncIterable<string> | undefined> {
    return undefined
  }

  async events(): Promise<AsyncIterable<EventBody> | undefined> {
    return this.#follow(await tell(() => this.#index()))
  }

  close(): void {
    this.#store.close()
  }

  /** Returns the store's current index. It reads one key, since v3 would list all that is below a directory. */
  async #index(): Promise<number> {
    try {
      return indexOf(await this.#store.keys.get(this.#keys.engineVersion, { quorum: true }))
    } catch (error) {
      if (hasCode(error, ErrorCode.keyNotFound)) return error.index
      throw error
    }
  }

  async *#follow(afterIndex: number): AsyncGenerator<EventBody> {
    const watcher = this.#store.keys.watch(this.#keys.prefix || '/', { afterIndex, recursive: true })
    const told = new Map<string, string>()
    for (;;) {
      const { node } = await tell(() => watcher.next())
      for (const event of await this.#eventsOf(node.key)) {
        // Skip duplicates: daemons that cannot renew their heartbeats silently keep rewriting them.
        const [key, text] = [`${event.type} ${event.name} ${event.state?.machineID}`, JSON.stringify(event)]
        if (told.get(key) === text) continue
        told.set(key, text)
        yield event
      }
    }
  }

  /** Returns events with the current data behind a changed key. */
  async #eventsOf(key: string): Promise<EventBody[]> {
    const [directory, name] = key.slice(this.#keys.prefix.length + 1).split('/')
    if (name === undefined || name === '') return []
    if (directory === 'job') {
      const unit = await this.unit(name)
      return [unit === undefined ? { type: 'unit', name, removed: true } : { type: 'unit', name, unit }]
    }
    if (directory === 'states') {
      const states = await this.states(name)
      if (states.length === 0) return [{ type: 'state', name, removed: true }]
      return states.map(state => ({ type: 'state', name, state }))
    }
    if (directory !== 'machines') return []
    const machine = await tell(() => this.#reader.machine(name))
    return [
      machine === undefined
        ? { type: 'machine', name, removed: true }
        : { type: 'machine', name, machine: compactBody(machineBody(machine)) },
    ]
  }
}

/** `tell` turns an error of the store into a one-line `RequestError`. */
async function tell<T>(ask: () => Promise<T>): Promise<T> {
  try {
    return await ask()
  } catch (error) {
    const sentence = hasCode(error, ErrorCode.historyCleared)
      ? 'events came faster than they could be read; run the command again'
      : storeSentence(error)
    if (sentence === undefined) throw error
    throw new RequestError(sentence, { cause: error })
  }
}
