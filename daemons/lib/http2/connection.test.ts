// Frames in and frames out, with gRPC's toy service as the application.

import t from 'tap'
import {
  data,
  HELLO,
  headers,
  message,
  requestFields,
  unary,
  WIDE_OPEN,
} from '../../../test/lib/grpc/frames.ts'
import { Rig } from '../../../test/lib/grpc/rig.ts'
import { ERROR, FLAG, FRAME, frame, numberFrame, SETTING, settingsFrame, WINDOW_MAX } from './frame.ts'
import { encodeFields } from './hpack.ts'
import { PREFACE } from './reader.ts'

const HI = { messages: ['hi'], status: '0' }
const BLOCK = encodeFields(requestFields('Echo'))
const PING = frame(FRAME.ping, 0, 0, Buffer.from('12345678'))
const HOUR_MS = 3_600_000
const reset = (id: number) => numberFrame(FRAME.reset, id, ERROR.cancel)
const widen = (id: number, bytes: number) => numberFrame(FRAME.windowUpdate, id, bytes)
const windows = (bytes: number) => settingsFrame([[SETTING.initialWindowSize, bytes]])
const ids = (count: number) => Array.from({ length: count }, (_, n) => 2 * n + 1)

t.test('padding, priority, CONTINUATION and unknown frames, cut anywhere', async t => {
  const padded = (...parts: Buffer[]) => Buffer.concat([Buffer.of(3), ...parts, Buffer.alloc(3)])
  const bytes = Buffer.concat([
    HELLO,
    frame(0x42, 0xff, 9, Buffer.from('?')),
    frame(FRAME.priority, 0, 7, Buffer.alloc(5)),
    frame(
      FRAME.headers,
      FLAG.padded | FLAG.priority | 0x40,
      1,
      padded(Buffer.alloc(5), BLOCK.subarray(0, 9)),
    ),
    frame(FRAME.continuation, 0, 1),
    frame(FRAME.continuation, FLAG.endHeaders, 1, BLOCK.subarray(9)),
    frame(FRAME.data, FLAG.padded | FLAG.endStream, 1, padded(message('hi'))),
  ])
  for (let size = 1; size <= bytes.length; size += 1 + (size >> 2)) {
    const rig = new Rig({ isSilent: true })
    for (let at = 0; at < bytes.length; at += size) rig.send(bytes.subarray(at, at + size))
    t.strictSame([rig.outcome(1), rig.errors], [HI, []], `pieces of ${size}`)
  }
})

t.test('the greeting announces streams only if they are limited', async t => {
  const greeting = (streamsMax: number) =>
    new Rig({ isSilent: true, limits: { streamsMax } }).turn().frames.map(f => f.payload.toString('hex'))
  t.strictSame(greeting(0), ['', '000f0001'])
  t.strictSame(greeting(2 ** 32 - 1), ['00037fffffff', '000f0001'])
  const rig = new Rig({ limits: { streamsMax: 1 } }).send(headers(1, 'Listen'), unary(3, 'Echo', 'hi'))
  t.strictSame(rig.numbers(FRAME.reset, 3), [ERROR.refusedStream])
  t.strictSame(rig.send(reset(1), unary(5, 'Echo', 'hi')).outcome(5), HI)
  const heavy = new Rig({ limits: { streamBytesMax: 1000 } }).send(headers(1, 'Listen'), headers(3, 'Listen'))
  t.strictSame(heavy.numbers(FRAME.reset, 3), [ERROR.refusedStream])
})

