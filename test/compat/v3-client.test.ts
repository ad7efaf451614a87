// Our client of the v3 API against the original server, through a relay that can cut its connections.

import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import t, { type Test } from 'tap'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { Auth } from '#lib/etcd/v3/generated/auth_pb.js'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { Lease } from '#lib/etcd/v3/generated/lease_pb.js'
import { V3Client, type V3ClientOptions } from '#lib/etcd/v3/host/client.ts'
import { Election, observe } from '#lib/etcd/v3/host/election.ts'
import { Session } from '#lib/etcd/v3/host/lease.ts'
import { Mutex } from '#lib/etcd/v3/host/mutex.ts'
import { Watcher } from '#lib/etcd/v3/host/watch.ts'
import { bytesOf, prefixRange, textOf } from '#lib/etcd/v3/keys.ts'
import { patience } from '../lib/pace.ts'
import { findOriginalsV3 } from './lib/programs.ts'
import { startServer } from './lib/server.ts'

t.setTimeout(patience(60_000))
const flags = ['--enable-v2', '--bcrypt-cost=4', '--max-request-bytes=100000']
const server = await startServer((await findOriginalsV3()).server, flags)
t.teardown(() => server.stop())

function clientOf(t: Test, options: Partial<V3ClientOptions> = {}): V3Client {
  const client = new V3Client({ endpoints: [server.client], timeoutMs: patience(5_000), ...options })
  t.teardown(() => client.close())
  return client
}

/** A client whose connections go through a relay. While it is cut, the relay takes none. */
async function relayed(t: Test, options: Partial<V3ClientOptions> = {}) {
  const sockets: Socket[] = []
  let isCut = false
  const relay = createServer(socket => {
    if (isCut) return void socket.destroy()
    const other = connect(Number(new URL(server.client).port), '127.0.0.1')
    sockets.push(socket, other)
    for (const end of [socket, other]) end.on('error', () => undefined)
    socket.pipe(other).pipe(socket)
  })
  await once(relay.listen(0, '127.0.0.1'), 'listening')
  const cut = (is: boolean): void => {
    isCut = is
    for (const socket of sockets.splice(0)) socket.destroy()
  }
  t.teardown(() => {
    cut(true)
    relay.close()
  })
  const freeze = (): void => {
    for (const socket of sockets) socket.unpipe()
  }
  return {
    cut,
    freeze,
    client: clientOf(t, { ...options, endpoints: [`127.0.0.1:${(relay.address() as AddressInfo).port}`] }),
  }
}

const direct = clientOf(t)
const put = (key: string, value = '', client = direct) =>
  client.call(KV.method.put, { key: bytesOf(key), value: bytesOf(value) })

t.test('a watch misses and repeats nothing across lost connections, and ends at a compaction', async t => {
  const { client, cut } = await relayed(t)
  const watcher = new Watcher(client, { ...prefixRange('w/'), fragment: true })
  const answers = watcher[Symbol.asyncIterator]()
  const keys = async () => (await answers.next()).value.events.map(({ kv }) => textOf(kv!.key))
  t.equal((await answers.next()).value.created, true)
  cut(true)
  await put('w/1')
  cut(false)
  t.strictSame(await keys(), ['w/1'], 'before its first event')
  cut(true)
  const large = Array.from({ length: 12 }, (_, index) => `w/large${index}`)
  for (const key of large) await put(key, 'x'.repeat(90_000))
  cut(false)
  t.strictSame(await keys(), large, 'fragments are joined')
  const { header } = await put('other')
  await direct.call(KV.method.compact, { revision: header!.revision })
  watcher.requestProgress()
  t.equal((await answers.next()).value.header!.revision, header!.revision)
  cut(false)
  await put('w/2')
  t.strictSame(await keys(), ['w/2'], 'from the progress answer, which is past the compaction')
  cut(true)
  await put('w/3')
  await direct.call(KV.method.compact, { revision: (await put('w/4')).header!.revision })
  cut(false)
  await t.rejects(keys(), { name: 'WatchCancelledError', message: ERRORS.compacted.message })
})

