// One port for both protocols.

import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { setImmediate as turn } from 'node:timers/promises'
import { connect as connectTls } from 'node:tls'
import t from 'tap'
import { cutFrames, HELLO, message, unary } from '../../../../test/lib/grpc/frames.ts'
import { ask, dial, openCall, serveToy } from '../../../../test/lib/grpc/toy.ts'
import { testCertificate } from '../../../../test/lib/tls/certificates.ts'
import { onlyGrpc } from './http2.ts'

const HI = { messages: ['hi'], status: '0' }
const PUT = 'PUT / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n'
const { cert, key, ca } = testCertificate('server')
const plain = (port: number) => `http://127.0.0.1:${port}`
const secure = (port: number) => `https://127.0.0.1:${port}`

/** `trickle` sends one byte a turn, and returns what arrives until `wanted` has. */
async function trickle(socket: Socket, bytes: Buffer | string, wanted: string): Promise<string> {
  await once(socket.setNoDelay(), 'connect')
  for (const byte of Buffer.from(bytes)) {
    socket.write(Buffer.of(byte))
    await turn()
  }
  let text = ''
  for await (const piece of socket.setEncoding('latin1')) {
    text += piece
    if (text.includes(wanted)) break
  }
  return text
}

t.test('the first bytes choose, and HTTP/2 is loaded for its first client', async t => {
  const { grpc } = await serveToy(t)
  let loads = 0
  const http2 = async () => {
    if (++loads === 1) throw new Error('not now')
    return grpc
  }
  const { port, errors } = await serveToy(t, { http2 })
  t.match(await trickle(connect(port, '127.0.0.1'), PUT, 'hello'), /^HTTP\/1.1 200 .*hello$/s)
  t.equal(loads, 0)
  t.equal((await ask(dial(t, plain(port)), 'Echo', message('hi'))).status, undefined)
  t.match(errors, [/not now/])
  const bytes = Buffer.concat([HELLO, unary(1, 'Echo', 'slowly')])
  t.match(await trickle(connect(port, '127.0.0.1'), bytes, 'slowly'), 'slowly')
  t.strictSame(await ask(dial(t, plain(port)), 'Echo', message('hi')), HI)
  t.equal(loads, 2)
})

t.test('half a preface is not waited for', async t => {
  const { port } = await serveToy(t, { limits: { headTimeoutMs: 1 } })
  t.equal(await trickle(connect(port, '127.0.0.1'), 'PRI *', 'anything'), '')
})

t.test('a port for gRPC alone', async t => {
  const { port } = await serveToy(t, { onRequest: onlyGrpc })
  t.match(await trickle(connect(port, '127.0.0.1'), PUT, 'HTTP/2'), /^HTTP\/1.1 505 .*only gRPC/s)
  t.strictSame(await ask(dial(t, plain(port)), 'Echo', message('hi')), HI)
})

t.test('TLS prefers HTTP/1.1, and treats certificates alike', async t => {
  const { port, errors, toy } = await serveToy(t, {
    tls: { cert, key, ca, requestCert: true },
    plainToo: true,
  })
  const alice = testCertificate('alice')
  const curl = connectTls({ ...alice, port, host: '127.0.0.1', ALPNProtocols: ['h2', 'http/1.1'] })
  await once(curl, 'secureConnect')
  t.equal(curl.alpnProtocol, 'http/1.1')
  curl.write(HELLO)
  t.equal(cutFrames((await once(curl, 'data'))[0])[0].type, 4, 'the first bytes still decide')
  curl.destroy()
  t.strictSame((await ask(dial(t, secure(port), alice), 'Who', message(''))).messages, ['alice'])
  t.strictSame((await ask(dial(t, plain(port)), 'Who', message(''))).messages, ['-'])
  const stranger = dial(t, secure(port), { ca })
  const refusal = new Promise(done => stranger.on('goaway', (code, _, why) => done(`${code} ${why}`)))
  await ask(stranger, 'Hold', message('let me in'))
  t.equal(await refusal, "12 remote error: tls: bad certificate (tls: client didn't provide a certificate)")
  t.match(errors, [/^rejected connection/])
  t.strictSame(toy.events, [])
})

t.test('a connection with a stream keeps its place, and an idle one makes room', async t => {
  const { port } = await serveToy(t, { limits: { connectionsMax: 2 } })
  const [busy, idle] = [dial(t, plain(port)), dial(t, plain(port))]
  const chat = openCall(busy, 'Chat')
  chat.stream.write(message('hi'))
  await Promise.all([once(chat.stream, 'data'), ask(idle, 'Echo', message(''))])
  const closed = new Promise(done => idle.on('close', done))
  t.equal((await ask(dial(t, plain(port)), 'Echo', message('hi'))).status, undefined, 'both were just used')
  t.strictSame(await ask(dial(t, plain(port)), 'Echo', message('hi')), HI)
  await closed
  chat.stream.end()
  t.strictSame(await chat.outcome, HI)
})

t.test('closing lets a unary call finish', async t => {
  const { port, server, toy } = await serveToy(t)
  const session = dial(t, plain(port))
  const held = ask(session, 'Hold', message(''))
  const watch = openCall(session, 'Listen')
  while (toy.calls.length < 2) await turn()
  const closed = server.close(60_000)
  t.equal((await watch.outcome).status, '14 the server has stopped')
  toy.calls.find(call => call.path.endsWith('Hold')).reply(Buffer.from('hi'))
  t.strictSame(await held, HI)
  await closed
  t.equal(server.connectionCount, 0)
})
