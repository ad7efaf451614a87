import { ErrorCode, hasCode } from '../../etcd/errors.ts'
import type { EtcdNode } from '../../etcd/types.ts'
import type { Machine, UnitState } from '../model.ts'
import { decodeState } from './codec.ts'
import { type BrokenJob, hashOfJob, type Job, parseText, readJob } from './job.ts'
import { isKept, type ListedState, listedStates } from './keeping.ts'
import type { Keys } from './keys.ts'
import { machineOf, machinesOf } from './machines.ts'
import type { KeyStore } from './store.ts'
import { Subtree } from './subtree.ts'
import { Texts } from './texts.ts'

/**
 * `RegistryReader` reads the registry afresh on each call. It suits occasional queries; a caller that needs the data
 * all the time keeps a mirror. Each method rejects with the store's errors.
 */
export class RegistryReader {
  readonly #store: KeyStore
  readonly #keys: Keys
  readonly #texts: Texts

  constructor(store: KeyStore, keys: Keys) {
    this.#store = store
    this.#keys = keys
    this.#texts = new Texts(keys, store)
  }

  /** All units by name, with those that cannot be read. */
  async jobs(): Promise<(Job | BrokenJob)[]> {
    const tree = await this.#tree(this.#keys.jobs)
    const names = [...tree.groups()].sort()
    const hashes = names.map(name => hashOfJob(tree.group(name))).filter(hash => hash !== undefined)
    await this.#texts.learn(hashes)
    return names.map(name => this.#job(name, tree.group(name))).filter(job => job !== undefined)
  }

  /** One unit; undefined when there is none. */
  async job(name: string): Promise<Job | BrokenJob | undefined> {
    const files = filesOf(await this.#tree(this.#keys.job(name)))
    const hash = hashOfJob(files)
    if (hash !== undefined) await this.#texts.learn([hash])
    return this.#job(name, files)
  }

  /** States of all units, by unit and machine. */
  async states(): Promise<Map<string, UnitState[]>> {
    return Map.groupBy(await this.#states(this.#keys.states), ({ name }) => name)
  }

  /** States of one unit, by machine. */
  async statesOf(name: string): Promise<UnitState[]> {
    return await this.#states(this.#keys.statesOf(name))
  }

  /** Machines that are present, by ID. */
  async machines(): Promise<Machine[]> {
    return machinesOf(await this.#tree(this.#keys.machines))
  }

  /** One machine; undefined when it is not present. */
  async machine(id: string): Promise<Machine | undefined> {
    const files = filesOf(await this.#tree(this.#keys.machine(id)))
    return machineOf({ group: () => files }, id)
  }

  #job(name: string, files: ReadonlyMap<string, string>): Job | BrokenJob | undefined {
    return readJob(name, files, hash => parseText(name, hash, this.#texts.get(hash)))
  }

  /** Returns states sorted by unit and machine, without the kept states of machines that are gone. */
  async #states(directory: string): Promise<UnitState[]> {
    const node = await this.#list(directory)
    if (node === undefined) return []
    const order = ({ name, machineId }: ListedState): string => `${name} ${machineId}`
    const listed = listedStates(node).sort((a, b) => (order(a) < order(b) ? -1 : 1))
    const kept = new Set(listed.filter(state => isKept(state.node)).map(({ machineId }) => machineId))
    const gone = await this.#goneOf(kept)
    return listed
      .filter(({ machineId }) => !gone.has(machineId))
      .map(state => decodeState(state.name, state.machineId, state.node.value))
      .filter(state => state !== undefined)
  }

  /** Returns those of `ids` whose machines are not present. */
  async #goneOf(ids: ReadonlySet<string>): Promise<Set<string>> {
    const [first] = ids
    if (first === undefined) return new Set()
    const present = ids.size === 1 ? [await this.machine(first)] : await this.machines()
    return ids.difference(new Set(present.map(machine => machine?.id)))
  }

  async #tree(directory: string): Promise<Subtree> {
    const tree = new Subtree(directory)
    tree.load(await this.#list(directory))
    return tree
  }

  /** Lists a directory. Returns undefined if it does not exist. */
  async #list(directory: string): Promise<EtcdNode | undefined> {
    try {
      return (await this.#store.get(directory, { recursive: true, quorum: true })).node
    } catch (error) {
      if (!hasCode(error, ErrorCode.keyNotFound)) throw error
      return undefined
    }
  }
}

/** `filesOf` flattens a subtree's groups into one map from path to value. */
export function filesOf(tree: Subtree): Map<string, string> {
  const files = new Map<string, string>()
  for (const name of tree.groups()) {
    for (const [rest, value] of tree.group(name)) files.set(rest === '' ? name : `${name}/${rest}`, value)
  }
  return files
}
