// One member serves v3 beside v2 on one port.

import t from 'tap'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { Lease } from '#lib/etcd/v3/generated/lease_pb.js'
import { Lock } from '#lib/etcd/v3/generated/lock_pb.js'
import { Watch } from '#lib/etcd/v3/generated/watch_pb.js'
import { bytesOf, textOf } from '#lib/etcd/v3/keys.ts'
import { until } from '../lib/program.ts'
import { get, outcomeOf, put, startOne } from './lib.ts'

const { place, program, client } = await startOne(t)
const metrics = async () => (await place.ask('GET', '/metrics')).body.split('\n')

t.test('the services are not loaded before their first client', async t => {
  const lines = await metrics()
  t.ok(lines.includes('etcd_server_quota_backend_bytes 2.147483648e+09'))
  t.strictSame(
    lines.filter(line => line.startsWith('grpc_')),
    [],
  )
})

t.test('gRPC and JSON share their keys, and v2 has its own', async t => {
  const first = await place.ask('POST', '/v3beta/kv/put', '{"key":"YQ==","value":"MQ=="}')
  t.match(first, { status: 200, body: '"revision":"2"' })
  t.equal(await get(client, 'a'), '1')
  t.equal(await put(client, '/a', 'v3'), 3n)
  t.equal(await place.set('/a', 'v2'), 201)
  t.strictSame([await get(client, '/a'), await place.get('/a')], ['v3', 'v2'])
  const lines = await metrics()
  for (const line of [
    'etcd_mvcc_put_total 2',
    'etcd_debugging_mvcc_current_revision 3',
    'grpc_server_handled_total{grpc_code="OK",grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"} 2',
  ])
    t.ok(lines.includes(line), line)
})

t.test('a watch without events answers a progress request, and then gets its event', async t => {
  const watch = await client.stream(Watch.method.watch, { requiresLeader: true })
  watch.send({ requestUnion: { case: 'createRequest', value: { key: bytesOf('w') } } })
  t.equal((await watch.next())!.created, true)
  const revision = await put(client, 'other')
  watch.send({ requestUnion: { case: 'progressRequest', value: {} } })
  const progress = (await watch.next())!
  t.strictSame([progress.watchId, progress.header!.revision, progress.events], [-1n, revision, []])
  await put(client, 'w', 'seen')
  t.equal(textOf((await watch.next())!.events[0]!.kv!.value), 'seen')
  watch.cancel()
})

t.test('the probes', async t => {
  const bodyOf = async (path: string) => (await place.ask('GET', path)).body
  t.equal(await bodyOf('/livez'), 'ok\n')
  t.equal(
    await bodyOf('/readyz?verbose&exclude=data_corruption'),
    '[+]serializable_read ok\n[+]linearizable_read ok\n[+]non_learner ok\nok\n',
  )
  t.equal(await bodyOf('/livez/linearizable_read'), '404 page not found\n')
  t.equal(await bodyOf('/health?serializable=true'), '{"health":"true"}')
})

t.test('a stop ends watches and waiting locks, and the keys are there after it', async t => {
  const name = bytesOf('lock')
  await client.call(Lock.method.lock, { name })
  const { ID } = await client.call(Lease.method.leaseGrant, { TTL: 600n })
  const watch = await client.stream(Watch.method.watch)
  const ends = Promise.all([
    outcomeOf(client.call(Lock.method.lock, { name, lease: ID })),
    outcomeOf(watch.next()),
  ])
  const key = bytesOf(`lock/${ID.toString(16)}`)
  await until('the waiter', async () => (await client.call(KV.method.range, { key })).count === 1n)
  program.signal('SIGTERM')
  t.strictSame(await ends, Array(2).fill('14 etcdserver: server stopped'))
  t.equal(await program.ended(), 'SIGTERM')
  await place.start(t, []).says('ready to serve client requests')
  t.equal(await get(client, 'w'), 'seen')
})
