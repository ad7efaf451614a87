import { gzipSync } from 'node:zlib'
import t from 'tap'
import {
  data,
  headers,
  message,
  prefix,
  requestFields,
  unary,
  WIDE_OPEN,
} from '../../../test/lib/grpc/frames.ts'
import { Rig } from '../../../test/lib/grpc/rig.ts'
import { ERROR, FLAG, FRAME, frame, numberFrame, SETTING, settingsFrame } from '../http2/frame.ts'
import { encodeFields } from '../http2/hpack.ts'

const HI = { messages: ['hi'], status: '0' }
const GZIP = [['grpc-encoding', 'gzip']] as const
const SHUT = settingsFrame([[SETTING.initialWindowSize, 0]])
const EMPTY = Buffer.alloc(0)
const reset = (id: number) => numberFrame(FRAME.reset, id, ERROR.cancel)
const ids = (count: number) => Array.from({ length: count }, (_, n) => 2 * n + 1)
const timeout = (text: string) => [['grpc-timeout', text]] as const

t.test('a failed call is one block of headers, and the next call works', async t => {
  const body = (bytes: Buffer, more = []) => Buffer.concat([headers(1, 'Echo', more), data(1, bytes, true)])
  const cases: [request: Buffer, status: string][] = [
    [unary(1, '/toy.Nope/Echo', ''), '12 unknown service toy.Nope'],
    [unary(1, 'Nope', ''), '12 unknown method Nope for service toy.Toy'],
    [unary(1, '/x', ''), '12 malformed method name: "/x"'],
    [unary(1, 'Throw', 'größe 100%'), '5 größe 100%'],
    [
      unary(1, 'Echo', '', [['grpc-encoding', 'snappy']]),
      '12 grpc: Decompressor is not installed for grpc-encoding "snappy"',
    ],
    [unary(1, 'Echo', '', timeout('soon')), '13 malformed grpc-timeout: "soon"'],
    [unary(1, 'Echo', '', timeout('0n')), '4 context deadline exceeded'],
    [
      unary(1, 'Echo', '', [['a', 'x'.repeat(16_200)]]),
      '8 grpc: received metadata larger than max (16429 vs. 16384)',
    ],
    [body(prefix(1001)), '8 grpc: received message larger than max (1001 vs. 1000)'],
    [body(prefix(2 ** 32 - 1)), '8 grpc: received message larger than max (4294967295 vs. 1000)'],
    [body(prefix(0, 2)), '13 grpc: received unexpected payload format 2'],
    [body(prefix(0, 1)), '13 grpc: compressed flag set with identity or empty encoding'],
    [
      body(message('plain', 1), GZIP),
      '13 grpc: failed to decompress the received message: incorrect header check',
    ],
    [
      body(message(gzipSync(Buffer.alloc(1001)), 1), GZIP),
      '8 grpc: received message after decompression larger than max (1000)',
    ],
    [body(EMPTY), '13 grpc: the request ended before its message was complete'],
    [body(prefix(1)), '13 grpc: the request ended before its message was complete'],
  ]
  for (const [request, status] of cases) {
    const rig = new Rig({ limits: { messageBytesMax: 1000 } }).send(request, unary(3, 'Echo', 'hi'))
    t.strictSame([rig.outcome(1).status, rig.of(FRAME.headers, 1).length, rig.outcome(3)], [status, 1, HI])
    t.strictSame([rig.errors, rig.router.memory.arriving.usedBytes, rig.session.unbegunCalls], [[], 0, 0])
  }
})

t.test('other requests get 415', async t => {
  const [method, scheme, path, type] = requestFields('Echo')
  const statusOf = (...fields) =>
    new Rig().send(frame(FRAME.headers, FLAG.endHeaders | FLAG.endStream, 1, encodeFields(fields))).fields(1)[
      ':status'
    ]
  t.equal(statusOf([':method', 'GET'], scheme, path, type), '415')
  t.equal(statusOf(method, scheme, path), '415')
  t.equal(statusOf(method, scheme, path, ['content-type', 'application/grpc-web']), '415')
  t.equal(statusOf(method, scheme, path, ['content-type', 'application/grpc+proto']), '200')
})

