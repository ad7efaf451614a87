import t from 'tap'
import { CODE, Status } from '#lib/grpc/status.ts'
import { ALL, del, put, range, txn, watch } from '../../../test/lib/etcd/mvcc/requests.ts'
import { Listener, Rig, TINY } from '../../../test/lib/etcd/mvcc/rig.ts'
import type { Limits } from './limits.ts'
import type { RangeRequest, RangeResult } from './types.ts'

const keyOf = (at: number): string => `k${10_000 + at}`

/** `filled` returns a store whose keys were not put in their order. */
function filled(count: number, valueBytes: number, limits: Partial<Limits> = {}): Rig {
  const rig = new Rig(undefined, { limits: { ...TINY, ...limits } }).open()
  for (let at = 0; at < count; at++) rig.apply(put(keyOf((at * 7) % count), 'v'.repeat(valueBytes)))
  rig.settle()
  return rig
}

/** `timed` reads a range, and counts the turns that it takes. */
function timed(rig: Rig, request: RangeRequest): { result: RangeResult; turns: number } {
  const results: unknown[] = []
  let turns = 0
  rig.store.range(request, result => results.push(result))
  for (; results.length === 0; turns++) rig.store.turn()
  return { result: results[0] as RangeResult, turns }
}

t.test('only the first page of a list counts the keys, while the store is being written', async t => {
  const rig = filled(1000, 0)
  const lists = [rig.store.revision - 100, rig.store.revision].map(revision => ({ revision, key: 'k' }))
  for (let at = 0; at < 1000; at += 2) rig.apply(at % 4 === 0 ? del(keyOf(at)) : put(`${keyOf(at)}+`))
  const page = (list: (typeof lists)[number]): number[] => {
    const { result, turns } = timed(rig, range(list.key, { ...ALL, limit: 2, revision: list.revision }))
    list.key = `${result.kvs.at(-1)!.key}\0`
    return [result.count, Number(turns > 1)]
  }
  t.strictSame(lists.flatMap(page), [900, 1, 1000, 1])
  t.strictSame(lists.flatMap(page), [898, 0, 998, 0])
  t.strictSame(lists.flatMap(page), [896, 0, 996, 0])
  const { key, revision } = lists[1]!
  const countOf = (more: Partial<RangeRequest>) => rig.range(range(key, { ...ALL, limit: 2, ...more })).count
  t.strictSame(
    [countOf({ revision, rangeEnd: keyOf(10) }), countOf({}), countOf({ revision, minModRevision: 900 })],
    [4, 995, 994],
    'another range or revision has its own count',
  )
})

t.test('a sort goes in slices', async t => {
  const rig = filled(3000, 0, { segmentBytes: 1 << 20, sliceRecords: 100, leafKeys: 256 })
  const request = range('k', { ...ALL, keysOnly: true, sortOrder: 'descend' })
  const byMod = timed(rig, { ...request, sortTarget: 'mod' })
  t.strictSame(
    byMod.result.kvs.map(({ modRevision }) => modRevision).join(),
    Array.from({ length: 3000 }, (_, at) => 3001 - at).join(),
  )
  t.ok(byMod.turns > timed(rig, request).turns + 5)
})

t.test('an answer that is too large is refused before its values are read', async t => {
  const rig = filled(20, 300, { answerBytes: 5000 })
  rig.disk.fault = call => ({ code: 'EIO', message: call })
  const refusal = rig.result(done => rig.store.range(range('k', ALL), done))
  t.match(refusal, { code: CODE.resourceExhausted, message: /read the range in pages/ })
  rig.disk.fault = () => undefined
  t.equal(rig.range(range('k', { ...ALL, limit: 10 })).kvs.length, 10)
})

t.test('a change whose answer is too large is applied, as on the members that do not answer', async t => {
  const half = range('k', { ...ALL, limit: 10 })
  for (const change of [txn([half, put('a'), half, put('b')]), del('k', { ...ALL, prevKv: true })]) {
    const [asked, other] = [filled(20, 300, { answerBytes: 5000 }), filled(20, 300)]
    const refusal = asked.apply(change)
    t.match(refusal, { code: CODE.resourceExhausted, message: /was applied/ })
    other.store.apply(change, false)
    t.strictSame(asked.hash(), other.hash())
    t.notOk(asked.apply(txn([half, put('c')])) instanceof Status, 'the next one is answered')
  }
})

