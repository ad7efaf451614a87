import t from 'tap'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { deleteAll, put, V3World } from '../../../../test/lib/etcd/member/v3.ts'
import { NOBODY, type UserChange } from '../../users/types.ts'
import { Failure } from '../service.ts'
import { decodeV3Command, encodeV3Command, isGrant, passesFullDisk } from './codec.ts'

t.test('an entry keeps its sender and its change', async t => {
  const who = { user: 'jörg', authRevision: 7 }
  const changes = [put('k\xff', 'v', -5n), deleteAll, { type: 'grant', id: 1n, ttlSeconds: 2 } as const]
  const entries = [...changes, { type: 'users', action: 'enable' } as const].map(change => {
    const bytes = encodeV3Command(2 ** 50, 300, who, change)
    t.strictSame(decodeV3Command(bytes), { session: 2 ** 50, sequence: 300, who, change })
    return bytes
  })
  t.strictSame(entries.map(passesFullDisk), [false, true, false, true])
  t.strictSame(entries.map(isGrant), [false, false, true, false])
  t.throws(
    () => decodeV3Command(Buffer.from(entries[0]!).fill(9, 1, 2)),
    /has format 9, which this version does not/,
  )
  t.throws(() => decodeV3Command(Buffer.from(entries[0]!).fill(0, 2, 3)), /has class 0/)
})

t.test('a new cluster takes a put as soon as it is published', async t => {
  const world = new V3World()
  const revisions = [...world.nodes.values()].map(node => world.change(node, put('key', node.id)))
  t.match(revisions, [{ revision: 2 }, { revision: 3 }, { revision: 4 }])
  world.settle()
  for (const node of world.nodes.values()) t.equal(world.get(node, 'key'), 'c3')
})

t.test('a write that is proposed twice counts once', async t => {
  const world = new V3World()
  const [follower] = world.followers()
  let proposals = 0
  world.loses = ({ type, to }) => {
    proposals += Number(type === 'propose')
    return proposals < 2 && type === 'append' && to === follower!.id
  }
  t.match(world.change(follower!, put('key', 'once')), { revision: 2 })
  world.run(500)
  t.equal(proposals, 2)
  for (const node of world.nodes.values()) t.equal(node.member!.v3.store.revision, 2)
})

t.test('"no leader" is only said of a write that never left the member', async t => {
  const world = new V3World()
  const [alone, other] = world.followers()
  for (const node of [world.leader(), other!]) world.kill(node.id)
  t.match(world.change(alone!, put('key', 'forwarded')), { isFinal: false })
  t.strictSame(world.change(alone!, put('key', 'kept')), new Failure('noLeader', true))
})

t.test('entries that are committed with a large delete wait for its slices', async t => {
  const world = new V3World(['a1'], { storeLimits: { sliceRecords: 1 } })
  const node = world.leader()
  const { v3 } = node.member!
  world.fill(node, 20)
  const seen: number[][] = []
  for (const change of [deleteAll, put('key', 'after')])
    v3.write(change, NOBODY, () => seen.push([v3.store.revision, v3.store.statistics.deletesTotal]))
  world.until('both answers', () => seen.length === 2)
  t.ok(seen[0]![1]! < 10, 'the delete is answered before its last slice')
  t.strictSame([seen[0]![0], seen[1], world.get(node, 'key')], [22, [23, 10], 'after'])
})

t.test('a request that is too large is refused', async t => {
  const world = new V3World(['a1'], { requestBytesMax: 1000 })
  t.strictSame(world.change(world.leader(), put('key', 'x'.repeat(1000))), new Failure('tooLarge', true))
  t.match(world.change(world.leader(), put('key', 'x'.repeat(900))), { revision: 2 })
})

t.test('the quota raises an alarm, and compaction, defragmentation and disarming end it', async t => {
  const world = new V3World(undefined, { quotaBytes: 60_000 })
  const leader = world.leader()
  const [follower] = world.followers()
  let puts = 0
  while (world.change(follower!, put('key', 'x'.repeat(2000))) !== ERRORS.noSpace) puts += 1
  t.ok(puts > 10 && puts < 30, `${puts} puts fit`)
  t.strictSame(follower!.member!.v3.store.alarms, [{ member: follower!.id, alarm: 'nospace' }])
  t.match(world.change(leader, deleteAll), { deleted: 1 })
  world.change(leader, { type: 'compact', revision: leader.member!.v3.store.revision })
  world.settle()
  for (const node of world.nodes.values())
    t.equal(
      world.answer(done => node.member!.v3.store.defragment(done)),
      undefined,
    )
  t.equal(world.change(leader, put('key', 'small')), ERRORS.noSpace, "any member's alarm counts")
  t.equal(
    world.answer(done => leader.member!.v3.grant(0n, 5, NOBODY, done)),
    ERRORS.noSpace,
  )
  world.change(leader, { type: 'alarm', isRaised: false, member: follower!.id, alarm: 'nospace' })
  t.match(world.change(follower!, put('key', 'small')), { type: 'put' })
})

t.test('a member raises the alarm for what it only applies, once for each growth', async t => {
  const world = new V3World()
  const leader = world.leader()
  const { id } = world.followers()[0]!
  const restart = () => world.published(world.restart(id, { quotaBytes: 20_000 }))
  const alarms = () => {
    world.run(500)
    return leader.member!.v3.store.alarms.map(({ member }) => member)
  }
  const disarm = () => world.change(leader, { type: 'alarm', isRaised: false, member: id, alarm: 'nospace' })
  restart()
  world.change(leader, put('key', 'x'.repeat(10_000)))
  t.strictSame(alarms(), [])
  world.change(leader, put('key', 'x'.repeat(10_000)))
  t.strictSame(alarms(), [id])
  const { lines } = restart()
  alarms()
  t.match(lines.join('\n'), /alarm NOSPACE is raised .* a quota of 20000/, 'a start reports it again')
  disarm()
  t.strictSame(alarms(), [], 'not without a new write')
  restart()
  t.strictSame(alarms(), [], 'nor for the writes that a start replays')
  world.grant(leader, 100)
  t.strictSame(alarms(), [id])
})

