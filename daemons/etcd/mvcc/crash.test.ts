import assert from 'node:assert'
import t from 'tap'
import { hashOf } from '../../../test/lib/etcd/mvcc/comparison.ts'
import { NaiveStore } from '../../../test/lib/etcd/mvcc/naive.ts'
import { ALL, del, put, range } from '../../../test/lib/etcd/mvcc/requests.ts'
import { Rig } from '../../../test/lib/etcd/mvcc/rig.ts'
import { Random } from '../../../test/lib/random.ts'
import type { Frozen } from './hosted.ts'
import type { Change } from './types.ts'

const puts = (from: number, count: number): Change[] =>
  Array.from({ length: count }, (_, at) => put(`k${(from + at) % 7}`, `${from + at}`.padEnd(330, '.')))

const FIRST = puts(0, 16)
const SECOND: Change[] = [...puts(16, 8), del('k1'), { type: 'compact', revision: 21 }]
const THIRD: Change[] = [...puts(24, 3), del('k2'), { type: 'compact', revision: 30 }]
const MISSED = puts(27, 5)
const LOG = [...FIRST, ...SECOND, ...THIRD, ...MISSED]

const model = new NaiveStore()
for (const change of LOG) model.apply(change)
const EXPECTED = [hashOf(model), model.at(model.revision), []]

/** A `Victim` loses power before each call to its disk, in several ways, and each time a copy must recover. */
class Victim {
  readonly rig = new Rig()
  readonly calls = new Set<string>()
  crashes = 0
  readonly #random = new Random(1)
  #applied = 0
  /** The snapshots that a restart may find: the last one, and the next one while it is being stored. */
  #snapshots: { manifest: Uint8Array | undefined; index: number }[] = [{ manifest: undefined, index: 0 }]

  constructor() {
    this.rig.disk.fault = call => {
      if (!call.startsWith('read')) this.#crash(call)
      return undefined
    }
    this.rig.open()
  }

  apply(changes: Change[]): void {
    for (const change of changes) {
      this.rig.apply(change)
      this.#applied += 1
      this.rig.step()
    }
  }

  snapshot(): void {
    const frozen = this.rig.store.freeze()
    this.rig.wait(done => frozen.sync(done))
    this.store(frozen, this.#applied)
  }

  store(frozen: Frozen, index: number): void {
    this.#snapshots.push({ manifest: frozen.manifest, index })
    this.#crash('snapshot')
    this.#snapshots.shift()
    this.rig.saved?.release()
    this.rig.saved = frozen
  }

  #crash(call: string): void {
    this.calls.add(call.replace(/ .*?(\.\w+|reserve)?$/, ' $1').trim())
    const toss = (): boolean => this.#random.chance(0.5)
    for (const keeps of [() => false, () => true, toss])
      for (const { manifest, index } of this.#snapshots) {
        const copy = new Rig(this.rig.disk.crash(keeps, keeps)).open(manifest)
        for (const change of LOG.slice(index)) copy.apply(change)
        assert.deepStrictEqual([copy.hash(), copy.range(range('k', ALL)).kvs, copy.failures], EXPECTED, call)
        this.crashes += 1
      }
  }
}

t.test(
  'a crash at any step of writing, snapshot, compaction, rewriting and import loses nothing',
  async t => {
    const victim = new Victim()
    const { rig } = victim
    victim.apply(FIRST)
    victim.snapshot()
    victim.apply(SECOND)
    // The compaction is not over when this snapshot is frozen.
    victim.snapshot()
    victim.apply(THIRD)
    t.equal(rig.defragment(), undefined)
    victim.snapshot()
    rig.settle()
    const leader = new Rig().open()
    for (const change of LOG) leader.apply(change)
    const imported = rig.receive(leader.exported(), 1500)
    rig.store.install(imported)
    rig.settle()
    victim.store(imported, LOG.length)
    rig.settle()
    for (const call of [
      'write .seg',
      'sync .seg',
      'remove .seg',
      'write .hint',
      'remove .hint',
      'syncFolder',
    ])
      t.ok(victim.calls.has(call), `crashed at ${call}`)
    t.ok(victim.crashes > 300, `${victim.crashes} crashes`)
  },
)

t.test('a crash at any step of a start can be followed by another start', async t => {
  const first = new Rig().open()
  for (const change of FIRST) first.apply(change)
  const manifest = first.snapshot()
  for (const change of SECOND) first.apply(change)
  first.settle()
  const second = new Rig(first.disk.clone())
  const calls = new Set<string>()
  second.disk.fault = call => {
    calls.add(call.split(' ')[0]!)
    for (const keeps of [() => false, () => true]) {
      const third = new Rig(second.disk.crash(keeps, keeps)).open(manifest)
      for (const change of LOG.slice(FIRST.length)) third.apply(change)
      assert.deepStrictEqual(third.hash(), EXPECTED[0], call)
    }
    return undefined
  }
  second.open(manifest)
  t.ok(calls.has('truncate') && calls.has('remove'), 'the start had a tail to cut and files to remove')
  t.strictSame(second.notes, [], 'a hint of the longer segment is not damage')
})
