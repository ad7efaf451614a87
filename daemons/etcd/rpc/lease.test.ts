import t from 'tap'
import { Lease } from '#lib/etcd/v3/generated/lease_pb.js'
import { type Front, startFronts } from '../../../test/lib/etcd/api/front.ts'
import { RENEWALS_MAX } from './keepalive.ts'
import { keyOf } from './requests.ts'

const { leaseGrant, leaseKeepAlive, leaseRevoke, leaseTimeToLive } = Lease.method
const [leader, follower] = startFronts(['a', 'b', 'c']) as [Front, Front]

t.test('a follower tells the time and the keys of a lease', async t => {
  const ID = -(2n ** 63n)
  t.equal(leader.call(leaseGrant, { TTL: -(2n ** 63n) }).TTL, 2n)
  leader.call(leaseGrant, { ID, TTL: 60n })
  leader.put('b', '', ID)
  leader.put('a', '', ID)
  const { TTL, grantedTTL, keys } = follower.call(leaseTimeToLive, { ID, keys: true })
  t.strictSame([TTL, grantedTTL, keys.map(keyOf)], [59n, 60n, ['a', 'b']])
  t.equal(follower.call(leaseRevoke, { ID }).header!.revision, 4n)
  t.match(follower.call(leaseTimeToLive, { ID }), { ID, TTL: -1n, grantedTTL: 0n })
})

t.test('a flood of renewals is taken in bounded parts, and answered in order', async t => {
  leader.call(leaseGrant, { ID: 1n, TTL: 60n })
  const ids = Array.from({ length: 600 }, (_, at) => BigInt((at % 3) + 1))
  const call = follower.open(leaseKeepAlive)
  for (const ID of ids) call.ask({ ID })
  t.equal(call.unread.length, ids.length - RENEWALS_MAX)
  t.equal(follower.finish(call.ask('end')).status, 'ok')
  t.strictSame(
    call.answers.map(({ ID, TTL }) => `${ID} ${TTL}`).join(),
    ids.map(id => `${id} ${id === 1n ? 60 : 0}`).join(),
  )
})
