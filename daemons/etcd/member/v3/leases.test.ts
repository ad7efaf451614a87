import t from 'tap'
import { put, V3World } from '../../../../test/lib/etcd/member/v3.ts'
import type { Node } from '../../../../test/lib/etcd/member/world.ts'
import type { LeaseId } from '../../mvcc/types.ts'
import { NOBODY } from '../../users/types.ts'
import { Failure } from '../service.ts'

const renew = (world: V3World, node: Node, id: LeaseId) =>
  world.answer(done => node.member!.v3.renew(id, done))
const left = (world: V3World, node: Node, id: LeaseId) =>
  world.answer<number | Failure>(done => node.member!.v3.timeToLive(id, done))
const lives = (node: Node, id: LeaseId): boolean => node.member!.v3.store.lease(id) !== undefined

t.test('a lease ends with its keys, after its TTL and whatever the wall clocks do', async t => {
  const world = new V3World()
  const [follower] = world.followers()
  const id = world.grant(follower!, 3)
  for (const key of ['a', 'b']) world.change(follower!, put(key, 'leased', id))
  for (const node of world.nodes.values()) node.aheadMs = 3_600_000
  world.run(2900)
  t.equal(world.get(follower!, 'a'), 'leased')
  world.run(700)
  t.strictSame([world.get(follower!, 'a'), world.get(follower!, 'b')], [undefined, undefined])
  t.equal(follower!.member!.v3.store.revision, 4, 'in one revision')
  t.strictSame([renew(world, follower!, id), left(world, follower!, id)], [0, -1])
  t.strictSame(world.leader().member!.v3.leaseCounts, { granted: 1, revoked: 1, renewed: 0, expired: 1 })
})

t.test('a grant raises a short TTL, and leases are listed by expiry', async t => {
  const world = new V3World(['a1'])
  const node = world.leader()
  world.grant(node, 60, -7n)
  t.strictSame(
    world.answer(done => node.member!.v3.grant(9n, -1, NOBODY, done)),
    { id: 9n, ttlSeconds: 2, revision: 1 },
  )
  t.strictSame(node.member!.v3.leaseIds(), [9n, -7n])
  t.equal(left(world, node, -7n), 59)
})

t.test('renewals of one turn share a question, and write nothing', async t => {
  const world = new V3World()
  const [follower] = world.followers()
  const ids = [2, 3, 4].map(seconds => world.grant(follower!, seconds))
  const index = world.leader().member!.committedIndex
  let asks = 0
  world.loses = ({ type }) => {
    asks += Number(type === 'ask')
    return false
  }
  const ttls: unknown[] = []
  for (let round = 0; round < 5; round++) {
    for (const id of ids) follower!.member!.v3.renew(id, ttl => ttls.push(ttl))
    world.run(1500)
  }
  t.strictSame(ttls, Array(5).fill([2, 3, 4]).flat())
  t.equal(asks, 5)
  t.equal(world.leader().member!.committedIndex, index)
})

t.test('a new leader restarts the countdown, and takes over a waiting renewal', async t => {
  const world = new V3World()
  const [follower] = world.followers()
  const [renewed, idle] = [world.grant(follower!, 3), world.grant(follower!, 3)]
  world.run(2500)
  world.kill(world.leader().id)
  t.equal(renew(world, follower!, renewed), 3)
  t.equal(left(world, follower!, idle), 3)
  world.run(3600)
  t.strictSame([lives(follower!, renewed), lives(follower!, idle)], [false, true])
  world.run(1000)
  t.equal(lives(follower!, idle), false)
})

t.test('a leader that is cut off renews nothing', async t => {
  const world = new V3World()
  const leader = world.leader()
  const id = world.grant(leader, 60)
  world.loses = ({ from, to }) => from === leader.id || to === leader.id
  t.strictSame(renew(world, leader, id), new Failure('noLeader', true))
})

t.test('a late renewal is answered when the revocation is applied', async t => {
  const world = new V3World()
  const leader = world.leader()
  const id = world.grant(leader, 2)
  world.loses = ({ type }) => type === 'append'
  world.run(2100)
  const ttls: unknown[] = []
  leader.member!.v3.renew(id, ttl => ttls.push(ttl))
  world.run(300)
  t.strictSame(ttls, [])
  world.loses = () => false
  world.run(500)
  t.strictSame([ttls, lives(leader, id)], [[0], false])
})

t.test('an expiry does not hit a lease that is granted again under the same id', async t => {
  const world = new V3World()
  const leader = world.leader()
  const id = world.grant(leader, 2)
  world.loses = ({ type }) => type === 'append'
  leader.member!.v3.write({ type: 'revoke', id }, NOBODY, () => {})
  leader.member!.v3.grant(id, 60, NOBODY, () => {})
  world.run(3000)
  world.loses = () => false
  world.run(1000)
  t.equal(leader.member!.v3.store.lease(id)?.ttlSeconds, 60)
})

t.test('a checkpoint outlives the leader, and a renewal clears it', async t => {
  const world = new V3World(['a1'], { leaseCheckpointMs: 4000 })
  const [idle, renewed] = [world.grant(world.leader(), 100), world.grant(world.leader(), 100)]
  world.run(9000)
  t.equal(renew(world, world.leader(), renewed), 100)
  t.equal(world.leader().member!.v3.store.lease(renewed)?.remainingSeconds, 0, 'before the answer')
  const node = world.published(world.restart('a1'))
  t.ok([92, 93].includes(left(world, node, idle) as number))
  t.equal(left(world, node, renewed), 100)
})