t.test('a member that catches up raises no alarm for room that a compaction frees', async t => {
  const world = new V3World()
  const leader = world.leader()
  const { id } = world.followers()[0]!
  const tight = world.published(world.restart(id, { quotaBytes: 20_000 }))
  world.change(leader, put('key', 'first'))
  world.run(500)
  // The old segments stay as long as the disk holds back their rewrite.
  tight.disk.holds = call => call.startsWith('write data/member/v3')
  world.loses = ({ to, type }) => to === id && type === 'append'
  for (let at = 0; at < 25; at++)
    world.change(leader, put(at % 3 === 0 ? `kept-${at}` : 'key', 'x'.repeat(900)))
  world.change(leader, { type: 'compact', revision: leader.member!.v3.store.revision })
  world.loses = () => false
  world.settle()
  world.run(300)
  t.ok(tight.member!.v3.store.sizeBytes > 20_000)
  tight.disk.holds = () => false
  world.run(10_000)
  t.strictSame(leader.member!.v3.store.alarms, [])
})

t.test('the deletes that a compaction keeps cannot hold the store at its quota', async t => {
  const world = new V3World(['a1'], { quotaBytes: 8000 })
  const node = world.leader()
  const disarm = () => world.change(node, { type: 'alarm', isRaised: false, member: 'a1', alarm: 'nospace' })
  const shrink = (): void => {
    world.change(node, { type: 'compact', revision: node.member!.v3.store.revision })
    world.answer(done => node.member!.v3.store.defragment(done))
    disarm()
  }
  for (let at = 100; world.change(node, put(`k${at}`, '')) !== ERRORS.noSpace;) at += 1
  world.change(node, deleteAll)
  shrink()
  t.match(
    world.change(node, put('k100', '')),
    { type: 'put' },
    'this revision lets the next compaction free them',
  )
  t.equal(world.change(node, put('k101', '')), ERRORS.noSpace)
  shrink()
  t.ok(node.member!.v3.store.sizeBytes < 5000)
})

t.test('permissions are those at the entry, also after a restart', async t => {
  const world = new V3World(undefined, { snapshotCount: 3 })
  const leader = world.leader()
  const changes: UserChange[] = [
    { type: 'users', action: 'addUser', user: 'root', hash: '' },
    { type: 'users', action: 'addRole', role: 'root' },
    { type: 'users', action: 'grantRole', user: 'root', role: 'root' },
  ]
  for (const change of changes) t.match(world.change(leader, change), { type: 'users' })
  // The put is proposed while authentication is still off.
  leader.member!.v3.write({ type: 'users', action: 'enable' }, NOBODY, () => {})
  t.equal(world.change(leader, put('key', 'value')), ERRORS.userEmpty)
  const root = { user: 'root', authRevision: leader.member!.v3.users.authRevision }
  const again = world.published(world.restart(world.followers()[0]!.id))
  t.equal(world.change(again, put('key', 'value')), ERRORS.userEmpty)
  t.match(world.change(again, put('key', 'value'), root), { revision: 2 })
})

t.test('applying waits for a store that is behind, and then writes are refused', async t => {
  const world = new V3World(['a1'], {
    storeLimits: { segmentBytes: 4096, behindBytes: 4096 },
    logOptions: {},
  })
  const node = world.leader()
  const member = node.member!
  node.disk.holds = call => call.startsWith('write data/member/v3')
  world.change(node, put('large', 'x'.repeat(5000)))
  for (let at = 0; at < 5001; at++) member.v3.write(put('k', ''), NOBODY, () => {})
  world.run(100)
  t.equal(member.committedIndex - member.appliedIndex, 5001)
  t.strictSame(world.change(node, put('k', '')), new Failure('tooManyRequests', true))
  node.disk.holds = () => false
  t.equal(
    world.answer(done => member.v3.whenApplied(member.committedIndex, done)),
    undefined,
  )
  t.equal(member.v3.store.revision, 5003)
  t.match(
    world.answer(done => member.v3.whenApplied(member.committedIndex + 1, done)),
    { kind: 'timeout' },
  )
})

t.test('the leader compacts by period', async t => {
  const world = new V3World(['a1'], { autoCompaction: { mode: 'periodic', retentionMs: 5000 } })
  const node = world.leader()
  const { store } = node.member!.v3
  world.run(6000)
  t.equal(node.member!.holdsV3, false, 'not before v3 is used')
  world.fill(node, 5)
  world.run(4000)
  world.fill(node, 5)
  t.equal(store.compactRevision, -1)
  world.run(4000)
  t.equal(store.compactRevision, 6)
  world.run(4000)
  t.equal(store.compactRevision, 11)
})

t.test('the leader compacts by revision', async t => {
  const world = new V3World(['a1'], { autoCompaction: { mode: 'revision', revisions: 3 }, tickMs: 1000 })
  world.fill(world.leader(), 9)
  const { store } = world.leader().member!.v3
  world.run(290_000)
  t.equal(store.compactRevision, -1)
  world.run(20_000)
  t.equal(store.compactRevision, 7)
})
