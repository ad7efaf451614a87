// The calls of kube-apiserver: guarded writes, lists in pages, watches from the list's revision, compaction behind.

import { Status } from '#lib/grpc/status.ts'
import type { Key } from '../../../../daemons/etcd/mvcc/types.ts'
import type { Client } from '../client/client.ts'
import type { Story } from '../client/story.ts'
import { Watches, type Wish } from '../client/watches.ts'
import { below, equals, get, only, put, remove, txn } from '../model/requests.ts'

export const PODS = below('pods')
const OBJECTS = 8
const COMPACT_KEY = 'compact_rev_key'

/** `controller` creates, updates and deletes objects, each only if it is as last seen. */
export function* controller(client: Client): Story {
  const { scene, random } = client
  const seen = new Map<Key, number>()
  while (scene.isOn) {
    yield* client.think()
    const key = `${PODS.key}${random.below(OBJECTS)}`
    const revision = seen.get(key) ?? 0
    const isDelete = revision > 0 && random.chance(0.3)
    const change = isDelete ? remove(only(key)) : put(key, client.value())
    const result = yield* client.kv(txn([equals('mod', key, revision)], [change], [get(only(key))]))
    if (result instanceof Status) continue
    const [response] = result.responses
    if (response?.type === 'range') seen.set(key, response.kvs[0]?.modRevision ?? 0)
    else seen.set(key, isDelete ? 0 : result.revision)
  }
}

/** `informer` lists, then watches on one member after another, and lists again when a compaction has overtaken it. */
export function* informer(client: Client): Story {
  const { scene, random } = client
  let wish: Wish | undefined
  while (scene.isOn) {
    yield* client.think()
    wish ??= yield* list(client)
    if (wish === undefined) continue
    const watches = new Watches(client, true)
    watches.create(wish)
    while (scene.isOn && watches.isOpen && watches.size > 0 && !random.chance(0.03)) {
      yield* client.sleep(random.exponential(200))
      if (random.chance(0.1)) watches.stall()
      // A list that is served from the cache asks for progress first.
      if (random.chance(0.5)) watches.requestProgress()
    }
    if (!scene.isOn) yield* watches.finish()
    wish = watches.close()[0]
  }
}

function* list(client: Client): Story<Wish | undefined> {
  const limit = client.random.between(1, 4)
  let [key, revision] = [PODS.key, 0]
  for (;;) {
    const page = yield* client.kv(get({ ...PODS, key }, { limit, revision }))
    if (page instanceof Status) return undefined
    if (revision > 0) client.scene.paths.fired('list-paged')
    revision ||= page.revision
    if (!page.more) break
    key = `${page.kvs.at(-1)!.key}\0`
  }
  const options = { progressNotify: true, prevKv: true, noPut: false, noDelete: false }
  return { ...PODS, ...options, startRevision: revision + 1 }
}

/** `compactor` takes its turn by the version of a key, and compacts to the revision of its turn before. */
export function* compactor(client: Client): Story {
  const { scene, random } = client
  let [version, revision] = [0, 0]
  while (scene.isOn) {
    yield* client.sleep(Math.min(random.exponential(scene.options.compactMsMean), 5000))
    const claim = put(COMPACT_KEY, client.value())
    const result = yield* client.kv(
      txn([equals('version', COMPACT_KEY, version)], [claim], [get(only(COMPACT_KEY))]),
    )
    if (result instanceof Status) continue
    const [response] = result.responses
    version = response?.type === 'range' ? (response.kvs[0]?.version ?? 0) : version + 1
    if (result.succeeded && revision > 0) yield* client.write({ type: 'compact', revision })
    revision = result.revision
  }
}
