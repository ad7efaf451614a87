import t from 'tap'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { deleteAll, put, V3World } from '../../../../test/lib/etcd/member/v3.ts'
import type { Node } from '../../../../test/lib/etcd/member/world.ts'
import type { RunningMember } from '../running.ts'

/** `diverge` gives one member another value at the next revision than the others get. */
function diverge(world: V3World, odd: Node): void {
  world.fill(world.leader(), 5)
  world.settle()
  for (const node of world.nodes.values()) {
    const { machine } = (node.member as RunningMember).enter()
    machine.v3.store.apply(put('key', node === odd ? 'odd' : 'even'))
  }
}

for (const role of ['leader', 'follower'])
  t.test(`a compaction finds a ${role} whose data differs`, async t => {
    const world = new V3World()
    const leader = world.leader()
    const odd = role === 'leader' ? leader : world.followers()[0]!
    world.fill(leader, 5)
    world.change(leader, { type: 'compact', revision: 3 })
    world.run(2000)
    t.strictSame(leader.member!.v3.store.alarms, [], 'equal members raise no alarm')
    diverge(world, odd)
    world.change(leader, { type: 'compact', revision: 5 })
    world.run(2000)
    t.strictSame(leader.member!.v3.store.alarms, [{ member: odd.id, alarm: 'corrupt' }])
    t.match(leader.lines.at(-2), /v3 data differs at revision 12 .* --rejoin/)
    t.match(odd.lines.at(-1), `alarm CORRUPT is raised for member ${odd.id}`)
    t.equal(world.change(leader, deleteAll), ERRORS.corrupt)
    world.change(leader, { type: 'alarm', isRaised: false, member: odd.id, alarm: 'corrupt' })
    t.match(world.change(leader, deleteAll), { type: 'delete' })
  })

t.test('the periodic check blames nobody in particular without a majority', async t => {
  const world = new V3World(['a1', 'b2'], { corruptCheckMs: 1000 })
  diverge(world, world.leader())
  world.run(2000)
  t.strictSame(world.leader().member!.v3.store.alarms, [{ member: '0', alarm: 'corrupt' }])
})

t.test('the initial check ends a member that differs before it serves', async t => {
  const world = new V3World()
  const [odd, even] = world.followers()
  diverge(world, odd!)
  for (const { member } of [odd!, even!]) (member as RunningMember).takeSnapshot()
  world.run(100)
  t.equal(world.published(world.restart(even!.id, { initialCorruptCheck: true })).exit, undefined)
  const again = world.restart(odd!.id, { initialCorruptCheck: true })
  again.member!.whenPublished(() => t.fail('it serves'))
  world.run(2000)
  t.match(again.exit, /^corrupt: the members' v3 data differs/)
})