t.test('long reads do not all fill the memory at once, and one of them holds nobody up', async t => {
  const rig = filled(40, 300, { readingBytes: 10_000 })
  const ends: number[] = []
  let turns = 0
  for (let count = 0; count < 30; count++) rig.store.range(range('k', ALL), () => ends.push(turns))
  for (; ends.length < 30; turns++) rig.store.turn()
  t.ok(ends[0]! < turns / 10, `the first of them ends after ${ends[0]} of ${turns} turns`)
  const large = filled(200, 300, { readingBytes: 10_000 })
  large.store.range(range('k', ALL), () => undefined)
  for (let count = 0; count < 40; count++) large.store.turn()
  t.ok(timed(large, range('k', { ...ALL, limit: 6 })).turns < 10)
})

t.test('a large delete or revocation counts at once, and is stored in slices', async t => {
  for (const change of [del('k', { rangeEnd: 'l' }), { type: 'revoke', id: 1n } as const]) {
    const [rig, twin] = [new Rig().open(), new Rig().open()]
    for (const each of [rig, twin]) {
      each.apply({ type: 'grant', id: 1n, ttlSeconds: 9 })
      for (let at = 0; at < 600; at++) each.apply(put(keyOf((at * 7) % 600), '', { lease: 1n }))
      each.apply(put('z'))
    }
    const listener = new Listener(rig.store)
    listener.stream.create(watch('k', ALL))
    rig.settle()
    t.match([rig.apply(change), twin.apply(change)], [{ revision: 603 }, { revision: 603 }])
    listener.stream.requestProgress()
    const isGone = {
      ...range('k', { rangeEnd: 'l' }),
      target: 'version',
      result: 'equal',
      operand: 0,
    } as const
    t.match(
      rig.result(done => rig.store.readTxn(txn([], [], [isGone]), done)),
      { succeeded: true },
    )
    const counts = [
      range(keyOf(599)),
      range('k', { ...ALL, countOnly: true }),
      range(keyOf(599), { revision: 602 }),
    ]
    t.strictSame([counts.map(request => rig.range(request).count), rig.store.keysOf(1n)], [[0, 1, 1], []])
    t.strictSame([rig.store.isBehind, listener.answers.length], [true, 1])
    rig.settle()
    const [, events, progress] = listener.take()
    t.equal(
      events?.type === 'events' && events.events.map(({ kv }) => kv.key).join(),
      Array.from({ length: 600 }, (_, at) => keyOf(at)).join(),
    )
    t.strictSame([rig.store.isBehind, progress?.revision], [false, 603])
    t.strictSame(new Rig(twin.disk).open(twin.snapshot()).hash(), rig.hash(), 'a snapshot finishes it')
  }
})

t.test('watches hear of a large delete before the next one is applied', async t => {
  const rig = filled(100, 0)
  const listener = new Listener(rig.store)
  listener.stream.create(watch('k', ALL))
  rig.apply(del('k', ALL))
  while (rig.store.isBehind) rig.step()
  t.equal(rig.store.statistics.eventsTotal, 100)
})

t.test('a large delete on a full disk does not keep the compaction from being applied', async t => {
  const rig = filled(200, 300, { behindBytes: 3000 })
  rig.snapshot()
  rig.settle()
  rig.disk.capacity = 0
  rig.apply(del('k', ALL))
  rig.settle()
  t.strictSame([rig.store.isFull, rig.store.isBehind], [true, false])
  for (let count = 0; count < 10; count++) rig.apply(put('a', 'v'.repeat(300)))
  t.equal(rig.store.isBehind, true, 'puts are still bounded')
})

t.test('closing finishes the removal of segments', async t => {
  const rig = filled(30, 300)
  rig.snapshot()
  rig.apply(del('k', ALL))
  rig.apply(put('a'))
  rig.apply({ type: 'compact', revision: rig.store.revision })
  rig.defragment()
  rig.settle()
  rig.snapshot()
  rig.result<void>(done => rig.store.close(done))
  t.strictSame([rig.files('.seg').length, rig.files('.hint')], [1, []])
})

t.test('revisions beyond 32 bits are read, watched, compacted and stored', async t => {
  const base = 2 ** 52
  const first = filled(3, 300)
  first.store.bump(base - first.store.revision, false)
  for (const value of 'xyz') first.apply(put('a', value))
  first.apply({ type: 'compact', revision: base + 2 })
  const rig = new Rig().open()
  rig.install(rig.receive(first.exported()))
  const listener = new Listener(rig.store)
  listener.stream.create(watch('a', { ...ALL, startRevision: base + 3, prevKv: true }))
  rig.settle()
  const [old] = rig.range(range('a', { revision: base + 2 })).kvs
  t.match(old, { createRevision: base + 1, modRevision: base + 2, version: 2 })
  t.strictSame(listener.take()[1], {
    type: 'events',
    watchId: 0n,
    revision: base + 3,
    events: [{ kv: rig.range(range('a')).kvs[0], prevKv: old }],
  })
  t.strictSame(rig.hash(), first.hash())
})
