import type { MessageInitShape } from '@bufbuild/protobuf'
import t from 'tap'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { Watch, type WatchCreateRequestSchema } from '#lib/etcd/v3/generated/watch_pb.js'
import { startFronts } from '../../../test/lib/etcd/api/front.ts'
import { bytesOf } from './requests.ts'

const key = bytesOf('k')
const rangeEnd = bytesOf('l')
const create = (value: MessageInitShape<typeof WatchCreateRequestSchema>) =>
  ({ requestUnion: { case: 'createRequest', value } }) as const
const cancel = (watchId: bigint) => ({ requestUnion: { case: 'cancelRequest', value: { watchId } } }) as const
const PROGRESS = { requestUnion: { case: 'progressRequest', value: {} } } as const

t.test('refusals leave the stream open, and options reach the store', async t => {
  const [front] = startFronts()
  front.put('k', 'old')
  const call = front.open(Watch.method.watch)
  call
    .ask(create({ key, startRevision: -(2n ** 63n) }))
    .ask(create({ key, rangeEnd: key }))
    .ask({})
  call
    .ask(create({ key, watchId: 7n, prevKv: true, filters: [0, 99 as number] }))
    .ask(create({ key, watchId: 7n }))
  call.ask(create({ key, startRevision: 2n ** 63n - 1n })).ask('end')
  front.put('k', 'new')
  front.call(KV.method.deleteRange, { key })
  t.strictSame(
    call.answers.map(({ watchId, cancelReason }) => [watchId, cancelReason]),
    [
      [-1n, 'etcdserver: mvcc: required revision has been compacted'],
      [-1n, 'mvcc: watcher range is empty'],
      [7n, ''],
      [-1n, 'mvcc: duplicate watch ID provided on the WatchStream'],
      [0n, ''],
      [7n, ''],
    ],
  )
  const [event] = call.answers.at(-1)!.events
  t.strictSame([event!.type, Buffer.from(event!.prevKv!.value).toString()], [1, 'new'])
  call.cancel()
  t.match(front.member.v3.store.statistics, { watchers: 0, watchStreams: 0 })
})

t.test('only a watch that asks for fragments gets them, also if its id is used again', async t => {
  const [front] = startFronts()
  const call = front.open(Watch.method.watch)
  call.ask(create({ key, rangeEnd, watchId: 1n, fragment: true })).ask(cancel(1n))
  call.ask(create({ key, rangeEnd, watchId: 1n })).ask(create({ key, rangeEnd, watchId: 2n, fragment: true }))
  const success = [...'abcde'].map(name => ({
    request: { case: 'requestPut', value: { key: bytesOf(`k${name}`), value: new Uint8Array(400) } } as const,
  }))
  front.call(KV.method.txn, { success })
  const shapeOf = (id: bigint) =>
    call.answers
      .filter(({ watchId, events }) => watchId === id && events.length > 0)
      .map(({ events, fragment }) => [events.length, fragment])
  t.strictSame(shapeOf(1n), [[5, false]])
  t.strictSame(shapeOf(2n), [
    [2, true],
    [2, true],
    [1, false],
  ])
})

t.test('an idle watch learns the revision by request and by timer', async t => {
  const [front] = startFronts()
  const call = front
    .open(Watch.method.watch)
    .ask(create({ key }))
    .ask(create({ key, progressNotify: true }))
  const revision = front.put('other')
  call.ask(PROGRESS)
  front.world.run(4000)
  const told = () => call.answers.slice(2).map(({ watchId, header }) => [watchId, header!.revision])
  t.strictSame(told(), [[-1n, revision]])
  front.world.run(8000)
  t.strictSame(told(), [
    [-1n, revision],
    [1n, revision],
    [1n, revision],
  ])
})

t.test('a client that does not read is not read either, and misses nothing', async t => {
  const [front] = startFronts()
  const call = front.open(Watch.method.watch).ask(create({ key }))
  front.world.run(10)
  call.isFull = true
  for (let count = 0; count < 100; count++) call.ask(cancel(9n))
  const revisions = [front.put('k'), front.put('k'), front.put('k')]
  t.strictSame([call.unread.length, call.answers.length], [99, 1])
  call.drain()
  front.world.run(10)
  t.equal(call.unread.length, 0)
  t.strictSame(
    call.answers.flatMap(({ events }) => events.map(({ kv }) => kv!.modRevision)),
    revisions,
  )
})
