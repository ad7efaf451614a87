// A file of `etcdctl snapshot save` founds a new cluster, and a stopped member is defragmented.

import { execFile } from 'node:child_process'
import { createHash, randomBytes } from 'node:crypto'
import { readdir, readFile, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { describeFailure } from '#lib/errors.ts'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { Lease } from '#lib/etcd/v3/generated/lease_pb.js'
import { Maintenance } from '#lib/etcd/v3/generated/maintenance_pb.js'
import { bytesOf } from '#lib/etcd/v3/keys.ts'
import { defragmentData, inspectSnapshot, restoreSnapshot } from '../../daemons/etcd/client.ts'
import { findOriginalsV3 } from '../compat/lib/programs.ts'
import { ownFolder, Place } from './lib/program.ts'
import { clientOf, get, outcomeOf, put, startOne } from './v3/lib.ts'

t.setTimeout(0)
const run = promisify(execFile)
const originals = await findOriginalsV3()
const READY = 'ready to serve client requests'

const ctl = (place, ...words) =>
  run(originals.etcdctl, ['--endpoints', place.clientUrl, '--command-timeout', '60s', ...words])
const planOf = (file, place, places = [place]) => ({
  file,
  dataDir: place.folder,
  walDir: '',
  name: place.name,
  initialCluster: places.map(one => one.entry).join(),
  token: 'restored',
  peerUrls: place.peerUrl,
  skipsHashCheck: false,
  bump: 0,
  marksCompacted: false,
})
const lineOf = work => work.then(() => 'no error', describeFailure)

t.test('three members restore one file', async t => {
  const folder = await ownFolder(t)
  const file = join(folder, 'backup.db')
  const { place, client } = await startOne(t, ['--bcrypt-cost', '4'])
  const first = await put(client, 'a', 'old')
  await put(client, 'a', 'new')
  await client.call(Lease.method.leaseGrant, { ID: 7n, TTL: 1000n })
  await client.call(KV.method.put, { key: bytesOf('leased'), lease: 7n })
  await place.set('/of-v2', 'kept')
  const { hash } = await client.call(Maintenance.method.hashKV, {})
  await ctl(place, 'user', 'add', 'root:secret')
  await ctl(place, 'auth', 'enable')
  await ctl(place, '--user', 'root:secret', 'snapshot', 'save', file)
  t.has(await inspectSnapshot(file), { revision: 4, keys: 2, kvHash: hash, bytes: (await stat(file)).size })
  t.has(await inspectSnapshot(file, { revision: 2 }), { revision: 4, hashRevision: 2 })
  t.strictSame(await readdir(folder), ['backup.db'], 'nothing stays unpacked')
  await t.rejects(run(originals.etcdutl, ['snapshot', 'status', file]), 'the original does not misread it')

  const places = ['r1', 'r2', 'r3'].map(name => new Place(name, folder))
  const restored = await Promise.all(places.map(one => restoreSnapshot(planOf(file, one, places))))
  t.equal(new Set(restored.map(({ cluster }) => cluster)).size, 1)
  await Promise.all(places.map(one => one.start(t, []).says(READY)))
  t.strictSame((await places[0].members()).map(({ name }) => name).sort(), ['r1', 'r2', 'r3'])
  t.match(await outcomeOf(get(clientOf(t, places[0].clientUrl), 'a')), 'user name is empty')
  const root = clientOf(t, places[1].clientUrl, { credentials: { username: 'root', password: 'secret' } })
  t.equal(await get(root, 'a'), 'new')
  const old = await root.call(KV.method.range, { key: bytesOf('a'), revision: first })
  t.equal(Buffer.from(old.kvs[0].value).toString(), 'old')
  t.equal(await places[2].get('/of-v2'), 'kept')
  await root.call(Lease.method.leaseRevoke, { ID: 7n })
  t.equal(await get(root, 'leased'), undefined)
  t.match(
    await lineOf(restoreSnapshot(planOf(file, places[0], places))),
    'already exists: give another --data-dir',
  )
})

t.test('a raised revision, and damaged files', async t => {
  const folder = await ownFolder(t)
  const file = join(folder, 'backup.db')
  const { place, client } = await startOne(t)
  for (let at = 0; at < 10; at++) await put(client, `k${at}`, randomBytes(300))
  await ctl(place, 'snapshot', 'save', file)
  const good = await readFile(file)
  const other = new Place('r1', folder)
  const bad = join(folder, 'bad.db')
  const refusal = async (bytes, more = {}) => {
    await writeFile(bad, bytes)
    const line = await lineOf(restoreSnapshot({ ...planOf(bad, other), ...more }))
    t.strictSame(await readdir(other.folder).catch(() => []), [], `nothing is left after: ${line}`)
    return line
  }
  const flipped = at => good.map((byte, index) => (index === at ? byte ^ 1 : byte))
  const resealed = bytes =>
    Buffer.concat([bytes.subarray(0, -32), createHash('sha256').update(bytes.subarray(0, -32)).digest()])
  t.match(await refusal(''), 'it is not a snapshot of etcd')
  t.match(await refusal(good.subarray(0, -1)), 'it is cut off')
  t.match(await refusal(flipped(2000)), 'its SHA-256 is wrong')
  t.match(await refusal(good.subarray(0, 2048), { skipsHashCheck: true }), 'it is cut off')
  for (let at = 25; at < good.length - 32 - 512; at += 97)
    t.match(await refusal(resealed(flipped(at))), /^cannot use the snapshot \S+bad.db: [^\n]+$/)
  t.match(await refusal(good, { name: 'r2' }), `couldn't find local name "r2"`)
  t.match(await lineOf(inspectSnapshot(join(folder, 'absent'))), 'absent: no such file or directory')

  await writeFile(bad, good.subarray(0, -32))
  const plan = { ...planOf(bad, other), skipsHashCheck: true, bump: 1000, marksCompacted: true }
  t.has(await restoreSnapshot(plan), { revision: 1011 })
  await other.start(t, []).says(READY)
  const after = clientOf(t, other.clientUrl)
  t.equal(await put(after, 'next'), 1012n)
  t.match(await outcomeOf(after.call(KV.method.range, { key: bytesOf('k1'), revision: 11n })), 'compacted')
  t.equal((await after.call(KV.method.range, { key: bytesOf('k1') })).kvs[0].modRevision, 3n)
})

t.test('a stopped member is defragmented', async t => {
  const { place, program, client } = await startOne(t)
  const bytesOnDisk = async () =>
    Number.parseInt((await run('du', ['-sb', `${place.folder}/member/v3`])).stdout, 10)
  for (let at = 0; at < 30; at++) await put(client, `k${at % 20}`, randomBytes(200_000))
  // The delete goes in slices, so the start does not reach the compaction in its first turn.
  for (let batch = 0; batch < 30; batch++) {
    const success = Array.from({ length: 128 }, (_, at) => ({
      request: { case: 'requestPut' as const, value: { key: bytesOf(`many/${batch}/${at}`) } },
    }))
    await client.call(KV.method.txn, { success })
  }
  await client.call(KV.method.deleteRange, { key: bytesOf('many/'), rangeEnd: bytesOf('many0') })
  await client.call(KV.method.compact, { revision: await put(client, 'last', 'value'), physical: true })
  const { hash } = await client.call(Maintenance.method.hashKV, {})
  t.match(await lineOf(defragmentData(place.folder, '')), 'in use by process')
  program.signal('SIGTERM')
  await program.ended()
  const before = await bytesOnDisk()
  const { bytesBefore, bytesAfter } = await defragmentData(place.folder, '')
  t.ok(bytesBefore > 6_000_000 && bytesAfter < 4_100_000, `from ${bytesBefore} to ${bytesAfter} bytes`)
  t.ok((await bytesOnDisk()) < before - 1_000_000, 'the folder has shrunk')
  await place.start(t, []).says(READY)
  t.equal((await client.call(Maintenance.method.hashKV, {})).hash, hash)
  t.equal(await get(client, 'last'), 'value')
  t.match(await lineOf(defragmentData(await ownFolder(t), '')), 'there is no log of a member')
})