t.test('errors of the connection', async t => {
  const open = frame(FRAME.headers, 0, 5, BLOCK)
  const many = (count: number, bytes: Buffer) => new Array(count).fill(bytes)
  const cases: [frames: Buffer[], code: number, reason: RegExp][] = [
    [[Buffer.from('ffffff000000000003', 'hex')], ERROR.frameSize, /larger than 16384/],
    [[frame(FRAME.data, 0, 0)], ERROR.protocol, /on stream 0/],
    [[frame(FRAME.ping, 0, 3, Buffer.alloc(8))], ERROR.protocol, /on stream 3/],
    [[frame(FRAME.ping, 0, 0, Buffer.alloc(7))], ERROR.frameSize, /7 bytes/],
    [[frame(FRAME.settings, FLAG.ack, 0, Buffer.alloc(6))], ERROR.frameSize, /6 bytes/],
    [[frame(FRAME.data, FLAG.padded, 3)], ERROR.frameSize, /0 bytes/],
    [[frame(FRAME.data, FLAG.padded, 3, Buffer.of(1))], ERROR.protocol, /padding/],
    [[data(5, message('hi'))], ERROR.protocol, /never opened/],
    [[reset(5)], ERROR.protocol, /never opened/],
    [[headers(4, 'Echo')], ERROR.protocol, /never opened/],
    [[headers(1, 'Echo')], ERROR.protocol, /is closed/],
    [[open, PING], ERROR.protocol, /CONTINUATION/],
    [[frame(FRAME.continuation, FLAG.endHeaders, 3)], ERROR.protocol, /CONTINUATION/],
    [[frame(FRAME.pushPromise, 0, 3, Buffer.alloc(4))], ERROR.protocol, /push/],
    [[frame(FRAME.headers, FLAG.endHeaders, 5, Buffer.of(0xfe))], ERROR.compression, /index 126/],
    [[widen(0, 0)], ERROR.protocol, /of 0 bytes/],
    [[widen(0, WINDOW_MAX)], ERROR.flowControl, /window/],
    [[windows(WINDOW_MAX + 1)], ERROR.flowControl, /window/],
    [[widen(3, 1), windows(WINDOW_MAX)], ERROR.flowControl, /window/],
    [[settingsFrame([[SETTING.maxFrameSize, 100]])], ERROR.protocol, /cannot be 100/],
    [many(300, settingsFrame([])), ERROR.enhanceYourCalm, /too many/],
    [many(300, frame(FRAME.data, 0, 3)), ERROR.enhanceYourCalm, /too many/],
    [[open, ...many(300, frame(FRAME.continuation, 0, 5))], ERROR.enhanceYourCalm, /too many/],
    [
      [open, ...many(17, frame(FRAME.continuation, 0, 5, Buffer.alloc(16_384)))],
      ERROR.enhanceYourCalm,
      /block/,
    ],
  ]
  for (const [frames, code, reason] of cases) {
    const rig = new Rig().send(headers(3, 'Listen')).send(...frames)
    t.match(rig.errors, [reason])
    t.strictSame([rig.goAway, rig.state, rig.toy.events], [`${code} ${rig.errors}`, 'ended', ['cancelled']])
    t.strictSame([rig.wait(1000).state, rig.deadlines.size], ['destroyed', 0])
  }
  t.equal(new Rig({ isSilent: true }).send(Buffer.from('GET /')).goAway, '1 invalid connection preface')
  t.equal(new Rig({ isSilent: true }).send(PREFACE, PING).goAway, '1 the first frame is not SETTINGS')
})

t.test('errors of a stream leave the connection usable', async t => {
  const request = (fields: (readonly [string, string])[]) =>
    frame(FRAME.headers, FLAG.endHeaders, 1, encodeFields(fields))
  const cases: [name: string, frames: Buffer[], code: number][] = [
    ['capitals', [headers(1, 'Echo', [['Token', 'a']])], ERROR.protocol],
    ['a line break', [headers(1, 'Echo', [['token', 'a\nb']])], ERROR.protocol],
    ['a header of HTTP/1.1', [headers(1, 'Echo', [['connection', 'close']])], ERROR.protocol],
    ['te', [headers(1, 'Echo', [['te', 'gzip']])], ERROR.protocol],
    ['a late pseudo-header', [headers(1, 'Echo', [[':authority', 'a']])], ERROR.protocol],
    ['two paths', [request([[':path', '/a'], ...requestFields('Echo')])], ERROR.protocol],
    ['no method', [request(requestFields('Echo').slice(1))], ERROR.protocol],
    ['headers twice', [headers(1, 'Listen'), headers(1, 'Listen')], ERROR.protocol],
    ['data after the end', [unary(1, 'Hold', ''), data(1, message(''))], ERROR.streamClosed],
    [
      'data beyond the window',
      [unary(1, 'Hold', '').subarray(0, -14), data(1, Buffer.alloc(65_536))],
      ERROR.flowControl,
    ],
    ['no increment', [headers(1, 'Listen'), widen(1, 0)], ERROR.protocol],
    ['a window too large', [headers(1, 'Listen'), widen(1, WINDOW_MAX)], ERROR.flowControl],
  ]
  for (const [name, frames, code] of cases) {
    const rig = new Rig().send(...frames, data(1, message('late')), unary(3, 'Echo', 'hi'))
    t.strictSame([rig.numbers(FRAME.reset, 1), rig.outcome(3), rig.goAway], [[code], HI, undefined], name)
  }
  const odd = request([[':authority', '#initially=[http://127.0.0.1:2379]'], ...requestFields('Echo')])
  t.strictSame(new Rig().send(odd, data(1, message('hi'), true)).outcome(1), HI, 'any authority will do')
})

t.test('an answer waits for both windows', async t => {
  const rig = new Rig().send(windows(10), unary(1, 'Make', '100000'))
  t.equal(rig.body(1).length, 10)
  t.equal(rig.send(windows(0), widen(1, 15)).body(1).length, 15, 'the window was negative')
  t.equal(rig.send(windows(200_000)).body(1).length, 65_535)
  t.equal(rig.send(unary(3, 'Throw', 'no')).outcome(3).status, '5 no', 'trailers need no window')
  t.strictSame(rig.send(widen(0, 50_000)).outcome(1), { messages: ['x'.repeat(100_000)], status: '0' })
})

