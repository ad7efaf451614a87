import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { text } from 'node:stream/consumers'
import t, { type Test } from 'tap'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { RangeResponseSchema } from '#lib/etcd/v3/generated/kv_pb.js'
import type { Call, Method } from '#lib/grpc/call.ts'
import { CrossOrigin } from '#lib/http/cors.ts'
import { HttpServer } from '#lib/http/host/server.ts'
import { encode } from '../rpc/method.ts'
import { Gateway } from './gateway.ts'

const PATHS = [
  '/etcdserverpb.KV/Range',
  '/etcdserverpb.Lease/LeaseKeepAlive',
  '/v3electionpb.Election/Observe',
]
const NOTHING = new Uint8Array(0)
/** Field 2 with the number 5: the id in the response to a keepalive. */
const ID_5 = Uint8Array.of(0x10, 5)

/** `serve` runs one method behind three paths, and lets pages of https://friend.example ask. */
async function serve(t: Test, method: Method) {
  const errors: string[] = []
  const cors = new CrossOrigin(['https://friend.example'])
  const gateway = new Gateway({
    methods: new Map(PATHS.map(path => [path, method])),
    messageBytesMax: 100,
    namesUsers: () => false,
    setTimer(delayMs, callback) {
      const timer = setTimeout(callback, delayMs)
      return () => clearTimeout(timer)
    },
  })
  const server = new HttpServer({
    limits: { bodyBytesMax: 1000 },
    onError: error => errors.push(error.message),
    onRequest: (request, response) =>
      gateway.serve(request, response, cors.headers(request.header('origin'))),
  })
  const { port } = (await server.listen({ host: '127.0.0.1', port: 0 })) as { port: number }
  t.teardown(() => server.close(0))
  const open = async (path: string, body = '', headers = {}, verb = 'POST'): Promise<IncomingMessage> => {
    const sent = request({ host: '127.0.0.1', port, path, method: verb, headers, agent: false }).end(body)
    return (await once(sent, 'response'))[0]
  }
  const ask = async (...args: Parameters<typeof open>): Promise<string> => {
    const response = await open(...args)
    return `${response.statusCode} ${await text(response)}`
  }
  return { open, ask, errors, port }
}

const one = (run: (call: Call) => void): Method => ({ takes: 'one', run: (_, call) => run(call) })
const failure = (status: number, code: number, message: string) =>
  `${status} {"error":"${message}","code":${code},"message":"${message}"}`

t.test('requests that reach no method', async t => {
  let calls = 0
  const { ask, port } = await serve(
    t,
    one(call => call.reply(encode(RangeResponseSchema, { count: BigInt(++calls) }))),
  )
  const large = (bytes: number) =>
    failure(429, 8, `grpc: received message larger than max (${bytes} vs. 100)`)
  t.equal(await ask('/v3/kv/nope'), failure(404, 5, 'Not Found'))
  t.equal(await ask('/v3/kv/range', '', {}, 'GET'), failure(405, 12, 'Method Not Allowed'))
  t.equal(await ask('/v3/kv/put'), failure(501, 12, 'unknown method Put for service etcdserverpb.KV'))
  t.equal(await ask('/v3/kv/range', `{"key":"${'A'.repeat(132)}"}`), large(101))
  t.equal(await ask('/v3/kv/range', ' '.repeat(1001)), large(1001))
  t.equal(await ask('/v3/kv/range', '', { 'Grpc-Timeout': '1' }), failure(400, 3, 'invalid grpc-timeout: 1'))
  for (const Origin of ['https://foe.example', 'null'])
    t.match(await ask('/v3/kv/range', '', { Origin }), /^403 /)
  t.equal(await ask('/v3/kv/range', '', { Origin: 'https://friend.example' }), '200 {"count":"1"}')
  t.equal(await ask('/v3beta/kv/range', '', { Origin: `http://127.0.0.1:${port}` }), '200 {"count":"2"}')
})

t.test('headers become metadata, and a deadline cancels the call', async t => {
  const seen: unknown[] = []
  const { ask } = await serve(
    t,
    one(call => {
      seen.push(...['authorization', 'hasleader', 'host'].map(name => call.metadata(name)))
      call.onCancel = () => seen.push(call.isOver)
    }),
  )
  const headers = { Authorization: 'a.1', 'Grpc-Metadata-Hasleader': 'true', 'Grpc-Timeout': '1m' }
  t.equal(await ask('/v3/kv/range', '', headers), failure(504, 4, 'context deadline exceeded'))
  t.strictSame(seen, ['a.1', 'true', undefined, true])
})

t.test('a method that throws fails only its request', async t => {
  const thrown = [ERRORS.emptyKey, new Error('a bug')]
  const { ask, errors } = await serve(
    t,
    one(() => {
      throw thrown.shift()
    }),
  )
  t.equal(await ask('/v3/kv/range'), failure(400, 3, 'etcdserver: key is not provided'))
  t.match(await ask('/v3/kv/range'), /^500 /)
  t.match(errors.join(), /a bug/)
})

t.test('a stream takes its requests as the service asks for them, and ends with its error', async t => {
  const steps: string[] = []
  const { ask } = await serve(t, {
    takes: 'stream',
    open: call => ({
      message() {
        steps.push('message')
        call.pause()
        setImmediate(() => {
          steps.push('resume')
          call.send(NOTHING, ID_5)
          call.resume()
        })
      },
      ended: () => call.end(ERRORS.noLeader),
    }),
  })
  const error =
    '{"error":{"grpc_code":14,"http_code":503,"message":"etcdserver: no leader","http_status":"Service Unavailable","code":14}}\n'
  t.equal(await ask('/v3/lease/keepalive', '{}{}'), `200 ${'{"result":{"ID":"5"}}\n'.repeat(2)}${error}`)
  t.strictSame(steps, ['message', 'resume', 'message', 'resume'])
  t.equal(await ask('/v3/lease/keepalive'), `503 ${error}`)
})

t.test('a slow reader holds the service back, and hanging up cancels the call', async t => {
  const message = encode(RangeResponseSchema, { kvs: [{ value: new Uint8Array(30_000) }] })
  const [drained, cancelled] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  let sent = 0
  const { open } = await serve(
    t,
    one(call => {
      for (; !call.isFull && sent < 1000; sent++) call.send(message)
      call.onDrain = drained.resolve
      call.onCancel = cancelled.resolve
    }),
  )
  const response = await open('/v3/election/observe')
  t.ok(sent < 50, `${sent} messages filled it`)
  response.resume()
  await drained.promise
  response.destroy()
  await cancelled.promise
})

t.test('a large response arrives whole, in chunks', async t => {
  const kvs = Array.from({ length: 3000 }, (_, at) => ({
    version: BigInt(at + 1),
    value: Buffer.alloc(1500, at),
  }))
  const { open } = await serve(
    t,
    one(call => call.reply(encode(RangeResponseSchema, { kvs }))),
  )
  const response = await open('/v3/kv/range')
  t.equal(response.headers['transfer-encoding'], 'chunked')
  const expected = kvs.map(({ version, value }) => ({
    version: `${version}`,
    value: value.toString('base64'),
  }))
  t.equal((await text(response)) === JSON.stringify({ kvs: expected }), true)
})
