// etcdctl without ETCDCTL_API against our server: docs/etcdctl.md, "Which API".

import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { createServer as createHttp } from 'node:http'
import { createServer as createHttp2 } from 'node:http2'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { ownClient, runLine } from '../compat/lib/client.ts'
import type { Answer } from '../compat/lib/script.ts'
import { patience } from '../lib/pace.ts'
import { startOne } from './v3/lib.ts'

const MAIN = join(import.meta.dirname, '../../daemons/etcdctl/main.ts')
t.setTimeout(patience(60_000))
const { place } = await startOne(t, ['--bcrypt-cost=4'])

const run = (line: string, env: Record<string, string> = { ETCDCTL_ENDPOINTS: place.clientUrl }) =>
  runLine(ownClient, line, env)
const says = (out: string): Answer => ({ out, err: '', status: 0 })

/** A watch does not say when it has begun, so the change is made until the watch ends. */
async function watched(watch: string, change: string): Promise<Answer> {
  let answer: Answer | undefined
  const watching = run(watch).then(result => (answer = result))
  while (answer === undefined) await run(change)
  return await watching
}

t.test('put and set each have their get', async t => {
  t.strictSame(await run('put foo bar'), says('OK\n'))
  t.strictSame(await run('get foo'), says('foo\nbar\n'))
  t.strictSame(await run('set /message Hello'), says('Hello\n'))
  t.strictSame(await run('get /message'), says('Hello\n'))
  t.strictSame(await run('get /message -w simple'), says(''))
  t.strictSame(await run('ETCDCTL_API=3 get /message'), says(''))
  await run('set foo old')
  t.strictSame(await run('get foo'), says('foo\nbar\n'), "a key in both is v3's")
  t.strictSame(await run('get --quorum foo'), says('old\n'))
  t.strictSame(await run('ETCDCTL_API=2 get foo'), says('old\n'))
  const missing = await run('get /missing')
  t.strictSame(missing, await run('ETCDCTL_API=2 get /missing'))
  t.equal(missing.status, 4)
})

t.test("v2's variables count for v3, and a flag beats its variable unless ETCDCTL_API is 3", async t => {
  t.strictSame(await run('get foo', { ETCDCTL_PEERS: place.clientUrl }), says('foo\nbar\n'))
  t.strictSame(await run('del absent', { ETCDCTL_PEERS: place.clientUrl }), says('0\n'))
  const line = `--endpoints ${place.clientUrl} get foo`
  t.strictSame(await run(line, { ETCDCTL_ENDPOINTS: '127.0.0.1:1' }), says('foo\nbar\n'))
  t.match(await run(`ETCDCTL_API=3 ${line}`), { status: 1, err: /conflicting environment variable/ })
  t.match(await run('ETCDCTL_API=4 ls'), { status: 1, err: /unsupported API version "4"/ })
})

t.test('a watch sees both', async t => {
  t.strictSame(await watched('watch /w', 'set /w two'), says('two\n'))
  t.match(await watched('$^3 watch /w', 'put /w three'), {
    out: /^(PUT\n\/w\nthree\n)+$/,
    err: /^$/,
    status: 0,
  })
})

t.test('members stay with v2 until a flag decides', async t => {
  t.match((await run('member list')).out, /^\w+: name=n1 .* isLeader=true\n$/)
  t.match((await run('member list -w simple')).out, /^\w+, started, n1, /)
})

/** `behind` puts a relay before the server, which hands connections of HTTP/2 to `serve`. */
async function behind(t: Test, serve: (socket: Socket) => void): Promise<Record<string, string>> {
  const relay = createServer(socket => {
    socket.on('error', () => undefined)
    socket.once('readable', () => {
      const first = socket.read()
      socket.unshift(first)
      if (String(first).startsWith('PRI')) return serve(socket)
      socket.pipe(connect(2379, place.address).on('error', () => undefined)).pipe(socket)
    })
  })
  await once(relay.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => void relay.close())
  return { ETCDCTL_ENDPOINTS: `http://127.0.0.1:${(relay.address() as AddressInfo).port}` }
}