t.test('metadata and gzip', async t => {
  const rig = new Rig().send(
    unary(1, 'Header', 'token', [
      ['token', 'hi'],
      ['token', 'second'],
    ]),
  )
  t.strictSame(rig.outcome(1), HI)
  t.equal(rig.fields(1)['grpc-accept-encoding'], 'gzip')
  rig.send(
    headers(3, 'Chat', GZIP),
    data(3, Buffer.concat([message(gzipSync('packed'), 1), message('')]), true),
  )
  t.strictSame(rig.outcome(3), { messages: ['packed', ''], status: '0' })
})

t.test('inflating is charged to the connection', async t => {
  const bomb = message(gzipSync(Buffer.alloc(300_000)), 1)
  const rig = new Rig({ limits: { choresPerSecondMax: 100 } })
  rig.send(headers(1, 'Listen', GZIP), data(1, bomb), data(1, bomb))
  t.strictSame([rig.toy.events.length, rig.wait(1000).toy.events.length], [1, 2])
})

t.test('requests that had to wait are inflated no faster than others', async t => {
  const bomb = message(gzipSync(Buffer.alloc(300_000)), 1)
  const rig = new Rig({ limits: { choresPerSecondMax: 100, replyBytesMax: 16 } })
  rig.send(SHUT, ...ids(17).map(id => unary(id, 'Echo', 'hi')))
  for (const id of [35, 37]) rig.send(headers(id, 'Hold', GZIP), data(id, bomb, true))
  t.strictSame([rig.send(WIDE_OPEN).toy.events.length, rig.wait(1000).toy.events.length], [1, 2])
})

t.test('a bug fails its call alone', async t => {
  const rig = new Rig().send(unary(1, 'Throw', ''), headers(3, 'Listen'))
  rig.toy.calls[0].onCancel = () => {
    throw new Error('another')
  }
  t.strictSame(rig.send(reset(3), unary(5, 'Echo', 'hi')).outcome(5), HI)
  t.equal(rig.outcome(1).status, '13 internal error; see the log of the server')
  t.match(rig.errors, [/^internal error in a call of \/toy.Toy\/Throw: Error: a bug\n +at /, /another/])
})

t.test('a call is cancelled once: by its deadline, a reset or the loss of its connection', async t => {
  const rig = new Rig().send(...ids(4).map(id => unary(id, 'Hold', `${id}`, timeout(`${id}S`))))
  t.equal(rig.wait(1000).outcome(1).status, undefined)
  t.equal(rig.wait(1).outcome(1).status, '4 context deadline exceeded')
  rig.toy.calls[0].reply(Buffer.from('late'))
  rig.toy.calls[1].reply(Buffer.from('hi'))
  rig.send(reset(5), reset(5)).destroy()
  t.strictSame([rig.outcome(1).messages, rig.outcome(3)], [[], HI])
  t.strictSame(rig.toy.events.slice(4), ['cancelled', 'cancelled', 'cancelled'])
  t.equal(rig.deadlines.size, 0)
})

t.test('a deadline does not wait for the window', async t => {
  const rig = new Rig().send(...ids(2).map(id => headers(id, 'Listen', timeout('1S'))))
  rig.toy.calls[0].send(Buffer.alloc(100_000))
  rig.turn().toy.calls[1].send(Buffer.alloc(10))
  rig.turn().wait(2000)
  t.strictSame(rig.numbers(FRAME.reset, 1), [ERROR.cancel], 'within a message')
  t.strictSame(rig.outcome(3), { messages: [], status: '4 context deadline exceeded' })
  t.strictSame([rig.session.unsentBytes, rig.connection.isIdle], [0, true])
})

t.test('calls wait for the methods, up to a number', async t => {
  const rig = new Rig({ isClosed: true, limits: { waitingCallsMax: 3 } })
  rig.toy.methods.set('/toy.Toy/Eager', {
    takes: 'stream',
    open(call) {
      call.pause()
      call.resume()
      return { message: bytes => call.send(bytes), ended: () => call.end() }
    },
  })
  rig.send(
    unary(1, 'Echo', 'hi'),
    unary(3, 'Eager', 'hi'),
    unary(5, 'Hold', 'gone'),
    unary(7, 'Echo', ''),
    reset(5),
  )
  t.strictSame([rig.outcome(1).status, rig.outcome(7).status], [undefined, '14 the server has not started'])
  rig.router.open(rig.toy.methods)
  t.strictSame([rig.turn().outcome(1), rig.outcome(3), rig.toy.events], [HI, HI, []])
  const crowded = new Rig({ limits: { unbegunCallsMax: 2 } }).send(...ids(3).map(id => headers(id, 'Echo')))
  t.equal(crowded.outcome(5).status, '8 grpc: too many calls wait on this connection')
})

