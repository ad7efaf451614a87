import t from 'tap'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { ALL, del, put, txn, watch } from '../../../../test/lib/etcd/mvcc/requests.ts'
import { Listener, Rig } from '../../../../test/lib/etcd/mvcc/rig.ts'
import { Random } from '../../../../test/lib/random.ts'
import type { WatchAnswer } from '../types.ts'
import { type Interval, Intervals } from './intervals.ts'

/** `brief` writes an answer as `id type@revision`, followed by its events. */
function brief(answer: WatchAnswer): string {
  const events = answer.type === 'events' ? answer.events : []
  const changes = events.map(({ kv }) => ` ${kv.version === 0 ? '-' : '+'}${kv.key}@${kv.modRevision}`)
  return `${answer.watchId} ${answer.type}@${answer.revision}${changes.join('')}`
}

function begin() {
  const rig = new Rig(undefined, { limits: { sliceRecords: 5000 } }).open()
  const listener = new Listener(rig.store)
  const heard = (): string[] => {
    rig.settle()
    return listener.take().map(brief)
  }
  return { rig, listener, stream: listener.stream, heard }
}

t.test('ids, refusals and cancelling', async t => {
  const { rig, listener, stream, heard } = begin()
  const ids = [watch('a'), watch('a', { watchId: 1n }), watch('')].map(request => stream.create(request))
  t.strictSame(ids, [0n, 1n, 2n])
  t.strictSame(listener.answers, [], 'answers come in the turn')
  t.strictSame(heard(), ['0 created@1', '1 created@1', '2 created@1'])
  for (const more of [{ rangeEnd: 'a' }, { watchId: 2n }, { startRevision: -1 }])
    t.equal(stream.create(watch('a', more)), undefined)
  stream.refuse('no')
  rig.settle()
  t.strictSame(
    listener.take().map(answer => answer.type === 'refused' && answer.reason),
    [
      'mvcc: watcher range is empty',
      'mvcc: duplicate watch ID provided on the WatchStream',
      ERRORS.compacted.message,
      'no',
    ],
  )
  stream.cancel(1n)
  stream.cancel(9n)
  rig.apply(txn([put('a'), put('\0')]))
  t.strictSame(heard(), ['1 cancelled@1', '0 events@2 +a@2', '2 events@2 +\0@2'])
  stream.close()
  t.match(rig.store.statistics, { watchStreams: 0, watchers: 0, eventsTotal: 2 })
})

t.test('a progress answer waits behind the events', async t => {
  const { rig, listener, stream, heard } = begin()
  stream.create(watch('a', { startRevision: 2 }))
  stream.requestProgress()
  t.strictSame(heard(), ['0 created@1', '-1 progress@1'], 'Kubernetes watches from the next revision')
  listener.capacity = 0
  rig.apply(put('a'))
  rig.apply(put('other'))
  stream.requestProgress()
  rig.settle()
  t.strictSame([listener.answers, rig.store.statistics.slowWatchers], [[], 1])
  listener.capacity = 9
  stream.drained()
  t.strictSame(heard(), ['0 events@3 +a@2', '-1 progress@3'])
  stream.create(watch('a', { startRevision: 5, progressNotify: true }))
  stream.requestProgress()
  stream.notifyProgress()
  t.strictSame(heard(), ['1 created@3'], 'no progress before the start revision')
  rig.apply(put('other'))
  t.strictSame(heard(), ['-1 progress@4'])
})

t.test('idle watches are told the revision, if they asked', async t => {
  const { rig, stream, heard } = begin()
  for (const request of [
    watch('a', { progressNotify: true }),
    watch('b', { progressNotify: true }),
    watch('c'),
  ])
    stream.create(request)
  rig.apply(put('a'))
  heard()
  stream.notifyProgress()
  t.strictSame(heard(), ['1 progress@2'])
  stream.notifyProgress()
  t.strictSame(heard(), ['0 progress@2', '1 progress@2'])
})