t.test('streams take turns, behind the answer to a ping', async t => {
  const rig = new Rig().send(windows(1 << 20), ...ids(3).map(id => unary(id, 'Make', '50000')), PING)
  for (let n = 0; n < 4; n++) rig.send(widen(0, 16_384))
  t.strictSame(
    rig.of(FRAME.data).map(({ id }) => id),
    [1, 3, 5, 1, 3, 5, 1, 3],
  )
  t.strictSame(rig.frames[1], { type: FRAME.ping, flags: FLAG.ack, id: 0, payload: PING.subarray(9) })
})

t.test('a thousand small calls cost one write and no WINDOW_UPDATE', async t => {
  const rig = new Rig().send(...ids(1000).map(id => unary(id, 'Echo', 'hi')))
  t.strictSame([rig.writes, rig.frames.length, rig.outcome(1999), rig.connection.isIdle], [1, 3000, HI, true])
})

t.test('a client that shrinks its header table is told a new size once', async t => {
  const rig = new Rig().send(settingsFrame([[SETTING.headerTableSize, 0]]), unary(1, 'Echo', 'hi'))
  t.strictSame(
    rig.of(FRAME.headers).map(({ payload }) => payload[0] === 0x20),
    [true, false],
  )
})

t.test("a client's pings", async t => {
  const busy = new Rig().send(WIDE_OPEN)
  for (const id of ids(20)) busy.send(unary(id, 'Echo', 'hi')).send(PING)
  t.strictSame([busy.of(FRAME.ping).length, busy.goAway], [20, undefined], 'after each answer')
  const watching = new Rig().send(headers(1, 'Listen'))
  for (let n = 0; n < 20; n++) watching.wait(5000).send(PING)
  t.equal(watching.send(PING, PING).goAway, undefined)
  t.equal(watching.send(PING).goAway, '11 too_many_pings')
  const idle = new Rig()
  for (let n = 0; n < 4; n++) idle.wait(60_000).send(PING)
  t.equal(idle.goAway, '11 too_many_pings', 'without streams')
})

t.test("the server's deadlines", async t => {
  const silent = new Rig({ isSilent: true }).send(PREFACE)
  t.equal(silent.wait(9999).state, 'open')
  t.match(silent.wait(1).goAway, /preface did not arrive/)
  const rig = new Rig().send(headers(1, 'Listen')).wait(HOUR_MS).send(widen(0, 1))
  t.equal(rig.wait(HOUR_MS).of(FRAME.ping).length, 0, 'traffic puts the ping off')
  t.equal(rig.wait(HOUR_MS).of(FRAME.ping).length, 1)
  t.equal(
    rig
      .send(frame(FRAME.ping, FLAG.ack, 0, Buffer.alloc(8)))
      .wait(2 * HOUR_MS)
      .wait(19_999).state,
    'open',
  )
  t.strictSame([rig.wait(1).state, rig.toy.events], ['ended', ['cancelled']])
  const idle = new Rig({ idleTimeoutMs: 1000 }).send(headers(1, 'Listen')).wait(5000).wait(500).send(reset(1))
  t.equal(idle.wait(999).state, 'open')
  t.strictSame([idle.wait(1).state, idle.goAway, idle.errors], ['ended', '0', []])
})

t.test('many resets slow a client down, and it stays connected', async t => {
  const rig = new Rig({ limits: { choresPerSecondMax: 100 } })
  rig.send(...ids(250).flatMap(id => [headers(id, 'Listen'), reset(id)]), unary(501, 'Echo', 'hi'))
  t.strictSame([rig.toy.events.length, rig.isPaused], [100, true])
  t.equal(rig.wait(1000).toy.events.length, 200)
  t.strictSame([rig.wait(1000).outcome(501), rig.isPaused, rig.goAway], [HI, false, undefined])
})

t.test('a client that does not read its control frames is not read either', async t => {
  const rig = new Rig({ limits: { pingGapMsMin: 0 } })
  rig.isStuck = true
  rig.send(...new Array(5000).fill(PING))
  t.strictSame([rig.writes, rig.frames.length, rig.isPaused], [1, 1024, true])
  rig.isStuck = false
  rig.connection.drained()
  t.strictSame([rig.frames.length, rig.isPaused], [5000, false])
})

t.test('stopping finishes unary calls and ends streaming ones', async t => {
  const rig = new Rig().send(unary(1, 'Hold', 'a'), headers(3, 'Listen'), unary(5, 'Hold', 'b'))
  rig.toy.calls[2].send(Buffer.from('first'))
  rig.connection.endSoon()
  rig.send(unary(7, 'Echo', 'hi'))
  t.equal(rig.of(FRAME.goAway)[0].payload.toString('hex'), '0000000500000000')
  t.strictSame(rig.outcome(3), { messages: [], status: '14 the server has stopped' })
  t.strictSame(rig.outcome(5), { messages: ['first'], status: '14 the server has stopped' })
  t.strictSame([rig.outcome(7).status, rig.state], [undefined, 'open'])
  rig.toy.calls[0].reply(Buffer.from('hi'))
  t.strictSame([rig.turn().outcome(1), rig.state], [HI, 'ended'])
})
