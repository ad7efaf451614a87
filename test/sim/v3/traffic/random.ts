// Clients that ask for anything the API allows, on few keys, so that their requests meet.

import type {
  Compare,
  Key,
  KeyRange,
  KvRequest,
  PutRequest,
  RangeRequest,
  TxnRequest,
} from '../../../../daemons/etcd/mvcc/types.ts'
import type { Client } from '../client/client.ts'
import type { Story } from '../client/story.ts'
import { Watches, type Wish } from '../client/watches.ts'
import { contains } from '../model/keys.ts'
import { below, bytesOf, EVERYTHING, get, leavesOf, only, put, remove, txn } from '../model/requests.ts'
import { PODS } from './kubernetes.ts'

/** Some keys are prefixes of others, and some end in the lowest or the highest byte. */
export const KEYS: readonly Key[] = ['k/a', 'k/a\0', 'k/ab', 'k/b', 'k/c', 'k/d', 'k/\xff']
const OWN = below('k')
const WATCHES_MAX = 4

/** `writer` sends random puts, deletes, ranges and transactions. */
export function* writer(client: Client): Story {
  const { scene, random } = client
  while (scene.isOn) {
    yield* client.think()
    const request = random.chance(0.35) ? anyTxn(client, 1) : anyLeaf(client)
    const result = yield* client.kv(request)
    // A compaction right at a delete is the hardest case for watches and restarts.
    const isDelete = 'type' in result && result.type === 'delete' && result.deleted > 0
    if (isDelete && random.chance((2 * scene.options.thinkMsMean) / scene.options.compactMsMean))
      yield* client.write({ type: 'compact', revision: result.revision })
  }
}

/** `watcher` keeps several watches on one stream, reads slowly at times, and resumes them on other members. */
export function* watcher(client: Client): Story {
  const { scene, random } = client
  let wishes: Wish[] = []
  while (scene.isOn) {
    const watches = new Watches(client, false)
    for (const wish of wishes) watches.create(wish)
    do {
      for (const wish of watches.compacted.splice(0)) watches.create(wish)
      const choice = random.below(10)
      if (watches.size === 0 || (choice < 2 && watches.size < WATCHES_MAX)) watches.create(anyWish(client))
      else if (choice === 2) watches.cancelAny()
      else if (choice === 3) watches.stall()
      else if (choice < 7) watches.requestProgress()
      yield* client.sleep(random.exponential(200))
    } while (scene.isOn && watches.isOpen && !random.chance(0.02))
    if (!scene.isOn) yield* watches.finish()
    wishes = watches.close()
  }
}

/** `anyRevision` is mostly recent, and at times compacted, just at the compaction, or in the future. */
export function anyRevision({ scene, random }: Client): number {
  const { revision, compactRevision } = scene.ledger.state
  const near = random.pick([revision, revision - random.below(20), compactRevision, compactRevision])
  return Math.max(1, near + random.pick([-1, 0, 0, 0, 1, 2]))
}

function anyWish(client: Client): Wish {
  const { random } = client
  return {
    ...random.pick([anyRange(client), anyRange(client), PODS, EVERYTHING, EVERYTHING]),
    startRevision: random.chance(0.3) ? 0 : anyRevision(client),
    progressNotify: random.chance(0.5),
    prevKv: random.chance(0.5),
    noPut: random.chance(0.1),
    noDelete: random.chance(0.1),
  }
}

function anyRange({ random }: Client): KeyRange {
  const [key, rangeEnd] = [random.pick(KEYS), random.pick(KEYS)]
  if (random.chance(0.6)) return only(key)
  return key < rangeEnd ? { key, rangeEnd } : random.pick([OWN, { ...OWN, key }])
}

function anyLeaf(client: Client): KvRequest {
  const choice = client.random.below(10)
  if (choice < 5) return anyPut(client)
  return choice < 7 ? remove(anyRange(client), client.random.chance(0.5)) : anyGet(client)
}

function anyPut(client: Client): PutRequest {
  const { random, scene } = client
  const [ignoreValue, ignoreLease] = [random.chance(0.05), random.chance(0.05)]
  // The second lease never existed.
  const leases = [...scene.ledger.state.leases.keys(), 1n]
  const lease = !ignoreLease && random.chance(0.1) ? random.pick(leases) : 0n
  const options = { lease, ignoreValue, ignoreLease, prevKv: random.chance(0.5) }
  return put(random.pick(KEYS), ignoreValue ? '' : client.value(), options)
}

function anyGet(client: Client): RangeRequest {
  const { random } = client
  const sometimes = (probability: number) => (random.chance(probability) ? anyRevision(client) : 0)
  const sortOrder = random.pick(['none', 'none', 'ascend', 'descend'] as const)
  return get(random.chance(0.2) ? EVERYTHING : anyRange(client), {
    revision: sometimes(0.4),
    limit: random.pick([0, 0, 1, 3]),
    sortOrder,
    sortTarget:
      sortOrder === 'none' ? 'key' : random.pick(['key', 'version', 'create', 'mod', 'value'] as const),
    serializable: random.chance(0.3),
    keysOnly: random.chance(0.1),
    countOnly: random.chance(0.1),
    minModRevision: sometimes(0.05),
    maxModRevision: sometimes(0.05),
    minCreateRevision: sometimes(0.05),
    maxCreateRevision: sometimes(0.05),
  })
}

function anyTxn(client: Client, depth: number): TxnRequest {
  const { random } = client
  const compares = Array.from({ length: random.below(3) }, () => anyCompare(client))
  const request = txn(compares, anyBranch(client, depth), anyBranch(client, depth))
  // A transaction without operations may be served by a member that is behind, and says nothing that a range does not.
  if (leavesOf(request).length === 0) request.success.push(anyGet(client))
  return request
}

/** `anyBranch` leaves out the operations that would make the list invalid, by changing a key twice. */
function anyBranch(client: Client, depth: number): KvRequest[] {
  const branch: KvRequest[] = []
  for (let count = client.random.below(5); count > 0; count--) {
    const next = depth > 0 && client.random.chance(0.15) ? anyTxn(client, depth - 1) : anyLeaf(client)
    const earlier = branch.flatMap(leavesOf)
    if (!leavesOf(next).some(a => earlier.some(b => clashes(a, b) || clashes(b, a)))) branch.push(next)
  }
  return branch
}

function clashes(a: KvRequest, b: KvRequest): boolean {
  if (a.type !== 'put') return false
  return (b.type === 'put' && a.key === b.key) || (b.type === 'delete' && contains(b, a.key))
}

function anyCompare(client: Client): Compare {
  const { random, scene } = client
  const range = anyRange(client)
  const known = scene.ledger.state.keys.get(range.key)
  const common = { ...range, result: random.pick(['equal', 'equal', 'greater', 'less', 'notEqual'] as const) }
  return random.pick<Compare>([
    { ...common, target: 'version', operand: known?.version ?? 0 },
    { ...common, target: 'create', operand: known?.createRevision ?? 0 },
    { ...common, target: 'mod', operand: known?.modRevision ?? 0 },
    { ...common, target: 'value', operand: known?.value ?? bytesOf('v') },
    { ...common, target: 'lease', operand: known?.lease ?? 0n },
  ])
}
