// Many connections on one server's memory.

import t from 'tap'
import { data, headers, prefix, unary, WIDE_OPEN } from '../../../test/lib/grpc/frames.ts'
import { Rig } from '../../../test/lib/grpc/rig.ts'
import { ERROR, FRAME, frame, numberFrame, SETTING, settingsFrame } from '../http2/frame.ts'
import { DEFAULT_GRPC_LIMITS, type GrpcLimits, limitsFor } from './limits.ts'

const HI = { messages: ['hi'], status: '0' }
const SHUT = settingsFrame([[SETTING.initialWindowSize, 0]])
const UNREAD = '8 grpc: too many answers are unread; try again'
const STALLED = '8 grpc: the call has stalled, and memory is short'
const ids = (count: number) => Array.from({ length: count }, (_, n) => 2 * n + 1)
const begun = (id: number, bytes: number) => [headers(id, 'Hold'), data(id, prefix(bytes))]

function connect(count: number, limits: Partial<GrpcLimits>): Rig[] {
  const first = new Rig({ limits })
  return [first, ...Array.from({ length: count - 1 }, () => new Rig({ beside: first }))]
}

/** `leftovers` closes the connections, and returns all that is still counted. */
function leftovers(rigs: Rig[]): number {
  for (const rig of rigs) rig.destroy()
  const { router, streamBudget } = rigs[0]
  const { arriving, unsent } = router.memory
  const lent = unsent.bytesMax - router.limits.unsentBytesMax
  const counts = [arriving.usedBytes, unsent.usedBytes, streamBudget.usedBytes, lent, router.sessions.size]
  return counts.reduce((sum, count) => sum + Math.abs(count))
}

t.test('the budgets follow the machine, and hold the largest message', async t => {
  t.strictSame(limitsFor(2 ** 30), DEFAULT_GRPC_LIMITS)
  t.equal(limitsFor(2 ** 34).unsentBytesMax, 2 ** 32)
  t.equal(limitsFor(2 ** 30, { messageBytesMax: 2 ** 27 }).arrivingBytesMax, 2 ** 29)
})

t.test('unread answers are bounded for all connections, and a modest one is served', async t => {
  const [modest, ...rigs] = connect(31, { unsentBytesMax: 1_000_000 })
  for (const rig of rigs) rig.send(SHUT, unary(1, 'Make', '100000'))
  t.equal(modest.router.memory.unsent.usedBytes, 1_000_000, 'nine fit, and one is lent room')
  t.equal(rigs.at(-1).outcome(1).status, UNREAD)
  t.equal(modest.send(unary(1, 'Make', '50000')).outcome(1).status, '0')
  t.equal(leftovers([modest, ...rigs]), 0)
})

t.test('one answer may be larger than the budget, and holds back no other', async t => {
  const [rig] = connect(1, { unsentBytesMax: 100_000, replyBytesMax: 16_000 })
  rig.send(SHUT, unary(1, 'Make', '1000000'), ...[3, 5, 7].map(id => unary(id, 'Hold', '')))
  for (const [n, size] of [10_000, 1_000_000, 10].entries()) rig.toy.calls[n].reply(Buffer.alloc(size))
  rig.send(WIDE_OPEN).send(unary(9, 'Make', '1000000'))
  t.strictSame(
    ids(5).map(id => rig.outcome(id).status),
    ['0', '0', UNREAD, '0', '0'],
  )
  t.notOk(rig.toy.events.includes('cancelled'), 'a call that was answered is not cancelled')
  t.equal(leftovers([rig]), 0)
})

t.test('requests for small answers wait when memory is short', async t => {
  const rigs = connect(5, { unsentBytesMax: 100_000 })
  for (const rig of rigs) rig.send(SHUT, ...ids(100).map(id => unary(id, 'Make', '3000')))
  t.ok(rigs[0].router.memory.unsent.usedBytes < 120_000)
  for (const rig of rigs) t.equal(rig.send(WIDE_OPEN).outcome(199).status, '0')
})

t.test('streams wait before any is refused, and shared bytes count once', async t => {
  const rigs = connect(20, { unsentBytesMax: 1_000_000 })
  const { toy, router } = rigs[0]
  for (const rig of rigs) rig.send(SHUT, headers(1, 'Listen'))
  const shared = Buffer.alloc(100_000)
  for (const call of toy.calls) call.send(Buffer.alloc(0), shared)
  t.equal(router.memory.unsent.usedBytes, 100_000)
  for (const call of toy.calls) while (!call.isFull) call.send(Buffer.alloc(0), Buffer.alloc(10_000))
  t.ok(router.memory.unsent.usedBytes < 750_000)
  for (const rig of rigs) rig.send(WIDE_OPEN)
  t.strictSame([toy.calls.some(call => call.isFull || call.isOver), leftovers(rigs)], [false, 0])
})

