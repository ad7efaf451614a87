import t from 'tap'
import { bytesBelow, deleteAll, put, SEGMENT_FOLDER, V3World } from '../../../../test/lib/etcd/member/v3.ts'
import { type Node, set } from '../../../../test/lib/etcd/member/world.ts'
import type { WatchAnswer } from '../../mvcc/types.ts'
import { NOBODY } from '../../users/types.ts'
import type { RunningMember } from '../running.ts'
import { Failure } from '../service.ts'

const OFTEN = { snapshotCount: 20, snapshotCatchUp: 5 }

const snapshotsOf = ({ disk }: Node): string[] => disk.paths().filter(path => path.endsWith('.snap'))
const compactAll = (world: V3World, node: Node) =>
  world.change(node, { type: 'compact', revision: node.member!.v3.store.revision })

t.test('a member starts from its snapshot and log after a power cut', async t => {
  const world = new V3World(['a1'], OFTEN)
  const node = world.leader()
  for (const count of [30, 30, 7]) world.fill(node, count)
  const before = world.hash(node)
  t.equal(snapshotsOf(node).length, 2)
  node.disk = node.disk.crash(
    () => false,
    () => false,
  )
  t.strictSame(world.hash(world.published(world.restart('a1'))), before)
})

t.test('a damaged snapshot falls back to the one before', async t => {
  const world = new V3World(['a1'], OFTEN)
  const node = world.leader()
  for (const count of [30, 30]) world.fill(node, count)
  const before = world.hash(node)
  node.disk.put(snapshotsOf(node).at(-1)!, Buffer.from('damaged'))
  t.strictSame(world.hash(world.published(world.restart('a1'))), before)
})

t.test('a follower that was cut off gets segments, leases and users, and its watch goes on', async t => {
  const world = new V3World(undefined, OFTEN)
  const leader = world.leader()
  const away = world.followers()[0]!
  world.fill(leader, 3)
  world.settle()
  const revisions: number[] = []
  const send = (answer: WatchAnswer): void => {
    if (answer.type === 'events') revisions.push(...answer.events.map(({ kv }) => kv.modRevision))
  }
  const filters = { progressNotify: false, noPut: false, noDelete: false, prevKv: false }
  const watch = { key: '\0', rangeEnd: '\0', watchId: 0n, startRevision: 0, ...filters }
  away.member!.v3.store.openWatches({ isFull: false, send }).create(watch)
  let snapshots = 0
  world.loses = ({ to }) => to === away.id
  const id = world.grant(leader, 60)
  world.change(leader, { type: 'users', action: 'addRole', role: 'late' })
  world.write(leader, set('v2', 'too'))
  world.fill(leader, 60)
  world.loses = ({ type }) => {
    snapshots += Number(type === 'snapshot')
    return false
  }
  world.fill(leader, 2)
  world.settle()
  world.run(100)
  t.equal(snapshots, 1)
  t.strictSame(
    revisions,
    Array.from({ length: 62 }, (_, at) => at + 5),
  )
  const node = world.published(world.restart(away.id))
  t.strictSame(world.hash(node), world.hash(leader))
  t.strictSame([node.member!.v3.leaseIds(), node.member!.v3.users.roleNames()], [[id], ['late']])
  t.match(node.member!.store.read('/1/v2'), { value: 'too' })
})

t.test('a follower without room for the segments says so, and gets them later', async t => {
  const world = new V3World(undefined, OFTEN)
  const leader = world.leader()
  const { id, disk } = world.followers()[0]!
  world.kill(id)
  world.fill(leader, 60)
  disk.fault = call =>
    call.startsWith(`write ${SEGMENT_FOLDER}`) ? { code: 'ENOSPC', message: 'no space' } : undefined
  const back = world.restart(id)
  world.until('the line', () =>
    back.lines.some(line => line.startsWith('cannot store the snapshot from member')),
  )
  disk.fault = () => undefined
  world.settle()
  t.strictSame(world.hash(back), world.hash(leader))
})

