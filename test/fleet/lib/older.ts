import { ErrorCode, EtcdError } from '#lib/etcd/errors.ts'
import type { EtcdNode, KeysResponse } from '#lib/etcd/types.ts'
import type { Keys } from '#lib/fleet/registry/keys.ts'
import type { KeyStore } from '#lib/fleet/registry/store.ts'

const FIELD = ',"LetsKeepStates":true'

/**
 * `olderStore` makes a daemon act like one without support for kept states, such as the original's. Its entry does not
 * announce support, it cannot see `lease/states`, and it neither keeps states nor removes those that others have left.
 */
export function olderStore(store: KeyStore, keys: Keys, machineId: string): KeyStore {
  const own = keys.machineObject(machineId)
  const said = (key: string, value: string): string => (key === own ? value.replace(FIELD, '') : value)
  const refuse = (code: number, key: string): Promise<never> =>
    Promise.reject(new EtcdError(code, 'not for an older daemon', key, 1))
  return {
    get: async (key, options, signal) => {
      // Such a daemon lists all states only for a client, and never reads a single heartbeat.
      if (key === keys.states || key.endsWith('/job-state')) return await refuse(ErrorCode.keyNotFound, key)
      const answer = await store.get(key, options, signal)
      return key === keys.leases ? { ...answer, node: without(answer.node, keys.keeping) } : answer
    },
    set: async (key, value, options, signal) => {
      if (key === keys.states || key === keys.keeping) return await refuse(ErrorCode.notFile, key)
      return await store.set(key, said(key, value), options, signal)
    },
    create: async (key, value, options, signal) => await store.create(key, said(key, value), options, signal),
    refresh: async (key, ttlSeconds, options = {}, signal) => {
      if (key === keys.states || key === keys.keeping) return await refuse(ErrorCode.notFile, key)
      const { prevValue } = options
      const wanted = prevValue === undefined ? options : { ...options, prevValue: said(key, prevValue) }
      return await store.refresh(key, ttlSeconds, wanted, signal)
    },
    delete: async (key, options, signal) => await store.delete(key, options, signal),
    watch: (key, options) => {
      const watcher = store.watch(key, options)
      const next = async (signal?: AbortSignal): Promise<KeysResponse> => {
        const event = await watcher.next(signal)
        return event.node.key === keys.keeping ? await next(signal) : event
      }
      return { next }
    },
  }
}

function without(directory: EtcdNode, key: string): EtcdNode {
  return { ...directory, nodes: directory.nodes?.filter(node => node.key !== key) ?? null }
}
