import { ErrorCode, EtcdError } from '#lib/etcd/errors.ts'
import type { EtcdNode, KeysResponse } from '#lib/etcd/types.ts'
import type { KeyStore } from '#lib/fleet/registry/store.ts'
import type { Clock } from '../../../daemons/fleet/clock.ts'
import type { ApiReply, ApiStream, ApiTransport } from '../../../daemons/fleetctl/io.ts'

/*
 * This module hides the features that the original's daemons lack. To the registry and the API, a node over such a
 * store is one of them.
 */

/** The original sees a change after a delay, and misses one that is reverted meanwhile. */
const LOOK_MS = 300
/** Fields of machines, states, units and answers that are ours. */
const OURS = new Set([
  'Boot',
  'Api',
  'MemoryBytes',
  'CPUMillis',
  'restart',
  'agentState',
  'reason',
  'capacity',
])
/** Keys below a job that are ours. */
const OUR_KEYS = /\/job\/[^/]+\/(restart|problem)$/
const OUR_ROUTES = /\/(restart|why|status|journal|events)(\?|$)/

/** The registry as a daemon of the original reads and writes it. */
export function originalStore(store: KeyStore, clock: Clock): KeyStore {
  return {
    get: async (key, ...rest) => without(await store.get(key, ...rest)),
    set: (key, value, options, signal) => store.set(key, strip(value), like(options), signal),
    create: (key, value, options, signal) => store.create(key, strip(value), like(options), signal),
    refresh: (key, ttl, options, signal) => store.refresh(key, ttl, like(options), signal),
    delete: (key, options, signal) => store.delete(key, like(options), signal),
    watch: (key, options) => {
      const watcher = store.watch(key, options)
      const next = async (signal?: AbortSignal): Promise<KeysResponse> => {
        const event = await watcher.next(signal)
        if (!key.endsWith('/job')) return event
        await clock.sleep(LOOK_MS, signal)
        // The original does not apply events; it reads the whole registry again.
        throw new EtcdError(ErrorCode.historyCleared, 'looks again', key, event.index)
      }
      return { next }
    },
  }
}

/** The API as a daemon of the original has it. */
export function originalApi(transport: ApiTransport): ApiTransport {
  const missing = { status: 404, body: '{"error":{"code":404,"message":""}}' }
  const none = async function* (): AsyncGenerator<string> {
    yield missing.body
  }
  return {
    request: async (method, path, body): Promise<ApiReply> => {
      if (OUR_ROUTES.test(path)) return missing
      const reply = await transport.request(method, path, body)
      return { ...reply, body: strip(reply.body) }
    },
    stream: async (): Promise<ApiStream> => ({ status: missing.status, lines: none() }),
    close: () => transport.close(),
  }
}

function like<T extends { prevValue?: string }>(options: T | undefined): T | undefined {
  return options?.prevValue === undefined ? options : { ...options, prevValue: strip(options.prevValue) }
}

function strip(text: string): string {
  if (!text.startsWith('{')) return text
  return JSON.stringify(JSON.parse(text, (key, value: unknown) => (OURS.has(key) ? undefined : value)))
}

function without(answer: KeysResponse): KeysResponse {
  const prune = (node: EtcdNode): EtcdNode => ({
    ...node,
    nodes: node.nodes?.filter(({ key }) => !OUR_KEYS.test(key)).map(prune) ?? null,
  })
  return { ...answer, node: prune(answer.node) }
}