t.test('defragmentation shrinks the folder without an entry, also without a quorum', async t => {
  const world = new V3World(undefined, OFTEN)
  const node = world.leader()
  for (let round = 0; round < 4; round++) world.fill(node, 50)
  const before = bytesBelow(node, SEGMENT_FOLDER)
  compactAll(world, node)
  for (const { id } of world.followers()) world.kill(id)
  const index = node.member!.appliedIndex
  t.equal(
    world.answer(done => node.member!.v3.defragment(done)),
    undefined,
  )
  t.ok(
    bytesBelow(node, SEGMENT_FOLDER) < before / 5,
    `${bytesBelow(node, SEGMENT_FOLDER)} of ${before} bytes`,
  )
  t.strictSame([snapshotsOf(node).length, node.member!.appliedIndex], [1, index])
  const hash = world.hash(node)
  t.strictSame(world.hash(world.restart(node.id)), hash)
})

t.test('backups and snapshots wait for each other', async t => {
  const world = new V3World(['a1'])
  const node = world.leader()
  const member = node.member as RunningMember
  world.fill(node, 5)
  const ends: string[] = []
  const backUp = (): void =>
    member.v3.exportSnapshot(result => ends.push('totalBytes' in result ? 'backup' : result.message))
  backUp()
  backUp()
  member.v3.defragment(failure => ends.push(failure?.message ?? 'snapshot'))
  node.disk.holds = call => call.startsWith('write data/member/snap')
  world.run(500)
  backUp()
  world.run(500)
  t.strictSame(ends, ['backup', 'backup'])
  node.disk.holds = () => false
  world.run(500)
  t.strictSame(ends, ['backup', 'backup', 'snapshot', 'backup'])
})

t.test('an offline member defragments, and adds nothing to its log', async t => {
  const world = new V3World(['a1'])
  world.fill(world.leader(), 100)
  compactAll(world, world.leader())
  const { term, appliedIndex } = world.leader().member!
  world.answer<void>(done => world.leader().member!.stop(done))
  const { member } = world.restart('a1', { isOffline: true })
  t.equal(
    world.answer(done => member!.v3.defragment(done)),
    undefined,
  )
  world.run(5000)
  t.strictSame([member!.term, member!.leader, member!.v3.store.revision], [term, '', 101])
  t.equal(member!.appliedIndex, appliedIndex, 'a stop has saved the commit index')
})

t.test('on a full disk deletes, revocations and compactions go on, and make room', async t => {
  const world = new V3World(undefined, { storeLimits: { segmentBytes: 4096, reserveBytes: 32 * 1024 } })
  const id = world.grant(world.leader(), 600)
  const nodes = [...world.nodes.values()]
  for (const { disk } of nodes) disk.capacity = 256 * 1024
  while (!nodes.every(({ member }) => member!.isFull)) {
    world.leader().member!.v3.write(put('key', 'x'.repeat(1000)), NOBODY, () => {})
    world.run(10)
  }
  world.run(4000)
  for (const node of nodes) t.strictSame(world.change(node, put('key', 'more')), new Failure('noSpace', true))
  const [follower] = world.followers()
  t.equal(world.get(follower!, 'key')?.length, 1000)
  t.match(world.change(follower!, deleteAll), { deleted: 1 })
  t.match(world.change(world.leader(), { type: 'revoke', id }), { type: 'done' })
  t.match(world.change(follower!, { type: 'alarm', isRaised: false, member: 'a1', alarm: 'nospace' }), {
    type: 'alarm',
  })
  t.match(compactAll(world, follower!), { type: 'done' })
  world.until('room', () => nodes.every(({ member }) => !member!.isFull), 30_000)
  t.match(world.change(follower!, put('key', 'more')), { type: 'put' })
  t.strictSame(
    nodes.map(({ exit }) => exit),
    [undefined, undefined, undefined],
  )
})

t.test("a log without room gets the store's reserve", async t => {
  const world = new V3World(['a1'], { storeLimits: { segmentBytes: 4096, reserveBytes: 40_000 } })
  const node = world.leader()
  for (let round = 0; round < 10; round++) world.fill(node, 25)
  node.disk.capacity = bytesBelow(node, 'data')
  // These deletes find nothing, so only the log grows: by more than its 16 KiB.
  const miss = { type: 'delete', key: 'x'.repeat(1000), rangeEnd: '', prevKv: false } as const
  for (let count = 0; count < 30; count++) t.match(world.change(node, miss), { deleted: 0 })
  t.strictSame(world.change(node, put('key', 'more')), new Failure('noSpace', true))
})
