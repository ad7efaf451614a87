// The resources that clients can use are bounded, and idle clients make room for new ones.

import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import t, { type Test } from 'tap'
import { clientsMax, descriptorsMax } from '../../host/descriptors.ts'
import type { Response } from '../response.ts'
import { Room } from '../room.ts'
import { createServer, makeRoom, type ServerOptions } from './server.ts'

const ASK = 'GET / HTTP/1.1\r\nHost: x\r\n\r\n'

async function serve(t: Test, options: ServerOptions): Promise<number> {
  const server = createServer(options)
  const address = await server.listen({ host: '127.0.0.1', port: 0 })
  t.teardown(() => server.close(0))
  return 'port' in address ? address.port : 0
}

/** A connection that has been answered once. */
async function use(port: number, text = ASK): Promise<Socket> {
  const socket = connect(port, '127.0.0.1').on('error', () => {})
  socket.write(text)
  await once(socket, 'data')
  return socket
}

/** Resolves when the server has ended it. */
async function ended(socket: Socket): Promise<void> {
  if (!socket.closed) await once(socket.resume(), 'close')
}

t.test('idle connections go for new ones, busy ones stay', async t => {
  const errors: string[] = []
  const waiting: Response[] = []
  const port = await serve(t, {
    limits: { connectionsMax: 3 },
    onRequest(request, response) {
      if (request.path !== '/wait') {
        response.end(200, '')
        return
      }
      response.start(200, '')
      waiting.push(response)
    },
    onError: error => errors.push(error.message),
  })
  const silent = connect(port, '127.0.0.1')
  await once(silent, 'connect')
  const watch = await use(port, ASK.replace('/', '/wait'))
  const used = await use(port)
  t.strictSame(errors, [])
  const next = await use(port)
  await ended(silent)
  t.match(errors, [/^3 connections are open, .*ulimit -n/])
  const refused = connect(port, '127.0.0.1').on('error', () => {})
  await ended(refused)
  t.notOk(used.destroyed || next.destroyed, 'who has just asked stays')
  for (const idle of [used, next]) {
    await use(port, ASK.replace('/', '/wait'))
    await ended(idle)
  }
  const another = connect(port, '127.0.0.1').on('error', () => {})
  await ended(another)
  t.notOk(watch.destroyed, 'who waits is left alone')
  t.equal(errors.length, 1, 'it is told once')
  for (const response of waiting) response.finish()
})

t.test('bodies that are on their way', async t => {
  const port = await serve(t, {
    limits: { arrivingBytesMax: 250_000 },
    onRequest: (request, response) => response.end(200, '', String(request.bodyBytes)),
  })
  const begin = async (): Promise<Socket> => {
    const socket = connect(port, '127.0.0.1')
    socket.write(`PUT / HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 100000\r\n\r\n`)
    return socket
  }
  const answerOf = async (socket: Socket) => String((await once(socket, 'data'))[0]).split('\r\n')[0]
  const [one, two] = [await begin(), await begin()]
  for (const socket of [one, two]) t.equal(await answerOf(socket), 'HTTP/1.1 100 Continue')
  t.equal(await answerOf(await begin()), 'HTTP/1.1 503 Service Unavailable')
  const small = connect(port, '127.0.0.1').on('error', () => {})
  small.write(ASK)
  t.equal(await answerOf(small), 'HTTP/1.1 200 OK', 'small requests go on')
  one.write('x'.repeat(100_000))
  t.equal(await answerOf(one), 'HTTP/1.1 200 OK')
  const three = await begin()
  t.equal(await answerOf(three), 'HTTP/1.1 100 Continue', 'what has come counts no more')
  two.destroy()
  three.destroy()
  for (;;) {
    const [again, more] = [await begin(), await begin()]
    const answers = await Promise.all([again, more].map(answerOf))
    again.destroy()
    more.destroy()
    if (answers.every(answer => answer?.includes('100'))) break
  }
})

t.test('a room knows what files may be open', t => {
  const all = descriptorsMax()!
  t.ok(all > 0)
  t.equal(makeRoom().guestsMax, Math.min(16_384, clientsMax()))
  t.equal(makeRoom({ connectionsMax: 5 }).guestsMax, 5)
  t.ok(clientsMax(2) <= Math.max(16, all / 2))
  const room = new Room(2)
  const guest = () => ({ isIdle: false, wasUsed: false, dismiss: () => t.fail('it is busy') })
  const [a, b] = [guest(), guest()]
  t.ok(room.enter(a) && room.enter(b) && room.shouldReportFull())
  t.notOk(room.enter(guest()) || room.shouldReportFull())
  room.leave(a)
  t.ok(room.shouldReportFull(), 'told again after it was half empty')
  t.end()
})
