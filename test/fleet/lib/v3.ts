import { ErrorCode, EtcdError } from '#lib/etcd/errors.ts'
import type { KeyStore, KeyWatcher } from '#lib/etcd/store.ts'
import type { EtcdNode, KeysResponse, WriteOptions } from '#lib/etcd/types.ts'
import type { JobKey, Keys } from '#lib/fleet/registry/keys.ts'
import { ignore } from '#lib/fleet/registry/registry.ts'
import type { FakeEtcd } from './etcd.ts'

/*
 * This module is a model of the v3 back end over the simulated v2 store, so that all faults and checks of the simulator
 * apply to it. It has shared leases, implicit directories, and a delete of many keys in one revision. Unlike in v3, the
 * keys of a lease go in several revisions, and also when their owner is deleted. test/compat has the real back end.
 */

/** The file that stands for the key `job/`. */
const MARKER = '.directory'
const JOB_KEYS: readonly JobKey[] = ['job-state', 'object', 'problem', 'restart', 'target', 'target-state']

/** `endLeases` makes the store delete a machine's states and heartbeats whenever the machine's object is missing. */
export function endLeases(etcd: FakeEtcd, keys: Keys, leased: Map<string, string>): void {
  const sweep = (): void => {
    for (const [key, owner] of leased) {
      const value = etcd.peek(key)
      // Another machine may be about to overwrite a heartbeat, so its value names the owner.
      const holder = key.endsWith('/job-state') ? keys.machineObject(value ?? '') : owner
      if (value !== undefined && etcd.peek(holder) === undefined) etcd.remove(key)
    }
  }
  const tell = etcd.replicas.onChange
  etcd.replicas.onChange = event => {
    tell?.(event)
    queueMicrotask(sweep)
  }
}

/**
 * `v3Store` makes a client of the simulated store act like one of v3.
 *
 * @param leased receives each key that is written with `livesWith`, and its owner
 */
export function v3Store(store: KeyStore, keys: Keys, leased: Map<string, string>): KeyStore {
  const set = async (key: string, value: string, options: WriteOptions = {}, signal?: AbortSignal) => {
    if (options.dir) return await store.create(`${key}/${MARKER}`, '', {}, signal)
    if (options.livesWith !== undefined) {
      await store.get(options.livesWith, { quorum: true }, signal)
      leased.set(key, options.livesWith)
      return await store.set(key, value, {}, signal)
    }
    // On v3 a key keeps the index of its creation. Only this key depends on that.
    const updating = key === keys.engineHome ? store.set(key, value, { prevExist: true }, signal) : undefined
    const updated = updating && (await ignore(ErrorCode.keyNotFound, updating))
    return updated ?? (await store.set(key, value, options, signal))
  }
  return {
    api: 3,
    get: async (key, ...rest) => {
      const answer = await store.get(key, ...rest)
      const node = implicit(answer.node)
      if (node === undefined) throw new EtcdError(ErrorCode.keyNotFound, 'Key not found', key, answer.index)
      return { ...answer, node }
    },
    set,
    create: (...words) => store.create(...words),
    refresh: (...words) => store.refresh(...words),
    delete: (...words) => store.delete(...words),
    watch: (...words) => watcherOf(store.watch(...words)),
  }
}

/** `implicit` omits directories that have neither a marker nor a key below them. */
function implicit(node: EtcdNode): EtcdNode | undefined {
  if (!node.dir) return node
  const marker = node.nodes?.find(isMarker)
  const nodes = (node.nodes ?? []).flatMap(child => (child === marker ? [] : (implicit(child) ?? [])))
  if (marker === undefined && nodes.length === 0) return undefined
  return { ...node, nodes: nodes.length === 0 ? null : nodes, createdIndex: marker?.createdIndex ?? 0 }
}

function isMarker({ key }: EtcdNode): boolean {
  return key.endsWith(`/${MARKER}`)
}

function watcherOf(watcher: KeyWatcher): KeyWatcher {
  return {
    next: () => Promise.reject(new Error('fleetd must read all events of a revision')),
    nextAll: async signal => eventsOf(await watcher.next(signal)),
  }
}

function eventsOf(event: KeysResponse): KeysResponse[] {
  const { node } = event
  const about = (key: string, dir: boolean): KeysResponse => ({ ...event, node: { ...node, key, dir } })
  if (isMarker(node)) return [about(node.key.slice(0, -MARKER.length - 1), true)]
  // The only directory that fleet deletes is that of a unit.
  return node.dir ? JOB_KEYS.map(name => about(`${node.key}/${name}`, false)) : [event]
}
