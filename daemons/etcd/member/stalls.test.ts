import t from 'tap'
import { type Node, set, WALL_MS, World } from '../../../test/lib/etcd/member/world.ts'
import type { RunningMember } from './running.ts'
import { Failure } from './service.ts'

function founded(ids = ['a1', 'b2', 'c3']): { world: World; leader: Node; others: Node[] } {
  const world = new World()
  for (const id of ids) world.start(id, ids)
  const leader = world.leader()
  world.run(1000)
  return { world, leader, others: [...world.nodes.values()].filter(node => node !== leader) }
}

function hang({ disk }: Node, calls = /^sync /): void {
  disk.holds = call => calls.test(call)
}

function mend({ disk }: Node): void {
  disk.holds = () => false
}

/** Each sync of the log takes `ms`. */
function slow(world: World, { disk }: Node, ms: number): void {
  let dueMs: number | undefined
  disk.holds = call => {
    if (!/^sync .*\/wal\//.test(call)) return false
    dueMs ??= world.nowMs + ms
    if (world.nowMs < dueMs) return true
    dueMs = undefined
    return false
  }
}

function isHealthy(world: World, { member }: Node): boolean {
  let answer: boolean | undefined
  member!.checkHealth(1000, value => {
    answer = value
  })
  world.until('an answer', () => answer !== undefined)
  return answer!
}

function keepWriting(world: World, node: Node, ms: number): void {
  for (let passedMs = 0; passedMs < ms; passedMs += 250) {
    node.member!.write(set('key', `${passedMs}`), () => {})
    world.run(250)
  }
}

const diskLines = ({ lines }: Node): string[] => lines.filter(line => line.startsWith('slow disk'))

for (const calls of [/^sync /, /^write /]) {
  t.test(`a leader whose disk hangs at ${calls} hands over, and keys go on expiring`, async t => {
    const { world, leader, others } = founded()
    world.write(leader, { ...set('sign', 'x'), expiresAtMs: WALL_MS + world.nowMs + 1000 } as never)
    hang(leader, calls)
    world.run(3000)
    const next = world.leader()
    t.not(next, leader)
    t.equal(next.member!.store.expiring, 0)
    t.strictSame(
      [leader, ...others].map(node => isHealthy(world, node)),
      [false, true, true],
    )
    t.match(world.write(leader, set('a', '1')), { kind: 'timeout', isFinal: false })
    t.equal(next.member!.store.state.tree.find('/1/a')?.value, '1', 'the others have taken that write')
    t.match(world.write(leader, set('b', '1')), { kind: 'diskHangs', isFinal: true })
    mend(leader)
    world.run(500)
    t.equal(isHealthy(world, leader), true)
    t.notOk(world.write(leader, set('b', '1')) instanceof Failure)
    t.equal(world.leader().id, next.id)
  })
}

t.test('a member whose disk hangs is not chosen, and does not win an election', async t => {
  const { world, leader } = founded(['a1', 'b2', 'c3', 'd4', 'e5'])
  hang(leader, /\/snap/)
  ;(leader.member as RunningMember).takeSnapshot()
  world.run(4000)
  t.equal(world.leader().id, leader.id, 'a snapshot may take a while')
  world.run(2000)
  for (let round = 0; round < 8; round++) {
    const next = world.leader()
    t.not(next.id, leader.id)
    if (round % 2 === 0) next.member!.stop(() => world.kill(next.id))
    else world.kill(next.id)
    world.run(3000)
    world.start(next.id, [])
    world.run(500)
  }
})

t.test('the leader stays when no majority of other disks works, and nobody is healthy', async t => {
  const { world, leader, others } = founded()
  const { term } = leader.member!
  world.kill(others[0]!.id)
  for (const node of [others[1]!, leader]) {
    hang(node)
    leader.member!.write(set('a', '1'), () => {})
    world.run(1200)
    t.strictSame([isHealthy(world, leader), isHealthy(world, others[1]!)], [false, false])
    world.run(15_000)
    t.equal(isHealthy(world, leader), false, 'also after the write has timed out')
    mend(node)
    world.run(300)
    t.equal(isHealthy(world, leader), true)
  }
  t.equal(leader.member!.term, term)
})

t.test('a member that had to wait for a quorum is healthy as soon as it is ready', async t => {
  const { world, leader } = founded(['a1', 'b2'])
  const other = leader.id === 'a1' ? 'b2' : 'a1'
  world.kill(other)
  // The entry reaches the log, and cannot be committed.
  leader.member!.write(set('a', '1'), () => {})
  world.run(300)
  world.kill(leader.id)
  const restarted = world.start(leader.id, [])
  world.run(3000)
  const { member } = restarted
  let answer: boolean | undefined
  member!.whenPublished(() =>
    member!.checkHealth(1000, value => {
      answer = value
    }),
  )
  world.start(other, [])
  world.until('an answer', () => answer !== undefined)
  t.equal(answer, true)
  t.equal(member!.store.state.tree.find('/1/a')?.value, '1')
})

t.test('equally slow disks move nothing, and can still elect a leader', async t => {
  const { world, leader, others } = founded()
  const { term } = leader.member!
  for (const [at, node] of [leader, ...others].entries()) slow(world, node, 2900 - at * 400)
  keepWriting(world, leader, 40_000)
  t.equal(leader.member!.term, term)
  const lines = diskLines(leader)
  t.ok(lines.length >= 4 && lines.length <= 8, `${lines.length} lines in 40 s`)
  t.match(lines.join('\n'), /\(\d more slow calls since the last report\)/)
  world.kill(leader.id)
  t.not(world.leader().id, leader.id)
})

t.test('one slow disk moves the leadership once', async t => {
  const { world, leader, others } = founded()
  const { term } = leader.member!
  slow(world, leader, 1500)
  keepWriting(world, others[0]!, 20_000)
  t.not(world.leader().id, leader.id)
  t.equal(leader.member!.term, term + 1)
})

t.test('a single member says how long its disk hangs, acknowledges nothing, and stops', async t => {
  const { world, leader } = founded(['a1'])
  hang(leader)
  t.match(world.write(leader, set('a', '1')), { kind: 'timeout' })
  t.equal(isHealthy(world, leader), false)
  world.run(93_000)
  t.ok(leader.member!.diskWaitMs! >= 100_000)
  mend(leader)
  world.run(200)
  t.strictSame(
    diskLines(leader).map(line => line.replace(/\.\d s$/, '')),
    [1, 11, 22, 44, 88]
      .map(seconds => `has waited for ${seconds}`)
      .concat('took 100')
      .map(how => `slow disk: sync in data/member/wal ${how}`),
  )
  t.equal(isHealthy(world, leader), true)
  hang(leader)
  keepWriting(world, leader, 250)
  let stops = 0
  leader.member!.stop(() => stops++)
  world.run(2100)
  t.equal(stops, 1)
  mend(leader)
  world.run(200)
  t.equal(stops, 1, 'and only once')
})

t.test('a disk that hangs at the start is named', async t => {
  const world = new World()
  const node = world.start('a1', ['a1'])
  hang(node, /^rename /)
  world.run(1500)
  t.match(node.lines.join('\n'), /^slow disk: rename in data\/member(\/wal)? has waited for 1\.0 s$/)
})
