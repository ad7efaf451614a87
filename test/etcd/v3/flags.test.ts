// The flags of v3 act in a real process.

import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { connect as connectHttp2 } from 'node:http2'
import { connect } from 'node:net'
import { join } from 'node:path'
import t from 'tap'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { bytesOf } from '#lib/etcd/v3/keys.ts'
import { ownFolder, until } from '../lib/program.ts'
import { b64, CHEAP, enableAuth, logIn, must, outcome } from '../v3-users/members.ts'
import { outcomeOf, put, startOne } from './lib.ts'

const PREFACE = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0'
const PING_HEAD = '\0\0\x08\x06\0\0\0\0\0'

const keyFile = join(await ownFolder(t), 'jwt.pem')
const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
await writeFile(keyFile, privateKey.export({ type: 'pkcs8', format: 'pem' }))
const flags = [
  ...CHEAP,
  `--auth-token=jwt,priv-key=${keyFile},sign-method=ES256,ttl=10m`,
  '--auto-compaction-retention=300ms',
  '--experimental-initial-corrupt-check',
]
const { place, program, client } = await startOne(t, flags)

t.test('history older than the retention is compacted', async t => {
  const revision = await put(client, 'k', 'old')
  await put(client, 'k', 'new')
  const old = () => outcomeOf(client.call(KV.method.range, { key: bytesOf('k'), revision }))
  await until('the compaction', async () => (await old()) !== 'ok')
  t.equal(await old(), '11 etcdserver: mvcc: required revision has been compacted')
})

t.test('a client that pings too often is sent away', async t => {
  const session = connectHttp2(place.clientUrl).on('error', () => {})
  t.teardown(() => session.destroy())
  await once(session, 'connect')
  const goaway = once(session, 'goaway')
  for (let count = 0; count < 5; count++) session.ping(() => {})
  t.equal(String((await goaway)[2]), 'too_many_pings')
})

t.test('a JWT outlives a restart', async t => {
  await enableAuth(place)
  const token = await logIn(place, 'ann')
  t.match(JSON.parse(Buffer.from(token.split('.')[1]!, 'base64url').toString()), { username: 'ann' })
  await must(place, 'kv/put', { key: b64('a') }, token)
  await program.kill()
  const pings = ['--grpc-keepalive-interval=100ms', '--grpc-keepalive-timeout=100ms']
  await place.start(t, [...flags, ...pings]).says('ready to serve')
  t.equal(await outcome(place, 'kv/range', { key: b64('a') }, token), 'ok')
  t.equal(await outcome(place, 'kv/range', { key: b64('k') }, token), 'permission denied')

  await t.test('and a client that does not answer a ping is dropped', async t => {
    const socket = connect(2379, place.address).setEncoding('latin1')
    socket.write(PREFACE, 'latin1')
    t.match((await socket.toArray()).join(''), PING_HEAD)
  })
})

t.test('a member that holds v3 data loads the API before a client asks', async t => {
  const { place, program, client } = await startOne(t)
  const isLoaded = async () => (await place.ask('GET', '/metrics')).body.includes('grpc_server_started_total')
  t.equal(await isLoaded(), false)
  await put(client, 'a')
  client.close()
  await program.kill()
  await place.start(t, []).says('ready to serve client requests')
  t.ok(await until('the API', isLoaded))
})
