// The parts of KeyStore that only its v3 back end has, on our etcd and on the original.

import { execFileSync } from 'node:child_process'
import t, { type Test } from 'tap'
import { EtcdError } from '#lib/etcd/errors.ts'
import { nextEvents } from '#lib/etcd/store.ts'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { Lease } from '#lib/etcd/v3/generated/lease_pb.js'
import { V3Client } from '#lib/etcd/v3/host/client.ts'
import { bytesOf } from '#lib/etcd/v3/keys.ts'
import { V3KeyStore } from '#lib/etcd/v3/store/host/store.ts'
import { leaseId } from '#lib/etcd/v3/store/lease-id.ts'
import { until } from '../etcd/lib/program.ts'
import { codeOf, connect, linesOf, Relay, startOurs } from '../lib/etcd/key-store.ts'
import { OriginalCluster } from '../lib/etcd/original.ts'
import { patience } from '../lib/pace.ts'
import { findOriginalsV3 } from './lib/programs.ts'

t.setTimeout(patience(120_000))
const flags = ['--max-txn-ops=100', '--max-request-bytes=200000']
const [ours, original] = await Promise.all([startOurs(t, flags), OriginalCluster.start(t, { flags })])
const { etcdctl } = await findOriginalsV3()
const ALL = { recursive: true, quorum: true }

function onEach(
  title: string,
  check: (t: Test, scene: Awaited<ReturnType<typeof sceneOf>>) => Promise<void>,
): void {
  t.test(title, async t => {
    t.jobs = 2
    const servers = Object.entries({ ours, original: original.endpoints })
    await Promise.all(
      servers.map(([name, endpoints]) => t.test(name, async t => check(t, await sceneOf(t, endpoints)))),
    )
  })
}

async function sceneOf(t: Test, endpoints: string[]) {
  const calls: string[] = []
  const trace = (line: string) => calls.push(line.slice(line.lastIndexOf('/') + 1))
  const { keys } = await connect(t, 3, endpoints, { trace })
  const { keys: other } = await connect(t, 3, endpoints)
  const raw = new V3Client({ endpoints, timeoutMs: patience(5_000) })
  t.teardown(() => raw.close())
  const leaseOf = async (key: string) =>
    (await raw.call(KV.method.range, { key: bytesOf(key) })).kvs[0]!.lease
  return { endpoints, keys, other, raw, calls, leaseOf }
}

onEach(
  'keys that live with another go in its revision, and cannot keep it alive',
  async (t, { keys, other }) => {
    const options = { livesWith: '/l/owner' }
    await t.rejects(keys.set('/l/a', '', options), { code: 100, about: '/l/owner' })
    await other.create('/l/owner', '', { ttlSeconds: 3 })
    await keys.setAll!(['/l/a', '/l/b', '/l/own'].map(key => ({ key, value: 'x', options })))
    const { index } = await keys.refresh('/l/own', 3)
    const expired = nextEvents(keys.watch('/l', { afterIndex: index, recursive: true }))
    await until('the expiry', async () => {
      await keys.refresh('/l/own', 3)
      return (await codeOf(keys.get('/l/owner', ALL))) === 100 || undefined
    })
    t.strictSame((await expired).map(({ node }) => node.key).sort(), ['/l/a', '/l/b', '/l/owner'])
    t.strictSame(linesOf((await keys.get('/l', ALL)).node), ['own=x'])
    t.equal(await codeOf(keys.set('/l/a', '', options)), 100, 'the lease that was known is gone')
    // Its expiry would add a revision while a later test counts them.
    await keys.delete('/l/own')
  },
)

onEach('leases are kept, followed and not left behind', async (t, { keys, other, raw, calls, leaseOf }) => {
  const long = { ttlSeconds: 600 }
  await keys.create('/k/owner', 'me', long)
  const first = await leaseOf('/k/owner')
  calls.length = 0
  await keys.refresh('/k/owner', 600, { prevValue: 'me' })
  await keys.set('/k/a', '', { livesWith: '/k/owner' })
  t.strictSame(calls.splice(0), ['LeaseKeepAlive', 'Txn', 'Txn'])
  await other.set('/k/owner', 'you', long)
  t.equal(await leaseOf('/k/owner'), first)
  for (const _ of [1, 2]) t.equal(await codeOf(keys.refresh('/k/owner', 600, { prevValue: 'me' })), 101)
  t.strictSame(calls, ['LeaseKeepAlive', 'Txn', 'Txn'], "a former owner stops renewing its successor's lease")
  await keys.set('/k/a', '', { livesWith: '/k/owner' })
  await other.delete('/k/owner')
  await other.create('/k/owner', 'new', long)
  await keys.set('/k/b', '', { livesWith: '/k/owner' })
  t.not(await leaseOf('/k/b'), first)
  t.equal(await leaseOf('/k/b'), await leaseOf('/k/owner'))
  const lasting = async () => (await raw.call(Lease.method.leaseLeases, {})).leases.map(({ ID }) => ID)
  const before = await lasting()
  t.equal(await codeOf(keys.create('/k/owner', 'late', long)), 105)
  t.strictSame(
    (await lasting()).filter(id => !before.includes(id)),
    [],
  )
  t.equal(await codeOf(keys.set('/k/dir', '', { dir: true, ...long })), 209)
})

