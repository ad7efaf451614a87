import t from 'tap'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import type { Status } from '#lib/grpc/status.ts'
import { put, THREE, V3World } from '../../../../test/lib/etcd/member/v3.ts'
import type { Node } from '../../../../test/lib/etcd/member/world.ts'
import type { ClusterMember } from '../service.ts'

const add = (world: V3World, node: Node, host: string, isLearner: boolean) =>
  world.answer<ClusterMember | Status>(done =>
    node.member!.v3.addMember([`http://${host}:2380`], isLearner, done),
  )
const promote = (world: V3World, node: Node, id: string) =>
  world.answer(done => node.member!.v3.promoteMember(id, done))

t.test('a learner is added, catches up, and is promoted through a follower', async t => {
  const world = new V3World(undefined, { snapshotCount: 20, snapshotCatchUp: 5 })
  const follower = world.followers()[0]!
  world.fill(follower, 50)
  const { id, isLearner } = add(world, follower, 'new', true) as ClusterMember
  t.equal(isLearner, true)
  t.equal(add(world, follower, 'second', true), ERRORS.tooManyLearners)
  t.equal(promote(world, follower, id), ERRORS.learnerNotReady)
  const learner = world.published(
    world.restart(id, { peers: new Map(THREE.map(id => [id, [`http://${id}:2380`]])) }),
  )
  t.strictSame([learner.member!.v3.isLearner, world.hash(learner)], [true, world.hash(follower)])
  t.equal(promote(world, follower, id), undefined)
  t.equal(follower.member!.members().find(member => member.id === id)?.isLearner, false)
  t.match(world.change(learner, put('key', 'value')), { type: 'put' })
  t.equal(learner.member!.v3.isLearner, false)
})

t.test('of two learners that are added at once through different members, one is refused', async t => {
  const world = new V3World()
  const results: (ClusterMember | Status)[] = []
  for (const { id, member } of world.followers())
    member!.v3.addMember([`http://beside-${id}:2380`], true, result => results.push(result))
  world.until('both answers', () => results.length === 2)
  t.equal(results[1], ERRORS.tooManyLearners)
  t.equal(world.leader().member!.members().length, 4)
})

t.test('a member that is leaving is not promoted', async t => {
  const world = new V3World()
  const leader = world.leader()
  const { id } = world.followers()[0]!
  leader.member!.v3.removeMember(id, () => {})
  world.until('its demotion', () => leader.member!.members().some(({ isLearner }) => isLearner))
  t.equal(promote(world, leader, id), ERRORS.notLearner)
  world.until('its removal', () => leader.member!.wasRemoved(id))
})

t.test('refusals have the errors of v3', async t => {
  const world = new V3World()
  const leader = world.leader()
  const { v3 } = leader.member!
  t.equal(add(world, leader, 'b2', false), ERRORS.peerUrlExists)
  t.equal(promote(world, leader, 'b2'), ERRORS.notLearner)
  t.equal(promote(world, leader, 'ff'), ERRORS.memberNotFound)
  t.equal(
    world.answer(done => v3.removeMember('ff', done)),
    ERRORS.memberNotFound,
  )
  t.equal(
    world.answer(done => v3.updateMember('a1', ['http://b2:2380'], done)),
    ERRORS.peerUrlExists,
  )
  const [first, second] = world.followers()
  world.kill(first!.id)
  t.equal(add(world, leader, 'new', true), ERRORS.unhealthy)
  world.kill(second!.id)
  t.equal(add(world, leader, 'new', false), ERRORS.noLeader)
  t.equal(leader.member!.holdsV3, false, 'changes of members store nothing of v3')
})

t.test('a voter is not added while too few have started', async t => {
  const world = new V3World()
  t.match(add(world, world.leader(), 'fourth', false), { isLearner: false })
  t.equal(add(world, world.leader(), 'fifth', false), ERRORS.unhealthy)
  t.equal(
    world.answer(done => world.leader().member!.v3.removeMember(world.leader().id, done)),
    undefined,
  )
  world.run(2000)
  t.equal(add(world, world.leader(), 'fifth', false), ERRORS.notEnoughStarted)
})