t.test('a compaction keeps the delete at its revision, and ends older watches', async t => {
  const { rig, listener, stream, heard } = begin()
  for (const change of [put('a', 'old'), del('a'), { type: 'compact', revision: 3 } as const])
    rig.apply(change)
  rig.settle()
  stream.create(watch('a', { startRevision: 3 }))
  t.strictSame(heard(), ['0 created@3', '0 events@3 -a@3'])
  stream.create(watch('a', { startRevision: 2 }))
  rig.settle()
  t.strictSame(listener.take().at(-1), { type: 'compacted', watchId: 1n, revision: 0, compactRevision: 3 })
})

t.test('history comes in batches of 1000 whole revisions', async t => {
  const { rig, listener, stream } = begin()
  for (let count = 0; count < 4500; count++) rig.apply(txn([put('a'), put('b')]))
  stream.create(watch('a', { ...ALL, startRevision: 2 }))
  stream.create(watch('b', { startRevision: 2 }))
  rig.settle()
  const sizes = (id: bigint) =>
    listener.answers.flatMap(answer =>
      answer.type === 'events' && answer.watchId === id ? [answer.events.length] : [],
    )
  t.strictSame(
    [sizes(0n)[0], Math.max(...sizes(0n)), sizes(0n).filter(size => size % 2 !== 0)],
    [2000, 2000, []],
  )
  t.strictSame(
    [sizes(0n), sizes(1n)].map(list => list.reduce((a, b) => a + b)),
    [9000, 4500],
  )
})

t.test('10,000 watches share one array, and a slow stream holds back only itself', async t => {
  const { rig, listener, stream } = begin()
  const slow = new Listener(rig.store)
  for (const each of [stream, slow.stream])
    for (let count = 0; count < 10_000; count++) each.create(watch('p/', { rangeEnd: 'p0' }))
  rig.settle()
  listener.take()
  rig.apply(put('p/1'))
  slow.capacity = 10_000
  rig.settle()
  const arrays = (answers: WatchAnswer[]) =>
    answers.flatMap(answer => (answer.type === 'events' ? [answer.events] : []))
  const [quick, late] = [arrays(listener.take()), arrays(slow.take())]
  t.strictSame([quick.length, new Set(quick).size, late.length], [10_000, 1, 0])
  rig.settle()
  t.strictSame([slow.answers.length, new Set(arrays(slow.answers)).size], [10_000, 1])
})

t.test('watches of many ranges catch up together, while the store goes on being written', async t => {
  const rig = new Rig().open()
  const listener = new Listener(rig.store)
  const write = (count: number): void => {
    for (let at = 0; at < count; at++) rig.apply(put('busy'))
  }
  write(500)
  for (let at = 100; at < 200; at++) {
    rig.apply(put(`${at}/a`))
    listener.stream.create(watch(`${at}/`, { rangeEnd: `${at}0`, startRevision: 2 }))
    write(20)
  }
  for (let turns = 0; turns < 3000 && rig.store.statistics.slowWatchers > 0; turns++) {
    write(1)
    rig.step()
  }
  t.match(rig.store.statistics, { slowWatchers: 0, eventsTotal: 100 })
})

t.test('a sink may close its stream while it is called', async t => {
  const { rig } = begin()
  const answers: string[] = []
  const stream = rig.store.openWatches({
    isFull: false,
    send: answer => {
      answers.push(brief(answer))
      if (answer.type === 'events') stream.close()
    },
  })
  stream.create(watch('a'))
  stream.create(watch('a'))
  stream.requestProgress()
  rig.apply(put('a'))
  rig.settle()
  t.strictSame(answers, ['0 created@1', '1 created@1', '0 events@2 +a@2'])
})

t.test('intervals are found as a list finds them', async t => {
  const random = new Random(1)
  const tree = new Intervals<Interval>()
  const list = new Set<Interval>()
  const key = (): string => String(100 + random.below(30))
  const names = (intervals: Interval[]) =>
    intervals
      .map(({ start, end }) => start + end)
      .sort()
      .join()
  const wrong: string[] = []
  for (let round = 0; round < 2000; round++) {
    const interval = { start: key(), end: key() }
    const known = tree.find(interval)
    if (known === undefined) tree.add(interval)
    else tree.remove(known)
    if (!list.delete(known!)) list.add(interval)
    const point = key()
    const found: Interval[] = []
    tree.collect(point, found)
    if (names(found) !== names([...list].filter(({ start, end }) => start <= point && point < end)))
      wrong.push(point)
  }
  t.strictSame(wrong, [])
})