onEach('a lease that a copy has shortened is replaced', async (t, { keys, raw, leaseOf }) => {
  const renewals = {
    '/c/set': (key: string) => keys.set(key, 'me', { ttlSeconds: 600 }),
    '/c/refresh': (key: string) => keys.refresh(key, 600, { prevValue: 'me' }),
  }
  for (const [key, renew] of Object.entries(renewals)) {
    const { ID } = await raw.call(Lease.method.leaseGrant, { ID: leaseId(key, 600, 1), TTL: 100n })
    await raw.call(KV.method.put, { key: bytesOf(key), value: bytesOf('me'), lease: ID })
    await renew(key)
    const { grantedTTL } = await raw.call(Lease.method.leaseTimeToLive, { ID: await leaseOf(key) })
    t.equal(grantedTTL, 600n, key)
  }
})

onEach('a bulk finds the limits of the cluster', async (t, { keys }) => {
  const sizes = [...Array(130).fill(1), 150_000, 150_000, 250_000, 900_000, 1]
  const answers = await keys.setAll!(sizes.map((size, at) => ({ key: `/b/${at}`, value: 'x'.repeat(size) })))
  t.strictSame(
    answers!.map(answer => (answer instanceof EtcdError ? answer.code : answer.node.value.length)),
    sizes.map(size => (size > 200_000 ? 209 : size)),
  )
  const nested = await keys.setAll!(['/n/a/b', '/n/a'].map(key => ({ key, value: '' })))
  t.equal((nested![1] as EtcdError).code, 102, 'a write sees the ones before it')
})

onEach('10,000 units are listed in a few pages of one revision', async (t, { endpoints, keys, calls }) => {
  const names = Array.from({ length: 10_000 }, (_, at) => `job/${String(at).padStart(5, '0')}/object`)
  await keys.setAll!([...names, '_hidden/x', 'last'].map(name => ({ key: `/p/${name}`, value: 'v' })))
  const files = async (store = keys) =>
    linesOf((await store.get('/p', ALL)).node).filter(line => line.includes('='))
  const wanted = [...names, 'last'].map(name => `${name}=v`)
  calls.length = 0
  t.equal((await files()).join(), wanted.join())
  t.strictSame(linesOf((await keys.get('/p')).node), ['job/', 'last=v'])
  t.strictSame(calls, ['Txn', 'Range', 'Txn', 'Range'])
  const ctl = (...words: string[]) =>
    execFileSync(etcdctl, [`--endpoints=${endpoints}`, '-w', 'json', ...words])
  const betweenPages = async (act: () => unknown) =>
    await files((await connect(t, 3, endpoints, { trace: line => line.endsWith('Range') && act() })).keys)
  t.equal((await betweenPages(() => ctl('put', '/p/last', 'new'))).at(-1), 'last=v')
  const compact = () => ctl('compact', `${JSON.parse(`${ctl('put', '/p/last', 'newer')}`).header.revision}`)
  t.equal((await betweenPages(compact)).join(), wanted.with(-1, 'last=newer').join())
})

onEach('a directory is reported gone only when it is', async (t, { keys, raw }) => {
  await keys.set('/g/a/x', '')
  t.equal((await keys.get('/g/a')).node.createdIndex, 0)
  const mark = () => keys.set('/g/a', '', { dir: true, prevExist: false })
  const { index } = await mark()
  t.equal((await keys.get('/g/a')).node.createdIndex, index)
  await raw.call(KV.method.deleteRange, { key: bytesOf('/g/a/') })
  await mark()
  await keys.delete('/g/a', { recursive: true })
  const watcher = keys.watch('/g', { afterIndex: index, recursive: true })
  const next = async () => (await nextEvents(watcher)).map(({ action, node }) => [action, node.key, node.dir])
  t.strictSame(await next(), [['create', '/g/a', true]])
  t.strictSame(await next(), [
    ['delete', '/g/a', true],
    ['delete', '/g/a/x', false],
  ])
})

onEach('an idle watch resumes after a compaction, and one that is behind gets 401', async (t, scene) => {
  const { keys, raw, endpoints } = scene
  const relay = await Relay.open(t, endpoints[0]!)
  const relayed = new V3KeyStore({
    endpoints: [relay.url],
    apiSetting: '',
    progressMs: 20,
    headerTimeoutMs: 0,
  })
  t.teardown(() => relayed.close())
  const { index: afterIndex } = await keys.set('/i', 'old')
  const next = relayed.watch('/i', { afterIndex }).next()
  await keys.set('/elsewhere', '')
  const { index } = await keys.set('/elsewhere', '')
  // Nothing else passes the relay once the watch is open, so these are answers of progress.
  await until('progress', () => relay.answers > 30 || undefined)
  await raw.call(KV.method.compact, { revision: BigInt(index) })
  relay.cut()
  await keys.set('/i', 'new')
  t.equal((await next).node.value, 'new')
  await t.rejects(keys.watch('/i', { afterIndex }).next(), { code: 401, index: index + 1 })
  await t.rejects(keys.watch('/i', { afterIndex: index + 2 }).next(), { code: 401, message: /restored/ })
})
