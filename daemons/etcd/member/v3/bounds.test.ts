import t from 'tap'
import { bytesBelow, deleteAll, put, SEGMENT_FOLDER, V3World } from '../../../../test/lib/etcd/member/v3.ts'
import { type Node, set } from '../../../../test/lib/etcd/member/world.ts'
import { encodeCommand } from '../../store/codec.ts'
import { NOBODY } from '../../users/types.ts'
import type { RunningMember } from '../running.ts'
import { Failure } from '../service.ts'
import { encodeV3Command } from './codec.ts'

const raftOf = ({ member }: Node) => (member as RunningMember).raft
const entriesInMemory = (node: Node): number => raftOf(node).lastIndex - raftOf(node).firstIndex + 1
const writesSegment = (call: string): boolean => call.startsWith(`write ${SEGMENT_FOLDER}`)

/** `receiving` returns a follower that is in the middle of getting a snapshot, until its disk is let go. */
function receiving(world: V3World): Node {
  const { id, disk } = world.followers()[0]!
  world.kill(id)
  world.fill(world.leader(), 60)
  disk.holds = writesSegment
  const node = world.restart(id)
  world.run(500)
  return node
}

const SMALL = { snapshotCount: 20, snapshotCatchUp: 5, snapshotCatchUpBytes: 8192 }

t.test('the log is kept for the receiver of a snapshot until it has caught up', async t => {
  const world = new V3World(undefined, SMALL)
  const leader = world.leader()
  const node = receiving(world)
  world.fill(leader, 40)
  let snapshots = 0
  let isSlow = true
  world.loses = ({ type, to }) => {
    snapshots += Number(type === 'snapshot')
    return isSlow && to === node.id && type === 'append'
  }
  node.disk.holds = () => false
  world.run(500)
  t.ok(node.member!.holdsV3, 'the snapshot is installed')
  world.fill(leader, 40)
  isSlow = false
  world.run(2000)
  t.strictSame([snapshots, world.hash(node)], [0, world.hash(leader)])
  world.fill(leader, 20)
  t.ok(entriesInMemory(leader) <= 25, 'and no longer')
})

t.test('a receiver that is too slow does not keep the log', async t => {
  const world = new V3World(undefined, SMALL)
  const leader = world.leader()
  const node = receiving(world)
  for (let round = 0; round < 10; round++) world.fill(leader, 40)
  t.ok(entriesInMemory(leader) <= 45, `${entriesInMemory(leader)} entries`)
  node.disk.holds = () => false
  world.settle()
  t.strictSame(world.hash(node), world.hash(leader))
})

t.test('entries do not keep the buffers of other requests alive', async t => {
  const memories = new Set<ArrayBufferLike>()
  for (let sequence = 1; sequence <= 100; sequence++) {
    memories.add(encodeV3Command(2, sequence, NOBODY, put('key', 'value')).buffer)
    memories.add(encodeCommand(2, sequence, set('key', 'value')).buffer)
    for (let answers = 0; answers < 20; answers++) Buffer.allocUnsafe(4000)
  }
  t.ok(memories.size <= 2, `${memories.size} buffers`)
})

t.test('beside a small store the log in memory is short', async t => {
  const world = new V3World(['a1'], { snapshotBytes: 160_000, snapshotCatchUp: 5 })
  const node = world.leader()
  for (let round = 0; round < 10; round++) world.fill(node, 25)
  t.ok(entriesInMemory(node) <= 130, `${entriesInMemory(node)} entries`)
})

for (const role of ['follower', 'leader'])
  t.test(`a ${role} whose store cannot be written does not collect entries`, async t => {
    const storeLimits = { segmentBytes: 4096, behindBytes: 4096 }
    const world = new V3World(undefined, { storeLimits, snapshotCatchUpBytes: 20_000 })
    const [other, follower] = world.followers() as [Node, Node]
    const node = role === 'leader' ? world.leader() : follower
    node.disk.holds = writesSegment
    for (let count = 0; count < 100; count++) {
      other.member!.v3.write(put('key', 'x'.repeat(1000)), NOBODY, () => {})
      world.run(5)
    }
    const waiting = raftOf(node).lastIndex - raftOf(node).appliedIndex
    t.ok(waiting <= 25, `${waiting} entries wait`)
    node.disk.holds = () => false
    world.run(3000)
    t.equal(node.member!.v3.store.revision, 101)
  })

t.test('a leader with room takes no puts while no majority has any', async t => {
  const world = new V3World(undefined, { storeLimits: { segmentBytes: 4096, reserveBytes: 32 * 1024 } })
  const leader = world.leader()
  const followers = world.followers()
  for (let round = 0; round < 10; round++) world.fill(leader, 25)
  for (const node of followers) node.disk.capacity = bytesBelow(node, 'data') + 20_000
  let result: unknown
  for (let count = 0; count < 200 && !(result instanceof Failure); count++) {
    result = world.change(leader, put('key', 'x'.repeat(1000)))
    world.run(50)
  }
  t.strictSame(result, new Failure('noSpace', true))
  t.match(world.change(leader, deleteAll), { deleted: 11 })
  world.change(leader, { type: 'compact', revision: leader.member!.v3.store.revision })
  world.until('room', () => followers.every(({ member }) => !member!.isFull), 30_000)
  world.run(200)
  t.match(world.change(leader, put('key', 'more')), { type: 'put' })
})
