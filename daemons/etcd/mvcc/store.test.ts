import t from 'tap'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import type { Status } from '#lib/grpc/status.ts'
import { ALL, del, put, range, txn } from '../../../test/lib/etcd/mvcc/requests.ts'
import { Rig, TINY } from '../../../test/lib/etcd/mvcc/rig.ts'
import { filesOf } from './manifest.ts'
import type { RangeResult } from './types.ts'

function fill(rig: Rig, count: number, letter = 'v'): Rig {
  for (let at = 0; at < count; at++) rig.apply(put(`k${100 + at}`, letter.repeat(300)))
  return rig
}

function compactAll(rig: Rig): void {
  rig.apply({ type: 'compact', revision: rig.store.revision })
}

t.test('a store that was never changed makes no file', async t => {
  const rig = new Rig().open()
  t.strictSame(rig.range(range('a', ALL)), { type: 'range', revision: 1, kvs: [], more: false, count: 0 })
  t.strictSame([rig.hash(), rig.defragment()], [{ hash: 0, revision: 1, compactRevision: -1 }, undefined])
  rig.settle(60_000)
  t.strictSame([rig.store.isPristine, [...rig.disk.counts.keys()]], [true, ['list']])
  t.ok(rig.store.usedBytes > 0)
  rig.apply(del('a'))
  t.equal(rig.store.isPristine, false)
})

t.test('values are copied', async t => {
  const rig = new Rig().open()
  const request = put('a', 'kept')
  rig.apply(request)
  request.value.fill(0)
  t.equal(rig.range(range('a')).kvs[0]!.value.toString(), 'kept')
})

t.test('a transaction that reads a compacted revision changes nothing, awaited or not', async t => {
  const rig = fill(new Rig().open(), 3)
  compactAll(rig)
  const request = txn([put('a'), txn([range('a', { revision: 2 })])])
  for (const isAwaited of [true, false]) t.equal(rig.store.apply(request, isAwaited), ERRORS.compacted)
  t.equal(rig.store.revision, 4)
})

t.test(
  'a long read keeps its revision under a compaction, and begins again on an installed state',
  async t => {
    const rig = fill(new Rig().open(), 20)
    const before = rig.range(range('k', ALL))
    const result = rig.result(done => {
      rig.store.range(range('k', ALL), done)
      rig.apply(del('k', ALL))
      rig.apply(put('z'))
      compactAll(rig)
    })
    t.strictSame(result, before)
    const leader = fill(new Rig().open(), 50, 'w')
    const imported = fill(rig, 20).receive(leader.exported())
    const restarted = rig.result<RangeResult | Status>(done => {
      rig.store.range(range('k', ALL), done)
      rig.install(imported)
    })
    t.strictSame(restarted, leader.range(range('k', ALL)))
  },
)

t.test('long reads are bounded, and short ones pass them', async t => {
  const rig = fill(new Rig().open(), 8)
  const results: unknown[] = []
  for (let count = 0; count < 1025; count++) rig.store.range(range('k', ALL), result => results.push(result))
  rig.store.range(range('k100', { countOnly: true }), result => results.push(result))
  t.strictSame(results, [
    ERRORS.tooManyRequests,
    { type: 'range', revision: 9, kvs: [], more: false, count: 1 },
  ])
  rig.settle()
  t.equal(results.length, 1026)
})

t.test('each compaction has a hash, the same however it was reached', async t => {
  const [quick, slow] = [new Rig().open(), new Rig().open()]
  for (const letter of 'abc') {
    for (const rig of [quick, slow]) compactAll(fill(rig, 10, letter))
    quick.defragment()
  }
  slow.settle()
  t.strictSame(
    quick.hashes.map(({ revision }) => revision),
    [11, 21, 31],
  )
  t.strictSame(slow.hashes, quick.hashes)
  t.strictSame([slow.hash(30), slow.hash(32)], [ERRORS.compacted, ERRORS.futureRevision])
})

t.test('segments stay while a snapshot or an export names them', async t => {
  const rig = fill(new Rig().open(), 30)
  const names = (manifest: Uint8Array) => filesOf(manifest).map(({ name }) => `data/v3/${name}`)
  const old = names(rig.snapshot())
  const stream = rig.saved!.export()
  const left = () => {
    rig.settle()
    return old.filter(name => rig.files().includes(name)).length
  }
  t.equal(rig.store.wantsSnapshot, false)
  compactAll(fill(rig, 30, 'w'))
  t.strictSame([left(), rig.store.wantsSnapshot], [old.length, true])
  rig.snapshot()
  t.strictSame([left(), rig.store.wantsSnapshot], [old.length, false])
  stream.close()
  t.equal(left(), 0)
})