t.test('a paused call keeps its messages, its end and its window', async t => {
  const rig = new Rig().send(headers(1, 'Listen'), headers(3, 'Listen'))
  const body = 'x'.repeat(40_000)
  for (const call of rig.toy.calls) call.pause()
  rig.send(data(1, message(body)), data(3, message('a')), data(3, message('b'), true))
  t.strictSame([rig.toy.events, rig.frames], [[], []])
  for (const call of rig.toy.calls) call.resume()
  t.strictSame(rig.toy.events, [body, 'a', 'b', 'ended'])
  t.strictSame(
    [rig.turn().numbers(FRAME.windowUpdate, 1), rig.router.memory.arriving.usedBytes],
    [[40_004], 0],
  )
})

t.test('large messages are invited in turn', async t => {
  const rig = new Rig({ limits: { invitedBytesMax: 100_000 } })
  rig.send(...ids(3).flatMap(id => [headers(id, 'Hold'), data(id, prefix(200_000))]))
  const invited = () => rig.of(FRAME.windowUpdate).map(({ id }) => id)
  t.strictSame(invited(), [1])
  rig.send(data(1, Buffer.alloc(200_000), true))
  t.strictSame([invited(), rig.toy.events[0].length], [[1, 3], 200_000])
  t.strictSame([rig.send(reset(3)).router.memory.arriving.usedBytes, invited()], [200_005, [1, 3, 5]])
})

t.test('an unread stream is full, and holds back no other', async t => {
  const rig = new Rig().send(WIDE_OPEN, SHUT, headers(1, 'Listen'))
  const [call] = rig.toy.calls
  const drains: boolean[] = []
  call.onDrain = () => drains.push(call.isFull)
  let count = 0
  for (; !call.isFull; count++) call.send(Buffer.from('own'), Buffer.alloc(10_000, 's'))
  t.strictSame(rig.send(unary(3, 'Echo', 'hi'), numberFrame(FRAME.windowUpdate, 3, 7)).outcome(3), HI)
  t.strictSame([count, drains], [27, []])
  rig.send(numberFrame(FRAME.windowUpdate, 1, 1 << 20))
  t.strictSame([rig.outcome(1).messages, drains], [new Array(27).fill(`own${'s'.repeat(10_000)}`), [false]])
})

t.test('unread answers make requests wait', async t => {
  const rig = new Rig({ limits: { replyBytesMax: 16_000 } }).send(
    SHUT,
    ...ids(50).map(id => unary(id, 'Make', '5000')),
  )
  t.equal(rig.of(FRAME.headers).length, 17)
  t.strictSame([rig.send(WIDE_OPEN).outcome(99).status, rig.session.replyBytes], ['0', 0])
})

t.test('ten thousand streams get shared bytes in a few writes, in order', async t => {
  const rig = new Rig().send(WIDE_OPEN, ...ids(10_000).map(id => headers(id, 'Listen')))
  const shared = Buffer.alloc(100, 's')
  rig.writes = 0
  for (const call of rig.toy.calls) call.send(Buffer.from('own'), shared)
  t.equal(rig.session.ownBytes, 30_000)
  t.equal(
    rig
      .turn()
      .of(FRAME.data)
      .map(({ id }) => id)
      .join(),
    ids(10_000).join(),
  )
  t.ok(rig.writes <= 10, `${rig.writes} writes`)
})

t.test('a stopped server ends all calls', async t => {
  const rig = new Rig().send(unary(1, 'Hold', 'a'))
  rig.router.stop()
  rig.send(unary(3, 'Echo', 'hi'))
  t.strictSame(
    [1, 3].map(id => rig.outcome(id).status),
    new Array(2).fill('14 the server has stopped'),
  )
  t.strictSame(rig.toy.events, ['a', 'cancelled'])
})
