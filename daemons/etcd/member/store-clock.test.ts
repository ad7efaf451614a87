import t, { type Test } from 'tap'
import { type Node, set, WALL_MS, World } from '../../../test/lib/etcd/member/world.ts'
import { encodeCommand } from '../store/codec.ts'
import { hashState } from '../store/hash.ts'
import type { RunningMember } from './running.ts'

const HOUR_MS = 3_600_000
const THREE = ['a1', 'b2', 'c3']

/** A cluster and one key with a TTL. */
class Scene {
  readonly world = new World()
  /** The true time at which the key is due. */
  dueMs = 0

  constructor(ids: string[], aheadMs = 0) {
    for (const id of ids) this.world.start(id, ids).aheadMs = aheadMs
    this.world.leader()
    this.world.run(500)
  }

  get alive(): Node[] {
    return [...this.world.nodes.values()].filter(node => node.isAlive)
  }

  write(ttlMs: number, node = this.world.leader()): void {
    this.dueMs = this.world.nowMs + ttlMs
    this.world.write(node, { ...set('key', 'x'), expiresAtMs: WALL_MS + this.dueMs + node.aheadMs } as never)
  }

  /** Sets the clocks, one each second. */
  step(aheadMs: number, nodes = this.alive): void {
    for (const node of nodes) {
      node.aheadMs = aheadMs
      this.world.run(1000)
    }
  }

  /** Stops all members, and starts those of `clocks` after 5 s, each with its wall clock that far ahead. */
  restart(clocks: number[]): void {
    const nodes = [...this.world.nodes.values()]
    for (const { id } of nodes) this.world.kill(id)
    this.world.run(5000)
    for (const [at, aheadMs] of clocks.entries()) this.world.start(nodes[at]!.id, []).aheadMs = aheadMs
    this.world.leader()
  }

  /** Asserts the key's remaining time on every member. */
  check(t: Test, what: string): void {
    this.world.run(300)
    const offs = this.alive.map(({ member }) => {
      const leftMs = member!.store.dueMs! - member!.storeTimeMs!
      return Math.abs(leftMs - (this.dueMs - this.world.nowMs))
    })
    t.ok(Math.max(...offs) < 50, `${what}: off by ${offs} ms`)
  }

  /** Asserts that the key goes at its time, and that the replicas are equal then. */
  checkEnd(t: Test): void {
    this.world.until(
      'the expiry',
      () => this.alive.every(({ member }) => member!.store.expiring === 0),
      60_000,
    )
    const lateMs = this.world.nowMs - this.dueMs
    t.ok(lateMs >= 0 && lateMs < 200, `it expires ${lateMs} ms after its time`)
    t.equal(new Set(this.alive.map(({ member }) => hashState(member!.store.state))).size, 1)
  }
}

for (const ids of [['a1'], THREE]) {
  for (const stepMs of [HOUR_MS, -HOUR_MS]) {
    t.test(`${ids.length} members step by ${stepMs} ms`, async t => {
      const scene = new Scene(ids)
      scene.write(30_000)
      scene.step(stepMs)
      scene.check(t, 'after the step')
      t.equal(scene.alive[0]!.member!.wallAheadMs, stepMs)
      scene.restart(ids.map(() => stepMs))
      scene.check(t, 'after a restart')
      for (const { member } of scene.alive) (member as RunningMember).takeSnapshot()
      scene.world.run(100)
      scene.restart(ids.map(() => stepMs))
      scene.check(t, 'from a snapshot')
      scene.checkEnd(t)
      scene.world.run(1500)
      const { storeTimeMs, wallAheadMs } = scene.alive.at(-1)!.member!
      t.equal(wallAheadMs, 0, 'without keys the time is that of the wall clock again')
      t.ok(Math.abs(storeTimeMs! - (WALL_MS + scene.world.nowMs + stepMs)) < 50)
    })
  }
}

t.test('the leader fails while the clocks step', async t => {
  const scene = new Scene(THREE)
  scene.write(10_000)
  scene.world.kill(scene.world.leader().id)
  scene.step(HOUR_MS)
  scene.world.leader()
  scene.check(t, 'under the next leader')
  scene.checkEnd(t)
})

for (const stepMs of [HOUR_MS, -HOUR_MS]) {
  t.test(`one clock of three is off by ${stepMs} ms`, async t => {
    const scene = new Scene(THREE)
    const odd = scene.alive.find(node => node !== scene.world.leader())!
    scene.step(stepMs, [odd])
    scene.write(40_000, odd)
    scene.check(t, 'written there')
    t.equal(odd.member!.wallAheadMs, 0)
    scene.world.kill('c3')
    scene.world.nodes.delete('c3')
    for (const clocks of [
      [stepMs, 0],
      [0, stepMs],
    ]) {
      scene.restart(clocks)
      scene.check(t, `only two start again, with ${clocks}`)
      scene.step(0)
    }
  })
}

t.test(
  'a step writes nothing while no key has a TTL, and an idle cluster writes nothing after one',
  async t => {
    const scene = new Scene(THREE)
    const { member } = scene.world.leader()
    const before = member!.committedIndex
    scene.step(-HOUR_MS)
    t.equal(member!.committedIndex, before)
    scene.write(20_000)
    scene.step(0)
    scene.world.run(10_000)
    t.equal(member!.committedIndex, before + 2, 'the key and one record')
    scene.checkEnd(t)
  },
)

t.test('a machine boots in 1970 and finds its time server later', async t => {
  const scene = new Scene(['a1'], -WALL_MS)
  scene.write(20_000)
  scene.step(0)
  scene.check(t, 'a key of 1970')
  scene.write(20_000)
  scene.restart([-WALL_MS])
  scene.step(0)
  // The time goes on from the last write, as nothing tells how long the machine was down.
  scene.dueMs += 5000
  scene.check(t, 'after the next boot')
})

t.test('a record does not count after an older version has led', async t => {
  const scene = new Scene(['a1'])
  scene.write(30_000)
  scene.step(-HOUR_MS)
  scene.world.kill('a1')
  const node = scene.world.start('a1', [])
  node.aheadMs = -HOUR_MS
  while (node.member === undefined) node.disk.step()
  // Like an older version, this one neither renews the record nor moves the times of its writes.
  const core = (node.member as RunningMember).enter()
  core.clock.takeOver = () => {}
  scene.world.leader()
  const wallMs = WALL_MS + scene.world.nowMs - HOUR_MS
  scene.dueMs = scene.world.nowMs + 10_000
  core.raft.propose(
    encodeCommand(0, 0, { ...set('key', 'y'), expiresAtMs: wallMs + 10_000 } as never, wallMs),
  )
  scene.world.run(200)
  scene.restart([-HOUR_MS])
  scene.check(t, 'updated again')
})
