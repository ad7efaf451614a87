// The client against servers that answer as each test says. test/compat/v3-client.test.ts has real ones.

import { once } from 'node:events'
import { createServer as createHttp1 } from 'node:http'
import { createServer, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2'
import { type AddressInfo, createServer as createTcp, type Server } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { CODE, Status } from '../../grpc/status.ts'
import { ERRORS } from './errors.ts'
import { KV } from './generated/kv_pb.js'
import { V3Client, type V3ClientOptions } from './host/client.ts'
import { prefixRange } from './keys.ts'
import { MessageReader, withPrefix } from './messages.ts'
import { parseTarget } from './target.ts'

type Answer = (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => void

const HEAD = { ':status': 200, 'content-type': 'application/grpc' }
const NOBODY = '127.0.0.1:1'
const succeed: Answer = stream => {
  stream.respond(HEAD, { waitForTrailers: true })
  stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }))
  stream.end(withPrefix(new Uint8Array()))
}
const fail =
  ({ code, message }: Status): Answer =>
  stream =>
    stream.respond({ ...HEAD, 'grpc-status': code, 'grpc-message': encodeURI(message) }, { endStream: true })

async function listen(t: Test, server: Server, path?: string): Promise<string> {
  await once(path === undefined ? server.listen(0, '127.0.0.1') : server.listen(path), 'listening')
  t.teardown(() => void server.close())
  return path === undefined ? `127.0.0.1:${(server.address() as AddressInfo).port}` : `unix://${path}`
}

async function serve(t: Test, answer: Answer, path?: string) {
  const calls: IncomingHttpHeaders[] = []
  const server = createServer().on('stream', (stream, headers) => {
    calls.push(headers)
    stream.on('error', () => undefined).resume()
    answer(stream, headers)
  })
  return { calls, endpoint: await listen(t, server, path) }
}

function clientOf(t: Test, endpoints: string[], options: Partial<V3ClientOptions> = {}): V3Client {
  const client = new V3Client({ endpoints, ...options })
  t.teardown(() => client.close())
  return client
}

t.test(
  'a write is repeated only when nothing was proposed, and a read whenever a member is unavailable',
  async t => {
    const cases: [string, Answer, boolean, boolean][] = [
      ['no leader', fail(ERRORS.noLeader), true, true],
      ['a dropped proposal', fail(new Status(CODE.unknown, 'raft proposal dropped')), true, true],
      ['a learner', fail(ERRORS.notForLearner), true, true],
      ['a learner of 3.6', fail(ERRORS.notForLearnerSince36), true, true],
      ['a refused stream', stream => stream.close(7), true, true],
      ['a timeout', fail(ERRORS.timeout), false, true],
      ['a lost connection', stream => stream.session?.destroy(), false, true],
      ['a real answer', fail(ERRORS.permissionDenied), false, false],
    ]
    for (const [name, answer, ...expected] of cases) {
      const [bad, good] = [await serve(t, answer), await serve(t, succeed)]
      const repeated = []
      for (const method of [KV.method.put, KV.method.range]) {
        const call = clientOf(t, [NOBODY, bad.endpoint, good.endpoint]).call(method, {})
        repeated.push(await call.then(Boolean, () => false))
      }
      t.strictSame(repeated, expected, name)
      t.equal(good.calls.length, expected.filter(Boolean).length)
    }
  },
)

t.test('a deadline names the last failure, and the next call leaves a member that hangs', async t => {
  const late = await clientOf(t, [NOBODY], { timeoutMs: 300 })
    .call(KV.method.put, {})
    .catch(error => error)
  t.strictSame(
    [late.message, late.cause.message],
    ['context deadline exceeded', 'dial tcp 127.0.0.1:1: connect: connection refused'],
  )
  const timeout = new AbortController()
  const silent = await serve(t, () => timeout.abort(new DOMException('', 'TimeoutError')))
  const client = clientOf(t, [silent.endpoint, (await serve(t, succeed)).endpoint])
  await t.rejects(client.call(KV.method.put, {}, { signal: timeout.signal }), { code: CODE.deadlineExceeded })
  await client.call(KV.method.put, {})
  t.equal(silent.calls.length, 1)
  t.match(silent.calls[0]!['grpc-timeout'], /^\d{1,4}m$/)
})