t.test('without v3, get is that of v2', async t => {
  const { code, message } = ERRORS.notCapable
  const incapable = createHttp2().on('stream', stream =>
    stream.respond({ 'grpc-status': code, 'grpc-message': message }, { endStream: true }),
  )
  const servers: Record<string, (socket: Socket) => void> = {
    'HTTP/1.1 only': socket => socket.resume().end('HTTP/1.1 400 Bad Request\r\n\r\n'),
    'not capable': socket => incapable.emit('connection', socket),
  }
  for (const [name, serve] of Object.entries(servers)) {
    const env = await behind(t, serve)
    t.strictSame(await run('get foo', env), says('old\n'), name)
    t.strictSame(await run('get /missing', env), await run('ETCDCTL_API=2 get /missing', env), name)
  }
  const silent = { ...(await behind(t, socket => socket.resume())), ETCDCTL_DIAL_TIMEOUT: '1h' }
  t.match(await run('get foo', silent), { out: /^old\n$/, err: /v3 API did not answer in time/, status: 0 })
})

t.test('v2 has answered before the member is made to load v3', async t => {
  const events: string[] = []
  const slow = createHttp((request, response) => {
    if (!request.url.startsWith('/v2/keys')) return void response.writeHead(404).end()
    setTimeout(() => {
      events.push('v2 answers')
      response.setHeader('content-type', 'application/json')
      response.end(JSON.stringify({ action: 'get', node: { key: '/foo', value: 'late' } }))
    }, 2200)
  }).on('clientError', (_, socket) => {
    events.push('v3 asks')
    socket.end('HTTP/1.1 400 Bad Request\r\n\r\n')
  })
  await once(slow.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => void slow.close())
  const ETCDCTL_ENDPOINTS = `http://127.0.0.1:${(slow.address() as AddressInfo).port}`
  const answer = await run('get foo', { ETCDCTL_ENDPOINTS, ORLOP_TIME_FACTOR: '10' })
  t.strictSame(answer, says('late\n'), 'a time factor lets it take more than 2 s')
  t.strictSame([...new Set(events)], ['v2 answers', 'v3 asks'])
})

t.test('v3 is loaded only by a line that needs it', t => {
  const loadsV3 = (...words: string[]): boolean => {
    const hook = `import { registerHooks } from 'node:module'
      registerHooks({ load: (url, context, next) => (url.includes('/v3/') && process.exit(99), next(url, context)) })`
    const flags = ['--import', `data:text/javascript,${encodeURIComponent(hook)}`]
    return spawnSync(process.execPath, [...flags, MAIN, ...words], { env: {} }).status === 99
  }
  t.strictSame([loadsV3('--version'), loadsV3('version')], [false, true])
  t.end()
})

t.test("v3's authentication leaves the keys of v2 open, and says so", async t => {
  await run('ETCDCTL_API=3 user add root:secret')
  t.match(await run('ETCDCTL_API=3 auth enable'), { status: 0, err: /v2 API are still open.*ETCDCTL_API=2/ })
  t.strictSame(await run('get /message'), says('Hello\n'))
  t.match(await run('get /missing'), { status: 4, err: /Key not found.*\n.*v3 API .*user name is empty\n$/ })
  t.strictSame(await run('ETCDCTL_USER=root:secret get foo'), says('foo\nbar\n'))
  t.match(await run('--user root:secret user grant-role joe root'), { status: 1, err: /set ETCDCTL_API=3/ })
})

t.test('help teaches both', async t => {
  t.match(
    (await run('--help')).out,
    /etcdctl put foo bar.*COMMANDS OF V3:\n {3}put .*COMMANDS OF V2:.* {3}set /s,
  )
  t.match((await run('help get')).out, /--prefix.*--quorum/s)
  t.match((await run('lease grant --help')).out, /^NAME:\n {3}etcdctl lease grant - /)
})
