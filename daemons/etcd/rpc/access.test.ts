import t from 'tap'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { Auth } from '#lib/etcd/v3/generated/auth_pb.js'
import { Cluster } from '#lib/etcd/v3/generated/cluster_pb.js'
import { Election } from '#lib/etcd/v3/generated/election_pb.js'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { Lease } from '#lib/etcd/v3/generated/lease_pb.js'
import { Lock } from '#lib/etcd/v3/generated/lock_pb.js'
import { Maintenance } from '#lib/etcd/v3/generated/maintenance_pb.js'
import { Watch } from '#lib/etcd/v3/generated/watch_pb.js'
import { type Front, startFronts } from '../../../test/lib/etcd/api/front.ts'
import { bytesOf } from './requests.ts'

const ANN = { user: 'ann' }
const ROOT = { user: 'root' }
const own = bytesOf('own/k')
const secret = bytesOf('secret')

// The user ann may read and write below own/. Lease 1 has a key of hers, and lease 2 the secret.
const [front] = startFronts()
for (const name of ['root', 'ann']) {
  front.call(Auth.method.userAdd, { name, options: { noPassword: true } })
  front.call(Auth.method.roleAdd, { name })
  front.call(Auth.method.userGrantRole, { user: name, role: name })
}
front.call(Auth.method.roleGrantPermission, {
  name: 'ann',
  perm: { permType: 2, key: bytesOf('own/'), rangeEnd: bytesOf('own0') },
})
for (const ID of [1n, 2n, 3n]) front.call(Lease.method.leaseGrant, { ID, TTL: 600n })
front.put('own/k', 'v', 1n)
front.put('secret', 'v', 2n)
front.call(Auth.method.authEnable, {})

t.test('reads and leases need the right to their keys', async t => {
  const statuses = (key: Uint8Array, ID: bigint, sender: Record<string, string>) => [
    front.status(KV.method.range, { key }, sender),
    front.status(KV.method.range, { key, serializable: true }, sender),
    front.status(KV.method.txn, { compare: [{ key }] }, sender),
    front.status(KV.method.put, { key, lease: ID }, sender),
    front.status(Lease.method.leaseTimeToLive, { ID, keys: true }, sender),
    front.finish(front.open(Lease.method.leaseKeepAlive, sender).ask({ ID }).ask('end')).status,
  ]
  t.strictSame(statuses(own, 1n, ANN), Array(6).fill('ok'))
  t.strictSame(statuses(secret, 2n, ANN), Array(6).fill(ERRORS.permissionDenied))
  t.strictSame(statuses(own, 1n, {}), Array(6).fill(ERRORS.userEmpty))
  t.strictSame(statuses(own, 1n, { token: 'bad' }), Array(6).fill(ERRORS.invalidToken))
  t.equal(front.status(Lease.method.leaseTimeToLive, { ID: 2n }), 'ok', 'the time alone needs no user')
  t.equal(front.status(Lease.method.leaseLeases, {}, ANN), ERRORS.permissionDenied)
  t.equal(front.call(Lease.method.leaseLeases, {}, ROOT).leases.length, 3)
  t.equal(front.status(Lock.method.lock, { name: secret, lease: 1n }, ANN), ERRORS.permissionDenied)
  t.equal(front.status(Election.method.observe, { name: secret }, ANN), ERRORS.permissionDenied)
})

t.test('a watch is refused in the long form, and its stream goes on', async t => {
  const call = front.open(Watch.method.watch, ANN)
  for (const key of [secret, bytesOf(''), own])
    call.ask({ requestUnion: { case: 'createRequest', value: { key } } })
  front.world.run(10)
  const denied = [-1n, 'rpc error: code = PermissionDenied desc = etcdserver: permission denied']
  t.strictSame(
    call.answers.map(({ watchId, cancelReason }) => [watchId, cancelReason]),
    [denied, denied, [0n, '']],
  )
})

t.test('administration is for root', async t => {
  const peerURLs = ['http://x:1']
  const { method } = Maintenance
  const refusals = [
    front.status(KV.method.compact, { revision: 1n }, ANN),
    ...[
      method.defragment,
      method.snapshot,
      method.hash,
      method.hashKV,
      method.moveLeader,
      method.downgrade,
    ].map(
      method =>
        front.finish(front.open<typeof method.input, typeof method.output>(method, ANN).ask({})).status,
    ),
    front.status(method.alarm, { action: 1, alarm: 1 }, ANN),
    front.status(Cluster.method.memberAdd, { peerURLs }, ANN),
    front.status(Cluster.method.memberUpdate, { ID: 10n, peerURLs }, ANN),
    front.status(Cluster.method.memberRemove, { ID: 10n }, ANN),
    front.status(Cluster.method.memberPromote, { ID: 10n }, ANN),
  ]
  t.strictSame(refusals, Array(12).fill(ERRORS.permissionDenied))
  t.equal(front.status(method.hashKV, {}, ROOT), 'ok')
  t.strictSame(
    [front.status(method.alarm, {}, ANN), front.status(method.alarm, {})],
    ['ok', ERRORS.userEmpty],
  )
  t.strictSame([front.status(method.status, {}), front.status(Cluster.method.memberList, {})], ['ok', 'ok'])
})

t.test('a waiter that gives up loses its key, also after users have changed', async t => {
  const name = bytesOf('own/lock')
  front.call(Lock.method.lock, { name, lease: 1n }, ANN)
  const waiter = front.open(Lock.method.lock, ANN).ask({ name, lease: 3n })
  front.call(Auth.method.roleAdd, { name: 'other' }, ROOT)
  const count = () => front.call(KV.method.range, { key: bytesOf('own/lock/3') }, ROOT).count
  t.equal(count(), 1n)
  waiter.cancel()
  front.world.run(50)
  t.equal(count(), 0n)
})

t.test('a member that is behind changes no members for a stranger', async t => {
  const [leader, behind] = startFronts(['a', 'b', 'c']) as [Front, Front]
  leader.call(Auth.method.userAdd, { name: 'root', options: { noPassword: true } })
  leader.call(Auth.method.userGrantRole, { user: 'root', role: 'root' })
  leader.world.loses = ({ to }) => to === behind.member.id
  leader.call(Auth.method.authEnable, {})
  const request = { ID: BigInt(`0x${behind.member.id}`), peerURLs: ['http://x:1'] }
  const call = behind.open(Cluster.method.memberUpdate).ask(request)
  leader.world.loses = () => false
  t.equal(behind.finish(call).status, ERRORS.userEmpty)
})