t.test('small messages reach a stream whose connection has used up its share', async t => {
  const [rig] = connect(1, { unsentBytesMax: 100_000 })
  const [call] = rig.send(SHUT, headers(1, 'Listen'), unary(3, 'Make', '80000')).toy.calls
  for (let n = 0; n < 3; n++) call.send(Buffer.from('hi'))
  t.strictSame(rig.send(WIDE_OPEN).outcome(1), { messages: ['hi', 'hi', 'hi'], status: undefined })
})

t.test('a refused message cancels its call once, but not from within send', async t => {
  const [rig] = connect(1, { unsentBytesMax: 100_000 })
  const [call] = rig.send(SHUT, headers(1, 'Listen')).toy.calls
  while (!call.isOver) call.send(Buffer.alloc(10_000))
  t.strictSame(rig.toy.events, [])
  t.strictSame([rig.turn().outcome(1).status, leftovers([rig]), rig.toy.events], [UNREAD, 0, ['cancelled']])
})

t.test('connections take turns for large messages, and none is refused', async t => {
  const rigs = connect(20, { arrivingBytesMax: 1_000_000 })
  for (const rig of rigs) rig.send(...begun(1, 200_000), ...begun(3, 200_000))
  rigs[2].destroy()
  const sent = new Set<string>()
  for (let round = 0; round < 3; round++)
    for (const [n, rig] of rigs.entries())
      for (const { id } of rig.turn().of(FRAME.windowUpdate)) {
        if (id === 0 || sent.has(`${n} ${id}`)) continue
        sent.add(`${n} ${id}`)
        rig.send(data(id, Buffer.alloc(200_000), true))
      }
  t.strictSame([rigs[0].toy.calls.length, leftovers(rigs)], [38, 0])
})

t.test('incomplete messages are bounded for all connections, and a modest one is served', async t => {
  const [modest, ...rigs] = connect(6, { arrivingBytesMax: 1_000_000 })
  const part = (id: number) => [...begun(id, 60_000), data(id, Buffer.alloc(16_000))]
  for (const rig of rigs) rig.send(...ids(100).flatMap(part))
  t.ok(modest.router.memory.arriving.usedBytes < 1_000_000)
  t.equal(rigs[0].outcome(199).status, '8 grpc: too much is being sent; try again')
  t.strictSame(modest.send(unary(1, 'Echo', 'hi')).outcome(1), HI)
  t.equal(leftovers([modest, ...rigs]), 0)
})

t.test('streams and header blocks are bounded for all connections', async t => {
  const [modest, wordy, ...rigs] = connect(4, { streamBytesMax: 100_000 })
  for (const rig of rigs) rig.send(...ids(200).map(id => headers(id, 'Listen')))
  t.ok(modest.streamBudget.usedBytes < 100_000)
  t.strictSame(rigs[1].numbers(FRAME.reset, 399), [ERROR.refusedStream])
  wordy.send(frame(FRAME.headers, 0, 1, Buffer.alloc(16_384, 0x83)))
  t.equal(wordy.goAway, '11 no memory is left for a header block')
  t.strictSame(modest.send(unary(1, 'Echo', 'hi')).outcome(1), HI)
  t.equal(leftovers([modest, wordy, ...rigs]), 0)
})

t.test('a client that has stopped reading loses its answer only when memory is short', async t => {
  const [frozen, slow] = connect(2, { unsentBytesMax: 1_000_000 })
  frozen
    .send(unary(1, 'Make', '200000'), headers(3, 'Listen'))
    .wait(60_000)
    .wait(60_000)
  t.strictSame(frozen.of(FRAME.reset), [])
  slow.send(unary(1, 'Make', '400000')).wait(10_000)
  slow.send(numberFrame(FRAME.windowUpdate, 0, 1), numberFrame(FRAME.windowUpdate, 1, 1)).wait(10_000)
  t.strictSame(frozen.turn().numbers(FRAME.reset, 1), [ERROR.enhanceYourCalm])
  t.strictSame([frozen.toy.events, slow.send(WIDE_OPEN).outcome(1).status], [[], '0'])
  t.strictSame(frozen.errors, ['memory is short: ended the gRPC calls of stalled clients (1)'])
})

t.test('a client that has stopped sending loses its turn', async t => {
  const [frozen, next] = connect(2, { arrivingBytesMax: 1_000_000 })
  frozen.send(...begun(1, 600_000))
  next.send(headers(1, 'Hold'), data(1, Buffer.concat([prefix(200_000), Buffer.alloc(65_530)])))
  t.strictSame(next.wait(10_000).numbers(FRAME.windowUpdate, 1), [])
  next.wait(10_000).send(data(1, Buffer.alloc(134_470), true))
  t.strictSame([frozen.turn().outcome(1).status, next.toy.events[0].length], [STALLED, 200_000])
})
