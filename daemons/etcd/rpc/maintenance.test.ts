import { createHash } from 'node:crypto'
import t from 'tap'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { Maintenance } from '#lib/etcd/v3/generated/maintenance_pb.js'
import { type Front, startFronts } from '../../../test/lib/etcd/api/front.ts'

const { downgrade, hashKV, moveLeader, snapshot, status } = Maintenance.method
const [leader, follower] = startFronts(['a', 'b', 'c']) as [Front, Front]

t.test('a snapshot waits for its reader, and ends with its SHA-256', async t => {
  leader.put('k', 'v'.repeat(100_000))
  const call = leader.open(snapshot)
  call.isFull = true
  call.ask({})
  leader.world.run(500)
  t.equal(call.answers.length, 0)
  call.drain()
  const blobs = leader.finish(call).answers.map(({ blob }) => blob)
  const sum = blobs.pop()!
  const file = Buffer.concat(blobs)
  t.strictSame(Buffer.from(sum), createHash('sha256').update(file).digest())
  t.ok(file.length > 100_000 && blobs.every(({ length }) => length <= 32 * 1024))
  t.equal(file.length % 512, 0, "the original's etcdctl finds the checksum by this")
  t.equal(call.answers[0]!.remainingBytes, BigInt(file.length - blobs[0]!.length))
})

t.test('members agree on hashes', async t => {
  const revision = leader.put('k')
  leader.put('k', 'later')
  leader.call(KV.method.compact, { revision, physical: true })
  leader.world.run(300)
  const [ours, theirs] = [leader, follower].map(front => front.call(hashKV, { revision: revision + 1n }))
  t.match(theirs, { hash: ours!.hash, compactRevision: revision, hashRevision: revision + 1n })
  t.equal(leader.status(hashKV, { revision: 2n ** 63n - 1n }), ERRORS.futureRevision)
})

t.test('no downgrade is possible', async t => {
  t.equal(leader.status(downgrade, { version: 'x' }), ERRORS.wrongDowngradeFormat)
  t.equal(leader.status(downgrade, { action: 1, version: '3.4' }), ERRORS.invalidDowngradeTarget)
  t.equal(leader.status(downgrade, { action: 2 }), ERRORS.noDowngrade)
  t.match(leader.status(downgrade, { action: 7 as number }), { code: 2 })
})

t.test('the leader hands over to a voter', async t => {
  const targetID = BigInt(`0x${follower.member.id}`)
  t.equal(follower.status(moveLeader, { targetID }), ERRORS.notLeader)
  t.equal(leader.status(moveLeader, { targetID: 99n }), ERRORS.badTransferee)
  t.equal(leader.call(moveLeader, { targetID }).header, undefined)
  t.match(follower.call(status, {}), { leader: targetID, version: '3.5.30', dbSizeQuota: 2n ** 31n })
})