t.test('a ping finds a connection that has gone silent, and the watch goes on', async t => {
  const { client, freeze } = await relayed(t, { keepAliveTimeoutMs: 100 })
  const failures: string[] = []
  const watcher = new Watcher(
    client,
    { key: bytesOf('p') },
    { onRetry: error => failures.push(error.message) },
  )
  const answers = watcher[Symbol.asyncIterator]()
  await answers.next()
  freeze()
  await put('p')
  t.equal((await answers.next()).value.events.length, 1)
  t.match(failures, [/keepalive ping failed/])
})

t.test('a mutex has one holder at a time', async t => {
  const log: string[] = []
  const fences: bigint[] = []
  const hold = async (): Promise<void> => {
    const session = await Session.open(direct, 60)
    const mutex = new Mutex(session, 'm')
    fences.push(await mutex.lock())
    log.push('in')
    await put('work')
    log.push('out')
    await mutex.unlock()
    await session.close()
  }
  await Promise.all([hold(), hold(), hold()])
  t.strictSame(log, ['in', 'out', 'in', 'out', 'in', 'out'])
  t.ok(fences[0]! < fences[1]! && fences[1]! < fences[2]!)
})

t.test(
  'a waiter that gives up leaves the queue, and one whose lease is gone does not get the lock',
  async t => {
    const [first, second] = [await Session.open(direct, 60), await Session.open(direct, 60)]
    await new Mutex(first, 'q').lock()
    const changes = new Watcher(direct, prefixRange('q/'))[Symbol.asyncIterator]()
    await changes.next()
    const impatient = new AbortController()
    const given = t.rejects(new Mutex(second, 'q').lock(impatient.signal), { message: 'context canceled' })
    await changes.next()
    impatient.abort()
    await given
    t.equal((await changes.next()).value.events[0]!.type, 1)
    const expired = t.rejects(new Mutex(second, 'q').lock(), { name: 'SessionExpiredError' })
    await changes.next()
    await direct.call(Lease.method.leaseRevoke, { ID: second.lease })
    await first.close()
    await expired
    await second.close()
  },
)

t.test('a leader that is cut off learns it, while a session that is renewed outlives it', async t => {
  const { client, cut } = await relayed(t)
  const [steady, lost] = [await Session.open(direct, 3), await Session.open(client, 3)]
  const leaders = observe(direct, 'e')
  const leader = async () => textOf((await leaders.next()).value.kv.value)
  const [one, two] = [new Election(lost, 'e'), new Election(steady, 'e')]
  const seen = leader()
  await one.campaign('one')
  t.equal(await seen, 'one')
  await t.rejects(two.proclaim('early'), /not leader/)
  await one.proclaim('uno')
  t.equal(await leader(), 'uno')
  cut(true)
  await two.campaign('two')
  if (!lost.ended.aborted) await once(lost.ended, 'abort')
  t.equal(lost.ended.reason.message, 'context deadline exceeded')
  t.equal(await leader(), 'two')
  await steady.close()
})

t.test('a client logs in when authentication is turned on, and again when its token is void', async t => {
  const root = clientOf(t, { credentials: { username: 'root', password: 'p' } })
  await root.call(Auth.method.userAdd, { name: 'root', password: 'p' })
  await root.call(Auth.method.userGrantRole, { user: 'root', role: 'root' })
  await root.call(Auth.method.authEnable, {})
  await t.rejects(put('a'), { message: ERRORS.userEmpty.message })
  await t.resolves(put('a', '', root))
  const voidToken = () => root.call(Auth.method.userChangePassword, { name: 'root', password: 'p' })
  await voidToken()
  await t.resolves(put('a', '', root))
  await voidToken()
  t.equal((await new Watcher(root, { key: bytesOf('a') })[Symbol.asyncIterator]().next()).value.created, true)
  const wrong = clientOf(t, { credentials: { username: 'root', password: 'x' } })
  await t.rejects(put('a', '', wrong), { message: ERRORS.authFailed.message })
})
