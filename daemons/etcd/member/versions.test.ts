import t from 'tap'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { deleteAll, put, SEGMENT_FOLDER, THREE, V3World } from '../../../test/lib/etcd/member/v3.ts'
import { set, World } from '../../../test/lib/etcd/member/world.ts'
import { judgeGreeting, STREAM_PROTOCOL } from '../peer/handshake.ts'

const OLD = { clusterVersion: '3.4.0' }
const NEW = { clusterVersion: '3.5.0' }

t.test('the version rises with the last member, and falls when one goes back', async t => {
  const world = new V3World(THREE, { ...OLD, snapshotCount: 2, corruptCheckMs: 500 })
  const types = new Set<string>()
  world.loses = ({ type }) => !types.add(type)
  const versions = () => [...world.nodes.values()].map(({ member }) => member!.clusterVersion)
  for (const id of ['a1', 'b2']) world.published(world.restart(id, NEW))
  world.run(1000)
  t.equal(world.change(world.nodes.get('a1')!, put('key', 'early')), ERRORS.notCapable)
  t.equal(world.published(world.restart('c3', NEW)).member!.v3.isCapable, true, 'as soon as it serves')
  world.run(1000)
  t.strictSame(versions(), ['3.5.0', '3.5.0', '3.5.0'])
  const leader = world.leader()
  world.restart(world.followers()[0]!.id, OLD)
  t.equal(world.change(leader, put('key', 'early')), ERRORS.notCapable, 'even before the version has fallen')
  world.run(1000)
  t.strictSame(versions(), ['3.4.0', '3.4.0', '3.4.0'])
  world.write(leader, set('v2', 'works'))
  for (const { member, disk } of world.nodes.values())
    t.strictSame(
      [member!.holdsV3, disk.paths().some(path => path.startsWith(SEGMENT_FOLDER))],
      [false, false],
    )
  t.equal(types.has('ask'), false)
})

/** Updates a follower last, while the other follower has not greeted. */
function updateBesideUnheard() {
  const world = new V3World(THREE, OLD)
  for (const id of ['a1', 'b2']) world.published(world.restart(id, NEW))
  world.kill('c3')
  const leader = world.leader()
  const unheard = world.nodes.get(leader.id === 'a1' ? 'b2' : 'a1')
  unheard.version = undefined
  return { world, unheard, last: world.restart('c3', NEW) }
}

t.test('the last member serves v3 at once, also if a greeting comes after the leader is known', async t => {
  const { world, unheard, last } = updateBesideUnheard()
  let isCapable = false
  world.until('its start', () => last.member !== undefined)
  last.member.whenPublished(() => {
    isCapable = last.member.v3.isCapable
  })
  world.until('a leader', () => last.member.leader !== '')
  world.run(500)
  unheard.version = '3.5.30'
  world.published(last)
  t.equal(isCapable, true)
})

t.test('the last member serves v2 if that greeting never comes', async t => {
  const { world, last } = updateBesideUnheard()
  t.equal(world.published(last).member.clusterVersion, '3.4.0')
})

t.test('a write that changes nothing keeps the way back open', async t => {
  const world = new V3World()
  const [node] = world.followers()
  t.match(world.change(node!, deleteAll), { deleted: 0, revision: 1 })
  t.match(world.change(node!, { type: 'alarm', isRaised: false, member: 'a1', alarm: 'nospace' }), {
    type: 'alarm',
  })
  t.match(world.change(node!, { type: 'users', action: 'disable' }), { type: 'users' })
  t.equal(world.change(node!, { type: 'users', action: 'enable' }), ERRORS.rootUserMissing)
  t.equal(world.change(node!, put('key', 'value', 7n)), ERRORS.leaseNotFound)
  t.equal(world.change(node!, { type: 'revoke', id: 7n }), ERRORS.leaseNotFound)
  t.equal(world.change(node!, { type: 'compact', revision: 9 }), ERRORS.futureRevision)
  world.settle()
  for (const { member } of world.nodes.values()) t.equal(member!.holdsV3, false)
})

t.test('the host of each member learns once that it holds v3', async t => {
  let calls = 0
  const world = new V3World(THREE, { onHoldsV3: () => void calls++ })
  world.run(300)
  t.equal(calls, 0)
  world.change(world.leader(), put('key', 'value'))
  world.run(500)
  t.equal(calls, 3)
})

t.test('a member that has missed the first write does not take a delete for empty', async t => {
  const world = new V3World()
  const [node] = world.followers()
  const untilMs = world.nowMs + 300
  world.loses = ({ type, to }) => type === 'append' && to === node!.id && world.nowMs < untilMs
  world.change(world.leader(), put('key', 'value'))
  t.equal(node!.member!.holdsV3, false)
  t.match(world.change(node!, deleteAll), { deleted: 1 })
})

t.test('a new cluster does not wait for a founder that has never started', async t => {
  const world = new World()
  for (const id of ['a1', 'b2']) world.start(id, THREE)
  const { member } = world.leader()
  world.answer<void>(done => member!.whenPublished(done))
  t.equal(member!.v3.isCapable, true)
})

t.test('with v3 data the version stays, and an old member gets no snapshot', async t => {
  const world = new V3World(THREE, { snapshotCount: 10, snapshotCatchUp: 2 })
  const leader = world.leader()
  const { id } = world.followers()[0]!
  world.kill(id)
  world.fill(leader, 30)
  world.nodes.get(id)!.version = '3.4.23'
  world.run(200)
  const old = world.restart(id, OLD)
  world.run(2000)
  t.strictSame([leader.member!.clusterVersion, leader.member!.v3.isCapable], ['3.5.0', true])
  t.equal(old.member!.holdsV3, false)
  t.equal(leader.lines.filter(line => line.startsWith(`member ${id} runs version 3.4.23`)).length, 1)
})

t.test('with v3 data an old member is refused', async t => {
  const host = { protocol: STREAM_PROTOCOL, clusterId: 'c1', id: 'a1', wasRemoved: () => false }
  const greeting = { protocol: STREAM_PROTOCOL, clusterId: 'c1', from: 'b2', to: 'a1', version: '3.4.23' }
  t.equal(judgeGreeting(greeting, host), undefined)
  t.match(judgeGreeting(greeting, { ...host, holdsV3: true }), {
    status: 426,
    why: /update it to 3.5 or later/,
  })
  t.equal(judgeGreeting({ ...greeting, version: '3.10.0' }, { ...host, holdsV3: true }), undefined)
})