t.test('a peer that does not speak gRPC is named as such', async t => {
  const page = await serve(t, stream => stream.respond({ ':status': 404 }, { endStream: true }))
  for (const endpoint of [await listen(t, createHttp1()), page.endpoint])
    await t.rejects(clientOf(t, [endpoint], { failsFast: true }).call(KV.method.range, {}), {
      reach: 'foreign',
    })
  const mute = await listen(
    t,
    createTcp(socket => socket.resume()),
  )
  const call = clientOf(t, [mute], { failsFast: true, dialTimeoutMs: 20 }).call(KV.method.range, {})
  await t.rejects(call, { reach: 'unreachable', message: `dial ${mute}: i/o timeout` })
})

t.test('a token that is always refused ends the call', async t => {
  const { endpoint, calls } = await serve(t, (stream, headers) =>
    (headers[':path']!.endsWith('Authenticate') ? succeed : fail(ERRORS.invalidToken))(stream, headers),
  )
  const client = clientOf(t, [endpoint], { credentials: { username: 'u', password: 'p' } })
  await t.rejects(client.call(KV.method.put, {}), { code: CODE.unauthenticated })
  t.equal(calls.length, 6)
})

t.test('calls whose token is stale share one new login', async t => {
  const logins = () => calls.filter(headers => headers[':path']!.endsWith('Authenticate')).length
  const { endpoint, calls } = await serve(t, (stream, headers) =>
    (headers[':path']!.endsWith('Put') && logins() < 2 ? fail(ERRORS.invalidToken) : succeed)(
      stream,
      headers,
    ),
  )
  const client = clientOf(t, [endpoint], { credentials: { username: 'u', password: 'p' } })
  await Promise.all(Array.from({ length: 20 }, () => client.call(KV.method.put, {})))
  t.equal(logins(), 2)
})

t.test('a unix socket, a message in UTF-8, and a closed client', async t => {
  const { endpoint } = await serve(t, fail(new Status(2, 'é 100%')), join(tmpdir(), `v3-${process.pid}.sock`))
  const client = clientOf(t, [endpoint])
  await t.rejects(client.call(KV.method.range, {}), { message: 'é 100%' })
  client.close()
  await t.rejects(client.call(KV.method.range, {}), { code: CODE.cancelled })
})

t.test('messages are read however the bytes are cut', t => {
  const messages = ['', 'a', 'x'.repeat(20), ''].map(text => Buffer.from(text))
  const bytes = Buffer.concat(messages.map(withPrefix))
  for (let size = 1; size <= bytes.length; size++) {
    const reader = new MessageReader(20)
    const read = []
    for (let at = 0; at < bytes.length; at += size) read.push(...reader.push(bytes.subarray(at, at + size)))
    t.strictSame([read, reader.isPartial], [messages, false])
  }
  t.throws(() => new MessageReader(19).push(bytes), /larger than max \(20 vs. 19\)/)
  t.end()
})

t.test('endpoints and prefixes', t => {
  const read = (endpoint: string, hasTls: boolean) => {
    const { isSecure, address } = parseTarget(endpoint, hasTls)
    return [isSecure, address]
  }
  t.strictSame(read('a', true), [true, { host: 'a', port: 2379 }])
  t.strictSame(read('http://[::1]:80/', true), [false, { host: '::1', port: 80 }])
  t.strictSame(read('https://a', false), [true, { host: 'a', port: 443 }])
  t.strictSame(read('unixs://localhost:1', false), [true, { path: 'localhost:1' }])
  for (const wrong of ['', 'ftp://a', 'a:b']) t.throws(() => parseTarget(wrong, false), /is not HOST:PORT/)
  const ends = [[1, 2], [1, 255], [255], []].map(key => [...prefixRange(Buffer.from(key)).rangeEnd])
  t.strictSame(ends, [[1, 3], [2], [0], [0]])
  t.end()
})
