import { once } from 'node:events'
import { createServer, type ServerHttp2Stream } from 'node:http2'
import type { AddressInfo } from 'node:net'
import t, { type Test } from 'tap'
import { requestsOf } from '../requests.ts'
import { runCalls } from './calls.ts'

const PUTS = requestsOf('put', 10)
const SHAPE = { connections: 2, depth: 4 }
const HEADERS = { ':status': 200, 'content-type': 'application/grpc' }

type Answer = (stream: ServerHttp2Stream, number: number) => void

/** Node's server codes names with Huffman and keeps fields in its table, as the original does. */
async function serve(t: Test, answer: Answer): Promise<{ url: string; paths: string[] }> {
  const paths: string[] = []
  const server = createServer().listen(0, '127.0.0.1')
  server.on('stream', (stream, headers) => {
    const number = paths.push(headers[':path']!)
    stream.on('error', () => undefined)
    stream.resume().on('end', () => answer(stream, number))
  })
  t.teardown(() => server.close())
  await once(server, 'listening')
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, paths }
}

function succeed(stream: ServerHttp2Stream, bytes = 10, status = 0): void {
  stream.respond(HEADERS, { waitForTrailers: true })
  stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': status, 'x-other': stream.id }))
  stream.end(Buffer.alloc(bytes))
}

t.test('it makes as many calls as it counts, with more bytes than a window holds', async t => {
  const { url, paths } = await serve(t, stream => succeed(stream))
  const { count } = await runCalls(url, PUTS, { connections: 1, depth: 300 }, { count: 600 })
  t.strictSame([count, paths.length, new Set(paths)], [600, 600, new Set(['/etcdserverpb.KV/Put'])])
})

t.test('it stops after its time, and reads answers of several frames', async t => {
  const { url, paths } = await serve(t, stream => succeed(stream, 100_000))
  t.equal((await runCalls(url, requestsOf('range', 10), SHAPE, { seconds: 0.1 })).count, paths.length)
})

const FAULTS: [name: string, fault: Answer, error: RegExp][] = [
  ['a status after the message', stream => succeed(stream, 10, 14), /Put: a call ended with gRPC status 14/],
  [
    'a status alone',
    stream => stream.respond({ ...HEADERS, 'grpc-status': 9 }, { endStream: true }),
    /status 9/,
  ],
  ['no status', stream => stream.respond(HEADERS, { endStream: true }), /no status/],
  ['no message', stream => succeed(stream, 0), /only 0 bytes/],
  ['a reset', stream => stream.close(7), /reset with code 7/],
  ['GOAWAY', stream => stream.session!.goaway(11), /GOAWAY with code 11/],
]
for (const [name, fault, error] of FAULTS)
  t.test(`one call fails the load: ${name}`, async t => {
    const { url } = await serve(t, (stream, number) =>
      number === 30 ? fault(stream, number) : stream.destroyed || succeed(stream),
    )
    await t.rejects(runCalls(url, PUTS, SHAPE, { count: 60 }), error)
  })
