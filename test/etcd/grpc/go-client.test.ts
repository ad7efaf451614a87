// Go's gRPC client, in the original's etcdctl, against a toy service on our server.

import { execFile, spawn } from 'node:child_process'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { create, fromBinary, toBinary } from '@bufbuild/protobuf'
import t, { type Test } from 'tap'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { Watch } from '#lib/etcd/v3/generated/watch_pb.js'
import type { Call, Method } from '#lib/grpc/call.ts'
import { GrpcServer } from '#lib/grpc/host/server.ts'
import type { ServerOptions } from '#lib/http/host/server.ts'
import { FRAME } from '#lib/http2/frame.ts'
import { PREFACE } from '#lib/http2/reader.ts'
import { findOriginalsV3 } from '../../compat/lib/programs.ts'
import { cutFrames } from '../../lib/grpc/frames.ts'
import { serveToy } from '../../lib/grpc/toy.ts'
import { testCertificate } from '../../lib/tls/certificates.ts'

const { etcdctl } = await findOriginalsV3()
const LARGE = Array.from({ length: 250_000 }, (_, n) => n).join()
const encode = (schema, fields) => toBinary(schema, create(schema, { header: {}, ...fields }))

/** `serve` runs a store of one value, whose watch reports what the test gives to `tell`. */
async function serve(t: Test, http: Partial<ServerOptions> = {}, messageBytesMax = 2 * 1024 * 1024) {
  const { put, range } = KV.method
  const { output } = Watch.method.watch
  const seen = { names: [] as unknown[], input: [] as Buffer[], value: new Uint8Array() as Uint8Array }
  const watching = Promise.withResolvers<Call>()
  const store = (request: Uint8Array, call: Call): void => {
    seen.value = fromBinary(put.input, request).value
    seen.names.push(call.peer?.clientCertificate?.commonName)
    call.reply(encode(put.output, {}))
  }
  const read = (_: Uint8Array, call: Call): void =>
    call.reply(encode(range.output, { kvs: [{ value: seen.value }] }))
  const watch = (call: Call) => ({
    message(): void {
      call.send(encode(output, { created: true }))
      watching.resolve(call)
    },
    ended() {},
  })
  const errors: string[] = []
  const onError = (error: Error) => void errors.push(error.message)
  const grpc = new GrpcServer({ limits: { messageBytesMax }, onError })
  grpc.open(
    new Map<string, Method>([
      ['/etcdserverpb.KV/Put', { takes: 'one', run: store }],
      ['/etcdserverpb.KV/Range', { takes: 'one', run: read }],
      ['/etcdserverpb.Watch/Watch', { takes: 'stream', open: watch }],
    ]),
  )
  const http2 = async () => ({
    serve: (socket, idleMs) =>
      grpc.serve(
        socket.on('data', bytes => seen.input.push(bytes)),
        idleMs,
      ),
  })
  const { port } = await serveToy(t, { ...http, http2, onError })
  const tell = async (key: string) =>
    (await watching.promise).send(encode(output, { events: [{ kv: { key: Buffer.from(key) } }] }))
  return { seen, errors, tell, endpoints: `--endpoints=${http.tls ? 'https' : 'http'}://127.0.0.1:${port}` }
}

/** `run` returns the output of etcdctl, or its error. */
function run(args: string[], input = ''): Promise<string> {
  return new Promise(done => {
    const child = execFile(etcdctl, args, { maxBuffer: 1 << 24, env: {} }, (error, out, err) =>
      done(error ? err : out),
    )
    child.stdin?.end(input)
  })
}

t.test('large messages both ways, and errors', async t => {
  const { endpoints, errors } = await serve(t, {}, LARGE.length + 100)
  t.equal(await run([endpoints, 'put', 'k'], LARGE), 'OK\n')
  t.ok((await run([endpoints, 'get', 'k', '--print-value-only'])) === `${LARGE}\n`)
  t.match(
    await run([endpoints, 'put', 'k'], LARGE + 'x'.repeat(100)),
    /code = ResourceExhausted desc = grpc: received message larger than max/,
  )
  t.match(
    await run([endpoints, 'del', 'k']),
    'code = Unimplemented desc = unknown method DeleteRange for service etcdserverpb.KV',
  )
  t.strictSame(errors, [])
})

t.test('its pings after answers are welcome', async t => {
  const { endpoints, errors, seen, tell } = await serve(t)
  const child = spawn(etcdctl, [endpoints, 'watch', 'k'], { env: {}, stdio: ['ignore', 'pipe', 'inherit'] })
  t.teardown(() => child.kill())
  let count = 0
  await tell('key')
  for await (const line of createInterface(child.stdout)) {
    if (line !== 'key') continue
    if (++count === 200 || errors.length > 0) break
    await tell('key')
  }
  const pings = cutFrames(Buffer.concat(seen.input).subarray(PREFACE.length)).filter(
    ({ type }) => type === FRAME.ping,
  )
  t.ok(pings.length > 10, `${pings.length} pings`)
  t.strictSame([count, errors], [200, []])
})

t.test('TLS, with and without the certificate that the server demands', async t => {
  const { endpoints, errors, seen } = await serve(t, {
    tls: { ...testCertificate('server'), requestCert: true },
  })
  const folder = await mkdtemp(join(tmpdir(), 'orlop-grpc-'))
  t.teardown(() => rm(folder, { recursive: true }))
  for (const [name, pem] of Object.entries(testCertificate('alice'))) await writeFile(join(folder, name), pem)
  const stranger = [endpoints, `--cacert=${folder}/ca`]
  const alice = [...stranger, `--cert=${folder}/cert`, `--key=${folder}/key`]
  t.equal(await run([...alice, 'put', 'k'], LARGE), 'OK\n')
  t.ok((await run([...alice, 'get', 'k', '--print-value-only'])) === `${LARGE}\n`)
  t.match(await run([...stranger, '--command-timeout=1500ms', 'put', 'k', 'v']), /^Error: /m)
  t.strictSame(seen.names, ['alice'])
  t.match(errors, [/client didn't provide a certificate/])
  t.ok(errors.length < 8, `it has tried ${errors.length} times`)
})
