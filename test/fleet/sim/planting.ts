import type { KeyStore } from '#lib/etcd/store.ts'
import { FleetNode, type NodeOptions } from '../../../daemons/fleet/node.ts'

/** `storeLike` wraps the store with some methods replaced. */
function storeLike(store: KeyStore, own: Partial<KeyStore>): KeyStore {
  return {
    api: store.api ?? 2,
    get: (...words) => store.get(...words),
    set: (...words) => store.set(...words),
    create: (...words) => store.create(...words),
    refresh: (...words) => store.refresh(...words),
    delete: (...words) => store.delete(...words),
    watch: (...words) => store.watch(...words),
    ...own,
  }
}

/** `like` replaces some properties of a part, which keeps its private state. */
export function like<T extends object>(part: T, own: Partial<T>): T {
  return new Proxy(part, {
    get(target, key) {
      const value: unknown = Reflect.get(key in own ? own : target, key)
      return typeof value === 'function' && !(key in own) ? value.bind(target) : value
    },
  })
}

/** Changes a node that was built as it should be. */
export function changed(options: NodeOptions, change: (node: FleetNode) => void): FleetNode {
  const node = new FleetNode(options)
  change(node)
  return node
}

/** Builds a node over a store with some methods replaced. */
export function withStore(options: NodeOptions, own: Partial<KeyStore>): FleetNode {
  return new FleetNode({ ...options, store: storeLike(options.store, own) })
}
