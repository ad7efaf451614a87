// The client port over TLS, split in two, behind a proxy, and before the member is ready.

import t from 'tap'
import { Auth } from '#lib/etcd/v3/generated/auth_pb.js'
import { Watch } from '#lib/etcd/v3/generated/watch_pb.js'
import type { V3Client } from '#lib/etcd/v3/host/client.ts'
import { bytesOf } from '#lib/etcd/v3/keys.ts'
import { testCertificate } from '../../lib/tls/certificates.ts'
import { ownAddress, ownFolder, Place, until } from '../lib/program.ts'
import { clientOf, get, outcomeOf, put, startOne, tlsFlags } from './lib.ts'

const RANGE = '{"key":"aw=="}'

async function enableAuth(client: V3Client): Promise<void> {
  await client.call(Auth.method.userAdd, { name: 'root', options: { noPassword: true } })
  await client.call(Auth.method.roleAdd, { name: 'root' })
  await client.call(Auth.method.userGrantRole, { user: 'root', role: 'root' })
  await client.call(Auth.method.authEnable, {})
}

t.test("a certificate names the user, but a proxy's certificate never does", async t => {
  const folder = await ownFolder(t)
  const { ca, cert, key } = testCertificate('root')
  const n1 = new Place('n1', folder, { client: 'https', tls: { ca, cert, key } })
  const flags = await tlsFlags(folder, 'n1', testCertificate('n1', { hosts: [n1.address] }))
  await n1.start(t, [...flags, '--client-cert-auth', '--tls-min-version=TLS1.3']).says('ready to serve')
  const root = clientOf(t, n1.clientUrl, { tls: { ca, cert, key } })
  await put(root, 'k', 'v')
  t.match(await n1.ask('POST', '/v3/kv/range', RANGE), { status: 200, body: '"value":"dg=="' })
  await enableAuth(root)
  t.equal(await get(root, 'k'), 'v')
  t.match(
    await outcomeOf(get(clientOf(t, n1.clientUrl, { tls: { ca } }), 'k')),
    /^14 /,
    'a client without one',
  )
  n1.tls = { ...n1.tls, maxVersion: 'TLSv1.2' }
  await t.rejects(n1.ask('GET', '/version'), /protocol version/)

  const startProxy = async (name: string) => {
    const place = new Place(`proxy-${name}`, folder)
    const flags = await tlsFlags(folder, place.name, testCertificate(name))
    await place.start(t, [...flags, '--proxy=on', `--initial-cluster=${n1.entry}`]).says('endpoints found')
    return place
  }
  const named = await startProxy('root')
  t.match(
    await outcomeOf(get(clientOf(t, named.clientUrl), 'k')),
    /^9 etcd proxy: the members require a client cert/,
  )
  t.equal((await named.ask('POST', '/v3/kv/range', RANGE)).status, 400)
  t.equal(await named.set('/v2', 'goes on'), 201)
  const nameless = await startProxy('')
  t.equal(await outcomeOf(get(clientOf(t, nameless.clientUrl), 'k')), '3 etcdserver: user name is empty')
})

t.test('a proxy passes gRPC and JSON on, unless it is read-only or has no member', async t => {
  const { place: n1, program, client: direct } = await startOne(t)
  const [proxy, reader] = ['on', 'readonly'].map(mode => new Place(mode, n1.folder)) as [Place, Place]
  for (const place of [proxy, reader])
    await place.start(t, [`--proxy=${place.name}`, `--initial-cluster=${n1.entry}`]).says('endpoints found')
  const client = clientOf(t, proxy.clientUrl)
  const watch = await client.stream(Watch.method.watch)
  watch.send({ requestUnion: { case: 'createRequest', value: { key: bytesOf('k'), startRevision: 1n } } })
  await watch.next()
  await put(client, 'k', 'v'.repeat(1_000_000))
  t.equal((await watch.next())!.events[0]!.kv!.value.length, 1_000_000)
  await put(direct, 'k', 'v')
  t.match(await proxy.ask('POST', '/v3/kv/range', RANGE), { status: 200, body: '"value":"dg=="' })
  t.match(await outcomeOf(put(clientOf(t, reader.clientUrl), 'k')), /^9 etcd proxy: a read-only proxy/)

  await watch.next()
  await program.kill()
  t.match(await outcomeOf(watch.next()), /^14 /)
  t.equal(await outcomeOf(get(client, 'k')), '14 etcd proxy: zero endpoints currently available')
  await n1.start(t, []).says('ready to serve')
  t.equal(await until('the member behind the proxy', () => get(client, 'k')), 'v')
})

t.test('HTTP can have a port of its own, and the gateway can be off', async t => {
  const httpUrl = `http://${ownAddress()}:2379`
  const { place, client } = await startOne(t, [
    `--listen-client-http-urls=${httpUrl}`,
    '--enable-grpc-gateway=false',
  ])
  t.equal(await put(client, 'k'), 2n)
  t.equal((await place.ask('GET', '/version')).status, 505)
  t.equal((await fetch(`${httpUrl}/version`)).status, 200)
  t.equal((await fetch(`${httpUrl}/v3/kv/range`, { method: 'POST', body: RANGE })).status, 404)
  t.not(await outcomeOf(get(clientOf(t, httpUrl), 'k')), 'ok')
})

t.test('a member without a quorum is alive, and serves its early callers once it has one', async t => {
  const folder = await ownFolder(t)
  const [n1, n2] = [new Place('n1', folder), new Place('n2', folder)]
  const flags = [`--initial-cluster=${n1.entry},${n2.entry}`]
  await n1.start(t, flags).says('starting member')
  const early = outcomeOf(get(clientOf(t, n1.clientUrl), 'k'))
  t.strictSame(await n1.ask('GET', '/livez'), { status: 200, body: 'ok\n' })
  t.equal((await n1.ask('GET', '/health?serializable=true')).status, 200)
  n2.start(t, flags)
  t.equal(await early, 'ok')
})
