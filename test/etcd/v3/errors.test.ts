// Each bad request gets the original's code and text, and the connection goes on.

import type { MessageInitShape } from '@bufbuild/protobuf'
import t from 'tap'
import { Cluster } from '#lib/etcd/v3/generated/cluster_pb.js'
import { Health } from '#lib/etcd/v3/generated/health_pb.js'
import { KV, type RequestOpSchema } from '#lib/etcd/v3/generated/kv_pb.js'
import { Lease } from '#lib/etcd/v3/generated/lease_pb.js'
import { Maintenance } from '#lib/etcd/v3/generated/maintenance_pb.js'
import { bytesOf } from '#lib/etcd/v3/keys.ts'
import { get, outcomeOf, put, startOne } from './lib.ts'

type Op = MessageInitShape<typeof RequestOpSchema>

const { client, place } = await startOne(t, ['--max-txn-ops=4', '--max-request-bytes=10000'])
const call = client.call.bind(client)
const { range, txn, compact, deleteRange } = KV.method
const { leaseGrant, leaseRevoke } = Lease.method
const { memberAdd, memberList, memberPromote, memberRemove, memberUpdate } = Cluster.method
const key = bytesOf('k')
const HUGE = 2n ** 63n - 1n
/** No enum has this value. */
const UNKNOWN: number = 9
const PUT: Op = { request: { case: 'requestPut', value: { key } } }
const READ: Op = { request: { case: 'requestRange', value: { key } } }
const DELETE: Op = {
  request: { case: 'requestDeleteRange', value: { key: bytesOf('a'), rangeEnd: bytesOf('z') } },
}
const inner = (...success: Op[]): Op => ({ request: { case: 'requestTxn', value: { success } } })

await put(client, 'k', 'old')
await call(compact, { revision: await put(client, 'k', 'v') })
await call(leaseGrant, { ID: 1n, TTL: 600n })
const { ID } = (await call(memberList, {})).members[0]!

const CASES: [outcome: string, ...calls: (() => Promise<unknown>)[]][] = [
  [
    '3 etcdserver: key is not provided',
    () => call(range, {}),
    () => call(KV.method.put, {}),
    () => call(deleteRange, {}),
    () => call(txn, { compare: [{}] }),
  ],
  [
    '3 etcdserver: key not found',
    () => call(KV.method.put, { key: bytesOf('none'), ignoreValue: true }),
    () => call(txn, { failure: [{}] }),
  ],
  ['3 etcdserver: value is provided', () => call(KV.method.put, { key, value: key, ignoreValue: true })],
  ['3 etcdserver: lease is provided', () => call(KV.method.put, { key, lease: 1n, ignoreLease: true })],
  [
    '3 etcdserver: too many operations in txn request',
    () => call(txn, { success: Array(5).fill(READ) }),
    () => call(txn, { success: [READ, inner(READ, READ, READ)] }),
  ],
  [
    '3 etcdserver: duplicate key given in txn request',
    () => call(txn, { success: [PUT, PUT] }),
    () => call(txn, { success: [inner(PUT), DELETE] }),
  ],
  ['3 etcdserver: invalid sort option', () => call(range, { key, sortTarget: UNKNOWN })],
  [
    '3 etcdserver: invalid compare option',
    () => call(txn, { compare: [{ key, result: UNKNOWN }], success: [PUT] }),
  ],
  [
    '3 etcdserver: given member URLs are invalid',
    () => call(memberAdd, {}),
    () => call(memberUpdate, { ID, peerURLs: ['ftp://a:1'] }),
  ],
  ['3 etcdserver: request is too large', () => put(client, 'k', new Uint8Array(10_001))],
  ['3 etcdserver: wrong downgrade target version format', () => call(Maintenance.method.downgrade, {})],
  [
    '5 etcdserver: requested lease not found',
    () => call(KV.method.put, { key, lease: -HUGE }),
    () => call(leaseRevoke, { ID: 2n }),
  ],
  [
    '5 etcdserver: member not found',
    () => call(memberRemove, { ID: 2n ** 64n - 1n }),
    () => call(memberPromote, { ID: 1n }),
    () => call(memberUpdate, { peerURLs: ['http://127.0.0.1:1'] }),
  ],
  ['5 unknown service', () => call(Health.method.check, { service: 'other' })],
  [
    '8 grpc: received message larger than max (600007 vs. 534288)',
    () => put(client, 'k', new Uint8Array(600_000)),
  ],
  ['9 etcdserver: lease already exists', () => call(leaseGrant, { ID: 1n })],
  [
    '9 etcdserver: Peer URLs already exists',
    () => call(memberAdd, { peerURLs: [place.peerUrl], isLearner: true }),
  ],
  ['9 etcdserver: can only promote a learner member', () => call(memberPromote, { ID })],
  ['9 etcdserver: bad leader transferee', () => call(Maintenance.method.moveLeader, {})],
  [
    '11 etcdserver: mvcc: required revision has been compacted',
    () => call(range, { key, revision: 2n }),
    () => call(compact, { revision: 3n }),
    () => call(compact, { revision: -HUGE }),
  ],
  [
    '11 etcdserver: mvcc: required revision is a future revision',
    () => call(range, { key, revision: HUGE }),
    () => call(compact, { revision: HUGE }),
  ],
  ['11 etcdserver: too large lease TTL', () => call(leaseGrant, { TTL: 9_000_000_001n })],
  [
    '12 unknown method RangeStream for service etcdserverpb.KV',
    () => call({ ...range, name: 'RangeStream' }, { key }),
  ],
  // The value of a put stands where a transaction expects an operation.
  [
    '13 grpc: error unmarshalling request: unexpected EOF',
    () => call({ ...KV.method.put, name: 'Txn' }, { value: Uint8Array.of(10, 99) }),
  ],
]

for (const [outcome, ...calls] of CASES) {
  t.test(outcome, async t => {
    for (const ask of calls) t.equal(await outcomeOf(ask()), outcome)
    t.equal(await get(client, 'k'), 'v')
  })
}

t.test('numbers at the ends of int64 keep their meaning', async t => {
  const found = async (options: object) => (await call(range, { key, ...options })).kvs.length
  t.equal(await found({ limit: HUGE, maxModRevision: HUGE, minCreateRevision: -HUGE }), 1)
  t.equal(await found({ limit: -HUGE, revision: -HUGE }), 1)
  t.equal(await found({ maxModRevision: -HUGE }), 0)
  const isAbove = async (value: bigint) => {
    const compare = [{ key, result: 1, target: 2, targetUnion: { case: 'modRevision', value } as const }]
    return (
      await call(txn, {
        compare,
        failure: [{ request: { case: 'requestPut', value: { key: bytesOf('x') } } }],
      })
    ).succeeded
  }
  t.strictSame([await isAbove(-HUGE), await isAbove(HUGE)], [true, false])
})