t.test('a compaction may free records while they are being copied', async t => {
  const rig = fill(new Rig().open(), 6)
  rig.apply(del('k100'))
  compactAll(rig)
  rig.settle()
  rig.disk.holds = call => call.startsWith('write')
  rig.store.defragment(() => undefined)
  rig.settle()
  const twin = fill(new Rig().open(), 6)
  twin.apply(del('k100'))
  for (const each of [rig, twin]) {
    compactAll(fill(each, 3, 'w'))
    each.settle()
    fill(each, 2, 'x')
  }
  rig.disk.holds = () => false
  rig.settle()
  const restarted = new Rig(rig.disk).open(rig.snapshot())
  for (const each of [rig, restarted])
    t.strictSame([each.hash(), each.range(range('k', ALL))], [twin.hash(), twin.range(range('k', ALL))])
})

t.test('the small segments of many restarts are joined', async t => {
  let rig = new Rig().open()
  for (let count = 0; count < 40; count++) {
    rig.apply(put(`k${count}`))
    rig.settle()
    const manifest = rig.snapshot()
    rig = new Rig(rig.disk.clone()).open(manifest)
  }
  t.ok(rig.files('.seg').length < 13, `${rig.files('.seg').length} segments`)
  t.equal(rig.range(range('k', ALL)).count, 40)
})

t.test('a bumped revision survives a restart, though no record has it', async t => {
  const rig = fill(new Rig().open(), 3)
  rig.store.bump(1000, true)
  const { store } = new Rig(rig.disk).open(rig.snapshot())
  t.strictSame([store.revision, store.compactRevision, store.statistics.keys], [1004, 1004, 3])
})

t.test('the store is behind while the disk hangs, and can still be read', async t => {
  const rig = new Rig(undefined, { limits: { ...TINY, behindBytes: 3000 } }).open()
  rig.disk.holds = () => true
  fill(rig, 10).settle()
  t.strictSame([rig.store.isBehind, rig.range(range('k', ALL)).kvs.length], [true, 10])
  rig.disk.holds = () => false
  rig.settle()
  t.equal(rig.store.isBehind, false)
})

t.test('a full disk loses nothing', async t => {
  const rig = new Rig().open()
  rig.disk.capacity = 3000
  fill(rig, 30).settle()
  t.equal(rig.store.isFull, true)
  t.throws(() => rig.snapshot(), { code: 'ENOSPC' })
  rig.disk.capacity = Number.POSITIVE_INFINITY
  rig.settle(2000)
  t.strictSame([rig.store.isFull, rig.failures], [false, []])
  t.equal(rig.notes.filter(line => line.includes('keeping changes in memory')).length, 1)
  t.equal(rig.notes.at(-1), 'data/v3 has room again')
  t.strictSame(new Rig(rig.disk).open(rig.snapshot()).range(range('k', ALL)), rig.range(range('k', ALL)))
})

t.test('deleting and compacting gets out of a disk without one free byte', async t => {
  const rig = fill(new Rig(undefined, { limits: { ...TINY, reserveBytes: 2000 } }).open(), 30)
  rig.snapshot()
  rig.settle()
  const used = () => rig.files().reduce((bytes, path) => bytes + rig.disk.get(path)!.length, 0)
  rig.disk.capacity = used()
  rig.apply(del('k101', ALL))
  compactAll(rig)
  rig.settle()
  t.strictSame([rig.store.isFull, rig.store.wantsSnapshot, rig.files('reserve')], [true, true, []])
  rig.snapshot()
  rig.settle()
  rig.settle(30_000)
  t.strictSame([rig.store.isFull, rig.files('reserve').length, rig.defragment()], [false, 1, undefined])
  t.ok(used() < rig.disk.capacity / 2)
  rig.settle()
  rig.disk.capacity = used()
  rig.store.needRoom()
  for (let count = 0; count < 3; count++) rig.settle(2000)
  t.strictSame([rig.store.isFull, rig.files('reserve')], [true, []], 'the room stays free for a snapshot')
})

t.test('a defragmentation without room says so, and leaves nothing', async t => {
  const rig = fill(new Rig().open(), 6)
  compactAll(fill(rig, 1))
  rig.snapshot()
  rig.settle()
  const files = rig.files('.seg')
  rig.disk.capacity = 0
  t.match(rig.defragment(), { code: 8, message: /no room on the disk to defragment/ })
  rig.settle()
  t.strictSame([rig.files('.seg'), rig.failures], [files, []])
})

t.test('a store that is open for reading changes no file, and closes them all', async t => {
  const writer = fill(new Rig().open(), 10)
  const manifest = writer.snapshot()
  fill(writer, 10, 'w').settle()
  const rig = new Rig(writer.disk.clone(), { isReadOnly: true }).open(manifest)
  for (const each of [writer, fill(rig, 10, 'w')]) compactAll(each)
  const copy = new Rig().open()
  copy.install(copy.receive(rig.exported()))
  t.strictSame(copy.hash(), writer.hash())
  rig.settle()
  rig.result<void>(done => rig.store.close(done))
  const { counts } = rig.disk
  t.strictSame([...counts.keys()].sort(), ['close', 'list', 'open', 'read', 'size'])
  t.equal(counts.get('close'), counts.get('open'))
})
