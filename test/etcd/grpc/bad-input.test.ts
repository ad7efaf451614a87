// Clients that misbehave on real sockets. Each case checks the memory that stays, and that another client is served.

import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { setImmediate as turn } from 'node:timers/promises'
import t, { type Test } from 'tap'
import type { GrpcLimits } from '#lib/grpc/limits.ts'
import { collectGarbage } from '#lib/host/collect.ts'
import { ERROR, FRAME, frame, numberFrame } from '#lib/http2/frame.ts'
import { data, HELLO, headers, message, prefix, unary, WIDE_OPEN } from '../../lib/grpc/frames.ts'
import { ask, dial, openCall, serveToy } from '../../lib/grpc/toy.ts'

const MIB = 1024 * 1024
const HI = { messages: ['hi'], status: '0' }
const each = (count: number, build: (id: number) => Buffer[]) =>
  Buffer.concat(Array.from({ length: count }, (_, n) => build(2 * n + 1)).flat())

async function memory(): Promise<number> {
  // Buffers are freed after the collection that finds them.
  collectGarbage()
  await turn()
  collectGarbage()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return heapUsed + arrayBuffers
}

async function setUp(t: Test, limits: Partial<GrpcLimits> = {}) {
  const served = await serveToy(t, {}, { limits: { messageBytesMax: 2 * MIB, ...limits } })
  const other = dial(t, `http://127.0.0.1:${served.port}`)
  await ask(other, 'Echo', message(''))
  const before = await memory()
  return {
    ...served,
    raw(...bytes: Buffer[]): Socket {
      const socket = connect(served.port, '127.0.0.1').on('error', () => {})
      t.teardown(() => socket.destroy())
      socket.write(Buffer.concat(bytes))
      return socket
    },
    async check(bytesMax: number): Promise<void> {
      t.strictSame(await ask(other, 'Echo', message('hi')), HI, 'the other client is served')
      const grown = (await memory()) - before
      t.ok(grown < bytesMax, `memory has grown by ${(grown / 1024).toFixed(0)} KiB`)
    },
  }
}

/** `hear` reads until the server has sent `text`. */
function hear(socket: Socket, text: string): Promise<void> {
  let tail = ''
  return new Promise(done =>
    socket.on('data', piece => {
      tail = tail.slice(-text.length) + piece.toString('latin1')
      if (tail.includes(text)) done()
    }),
  )
}

t.test('a message of 100 MB is refused by its length', async t => {
  const { port, check } = await setUp(t)
  // Node's client counts its unsent bytes against this limit, in MB.
  const session = dial(t, `http://127.0.0.1:${port}`, { maxSessionMemory: 200 })
  const { stream, outcome } = openCall(session, 'Echo')
  const megabyte = Buffer.alloc(1_000_000)
  stream.write(prefix(100_000_000))
  for (let n = 0; n < 100; n++) stream.write(megabyte)
  t.equal((await outcome).status, '8 grpc: received message larger than max (100000000 vs. 2097152)')
  t.strictSame(await ask(session, 'Echo', message('hi')), HI)
  t.ok(session.socket.bytesWritten < MIB)
  await check(4 * MIB)
})

t.test('connections that are cut off at any byte', async t => {
  const { raw, check, server, toy, errors } = await setUp(t)
  const bytes = Buffer.concat([HELLO, headers(1, 'Listen'), data(1, prefix(2 * MIB)), unary(3, 'Hold', 'a')])
  for (let cut = 1; cut <= bytes.length; cut++)
    await once(raw(bytes.subarray(0, cut)).end().resume(), 'close')
  while (server.connectionCount > 1) await turn()
  t.ok(toy.calls.length > 50 && toy.calls.every(call => call.isOver))
  t.strictSame(errors, [])
  await check(4 * MIB)
})

t.test('endless headers', async t => {
  const { raw, check, errors } = await setUp(t)
  const socket = raw(HELLO, frame(FRAME.headers, 0, 1, Buffer.of(0x83)))
  const more = frame(FRAME.continuation, 0, 1, Buffer.alloc(16_384, 0x83))
  for (let n = 0; n < 2000; n++) socket.write(more)
  await hear(socket, 'header block is larger than 262144 bytes')
  t.match(errors, [/^closed the HTTP\/2 connection from "127.0.0.1": header block/])
  await check(4 * MIB)
})

t.test('endless data, beyond any window', async t => {
  const { raw, check } = await setUp(t)
  const socket = raw(HELLO, headers(1, 'Hold'))
  const more = data(1, Buffer.alloc(MIB))
  for (let n = 0; n < 50; n++) socket.write(more)
  socket.write(unary(3, 'Echo', 'still here'))
  await hear(socket, 'still here')
  await check(4 * MIB)
})

t.test('a thousand large messages that never come', async t => {
  const { raw, check } = await setUp(t)
  const begun = each(1000, id => [headers(id, 'Echo'), data(id, prefix(2 * MIB))])
  await hear(raw(HELLO, begun, unary(2001, 'Echo', 'still here')), 'still here')
  await check(24 * MIB)
})

t.test('ten thousand resets, one by one and all at once', async t => {
  const { raw, check, toy, errors } = await setUp(t)
  const reset = (id: number) => numberFrame(FRAME.reset, id, ERROR.cancel)
  const last = unary(20_001, 'Echo', 'still here')
  await hear(
    raw(
      HELLO,
      each(10_000, id => [headers(id, 'Listen'), reset(id)]),
      last,
    ),
    'still here',
  )
  await hear(
    raw(
      HELLO,
      each(10_000, id => [headers(id, 'Listen')]),
      each(10_000, id => [reset(id)]),
      last,
    ),
    'still here',
  )
  t.strictSame([toy.events.length, errors], [20_000, []])
  toy.calls.length = 0
  await check(4 * MIB)
})

t.test('answers of 2 GB that are never read', async t => {
  const { raw, check, toy } = await setUp(t)
  const asks = each(2000, id => [unary(id, 'Make', '1000000')])
  for (const windows of [Buffer.alloc(0), WIDE_OPEN])
    raw(HELLO, windows, asks, headers(4001, 'Listen')).pause()
  while (toy.calls.length < 2) await turn()
  await check(48 * MIB)
})

t.test('sixty connections that never read their answers', async t => {
  const { raw, check, toy } = await setUp(t, { unsentBytesMax: 16 * MIB })
  for (let n = 0; n < 60; n++) raw(HELLO, unary(1, 'Make', '2000000'), headers(3, 'Listen')).pause()
  while (toy.calls.length < 60) await turn()
  await check(28 * MIB)
})

t.test('sixty connections that send large messages at once', async t => {
  const { port } = await setUp(t, { arrivingBytesMax: 8 * MIB })
  const body = message(Buffer.alloc(500_000))
  const sessions = Array.from({ length: 60 }, () => dial(t, `http://127.0.0.1:${port}`))
  await Promise.all(sessions.map(session => ask(session, 'Echo', message(''))))
  const asks = sessions.map(session => ask(session, 'Header', body))
  t.strictSame(await Promise.all(asks), new Array(60).fill({ messages: ['-'], status: '0' }))
})

t.test('idle connections are small', async t => {
  const { raw, check } = await setUp(t)
  const sockets = Array.from({ length: 400 }, () => raw(HELLO, unary(1, 'Echo', 'heard')))
  await Promise.all(sockets.map(socket => hear(socket, 'heard')))
  // The clients' sockets are in this process too.
  await check(400 * 16 * 1024)
})
