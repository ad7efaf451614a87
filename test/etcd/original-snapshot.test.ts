// Our etcdutl restores the original's snapshots, and our member then answers as the original does.

import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { readdir, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t, { type Test } from 'tap'
import { describeFailure } from '#lib/errors.ts'
import { Auth } from '#lib/etcd/v3/generated/auth_pb.js'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { Lease } from '#lib/etcd/v3/generated/lease_pb.js'
import { Maintenance } from '#lib/etcd/v3/generated/maintenance_pb.js'
import { Permission_Type } from '#lib/etcd/v3/generated/permission_pb.js'
import type { V3Client } from '#lib/etcd/v3/host/client.ts'
import { bytesOf, prefixRange } from '#lib/etcd/v3/keys.ts'
import { restoreSnapshot } from '../../daemons/etcd/client.ts'
import { findOriginals, findOriginalsV3 } from '../compat/lib/programs.ts'
import { eventsOf, keysAt, leasesOf } from '../lib/etcd/bolt/answers.ts'
import { lease, sample } from '../lib/etcd/bolt/entries.ts'
import { fill, keyOf, startOriginal } from '../lib/etcd/bolt/original.ts'
import { BoltWriter, boltFileOf, mutated, rootedAt, sealed } from '../lib/etcd/bolt/writer.ts'
import { Random } from '../lib/random.ts'
import { ownFolder, Place, Program, until } from './lib/program.ts'
import { clientOf, get, outcomeOf, put } from './v3/lib.ts'

t.setTimeout(0)
const run = promisify(execFile)
const originals = await findOriginalsV3()
const ROOT = { credentials: { username: 'root', password: 'secret' } }
const LEASES = [...Array.from({ length: 200 }, (_, at) => BigInt(at + 1)), 2n ** 63n - 1n]
const FUZZ_ROUNDS = 200

const ctl = (place: Place, ...words: string[]) =>
  run(originals.etcdctl, ['--endpoints', place.clientUrl, '--command-timeout', '60s', ...words])
const foundersOf = (place: Place) => [
  `--name=${place.name}`,
  `--data-dir=${place.folder}`,
  `--initial-cluster=${place.entry}`,
  `--initial-advertise-peer-urls=${place.peerUrl}`,
]
const planOf = (file: string, place: Place, places = [place]) => ({
  file,
  dataDir: place.folder,
  walDir: '',
  name: place.name,
  initialCluster: places.map(({ entry }) => entry).join(),
  token: 'restored',
  peerUrls: place.peerUrl,
  skipsHashCheck: false,
  bump: 0,
  marksCompacted: false,
})

async function etcdutl(t: Test, ...words: string[]): Promise<Program> {
  const program = new Program(t, 'daemons/etcdctl/host/etcdutl.ts', words)
  await program.ended()
  return program
}

/** `restoreAndStart` returns the lines of the restore. */
async function restoreAndStart(t: Test, file: string, place: Place, ...flags: string[]): Promise<string> {
  const { status, log } = await etcdutl(t, 'snapshot', 'restore', file, ...foundersOf(place), ...flags)
  t.equal(status, 0, log)
  await place.start(t, []).says('ready to serve client requests')
  return log
}

/** `usersOf` lists users and roles, and tries what each user may do. */
async function usersOf(t: Test, place: Place): Promise<string[]> {
  const root = clientOf(t, place.clientUrl, ROOT)
  const lines = [await outcomeOf(get(clientOf(t, place.clientUrl), 'a'))]
  for (const role of (await root.call(Auth.method.roleList, {})).roles) {
    const { perm } = await root.call(Auth.method.roleGet, { role })
    lines.push(`${role}: ${perm.map(({ permType, key, rangeEnd }) => `${permType} ${key} ${rangeEnd}`)}`)
  }
  for (const name of (await root.call(Auth.method.userList, {})).users) {
    lines.push(`${name}: ${(await root.call(Auth.method.userGet, { name })).roles}`)
    for (const password of [`of ${name}`, 'wrong', '']) {
      const client = clientOf(t, place.clientUrl, { credentials: { username: name, password } })
      for (const key of ['/registry/1/x', 'other'])
        lines.push(`${name}, "${password}", ${key}: ${await outcomeOf(get(client, key))}`)
    }
  }
  return lines
}

/** `live` gives a member a past, and returns the revisions of its compaction and of its last change. */
async function live(client: V3Client, count: number): Promise<{ compacted: bigint; last: bigint }> {
  for (const [at, ID] of LEASES.entries())
    await client.call(Lease.method.leaseGrant, { ID, TTL: BigInt(3600 + at) })
  await fill(client, count, at => (at % 10 === 0 ? LEASES[(at / 10) % LEASES.length]! : 0n))
  await fill(client, count / 50)
  await client.call(KV.method.deleteRange, prefixRange('/registry/5/'))
  const compacted = await put(client, 'large', randomBytes(1_400_000))
  await client.call(KV.method.compact, { revision: compacted, physical: true })
  await fill(client, count / 20, at => (at % 2 === 0 ? 2n : 0n))
  await client.call(Lease.method.leaseRevoke, { ID: 3n })
  await client.call(KV.method.deleteRange, prefixRange('/registry/6/'))
  await client.call(KV.method.put, { key: Uint8Array.of(0, 0xff, 0xfe) })
  return { compacted, last: await put(client, 'large', 'small') }
}

async function addUsers(client: V3Client): Promise<void> {
  for (const name of ['root', 'reader', 'unused']) await client.call(Auth.method.roleAdd, { name })
  for (const perm of [prefixRange('/registry/'), { permType: Permission_Type.WRITE, key: bytesOf('other') }])
    await client.call(Auth.method.roleGrantPermission, { name: 'reader', perm })
  await client.call(Auth.method.userAdd, { name: 'root', password: 'secret' })
  await client.call(Auth.method.userGrantRole, { user: 'root', role: 'root' })
  for (const name of ['ann', 'jörg', 'roleless'])
    await client.call(Auth.method.userAdd, { name, password: `of ${name}` })
  await client.call(Auth.method.userAdd, { name: 'certified', options: { noPassword: true } })
  for (const user of ['ann', 'jörg', 'certified'])
    await client.call(Auth.method.userGrantRole, { user, role: 'reader' })
  await client.call(Auth.method.authEnable, {})
}

async function compare(t: Test, server: string, count: number): Promise<void> {
  const folder = await ownFolder(t)
  const [theirs, ours] = [new Place('theirs', folder), new Place('ours', folder)]
  const file = join(folder, 'backup.db')
  const { client } = await startOriginal(t, server, theirs)
  const { compacted, last } = await live(client, count)
  await addUsers(client)
  await ctl(theirs, '--user', 'root:secret', 'snapshot', 'save', file)
  const status = ['snapshot', 'status', file, '-w', 'json']
  t.equal((await etcdutl(t, ...status)).out, (await run(originals.etcdutl, status)).stdout)
  t.match(await restoreAndStart(t, file, ours), new RegExp(`^restored revision ${last} as `))

  const [original, restored] = [clientOf(t, theirs.clientUrl, ROOT), clientOf(t, ours.clientUrl, ROOT)]
  const same = async <T>(what: string, ask: (client: V3Client) => Promise<T>): Promise<T> => {
    const [found, wanted] = await Promise.all([ask(restored), ask(original)])
    t.strictSame(found, wanted, what)
    return found
  }
  for (const revision of [0n, compacted, last - 3n])
    t.ok((await same(`the keys at ${revision}`, one => keysAt(one, revision))).count > count * 0.95)
  t.match(
    await same('a read before the compaction', one => outcomeOf(keysAt(one, compacted - 1n))),
    'compacted',
  )
  t.ok((await same('a watch from the past', one => eventsOf(one, compacted, last))).count > count / 20)
  await same('a watch from before the compaction', one => eventsOf(one, compacted - 1n, last))
  t.equal((await same('the leases and their keys', leasesOf)).length, LEASES.length - 1)
  const users = await usersOf(t, ours)
  t.strictSame(users, await usersOf(t, theirs), 'users, passwords and rights')
  t.ok(users.includes('jörg, "of jörg", /registry/1/x: ok'))
  const { hash } = await restored.call(Maintenance.method.hashKV, {})
  t.equal((await etcdutl(t, 'hashkv', file)).out, `${hash}, ${last}, ${compacted}\n`)
  await same('both go on alike', async one => {
    await one.call(Lease.method.leaseRevoke, { ID: 2n })
    return await eventsOf(one, last + 1n, await put(one, keyOf(1), 'next'))
  })
}

t.test('100,000 keys of 3.5, with history, leases and users', t => compare(t, originals.server, 100_000))

t.test('the same of 3.4', async t => await compare(t, (await findOriginals(process.env)).server, 5000))

t.test('a database from a data directory, with an alarm', async t => {
  const folder = await ownFolder(t)
  const [theirs, ours] = [new Place('theirs', folder), new Place('ours', folder)]
  const { member, client } = await startOriginal(t, originals.server, theirs, [
    '--quota-backend-bytes=1000000',
  ])
  const revision = await put(client, 'a', 'kept')
  const large = randomBytes(1_200_000)
  t.match(await outcomeOf(put(client, 'large', large)), 'database space exceeded')
  await member.terminate(60_000)
  const file = join(theirs.folder, 'member/snap/db')
  const refused = await etcdutl(t, 'snapshot', 'restore', file, ...foundersOf(ours))
  t.match(refused.log, /^[^\n]*it has no SHA-256; give --skip-hash-check[^\n]*\n$/)
  const status = await etcdutl(t, 'snapshot', 'status', file)
  t.equal(status.out, (await run(originals.etcdutl, ['snapshot', 'status', file])).stdout)
  t.match(status.log, 'warning: the file has no SHA-256')
  t.match(
    await restoreAndStart(t, file, ours, '--skip-hash-check'),
    'warning: the alarm NOSPACE is not restored',
  )
  const restored = clientOf(t, ours.clientUrl)
  t.equal(await get(restored, 'a'), 'kept')
  t.equal(await put(restored, 'large', large), revision + 1n)
})

t.test('a revision that the original has raised is raised again', async t => {
  const folder = await ownFolder(t)
  const [first, second, ours] = ['first', 'second', 'ours'].map(name => new Place(name, folder))
  const file = join(folder, 'backup.db')
  const bump = ['--bump-revision=1000', '--mark-compacted']
  await put((await startOriginal(t, originals.server, first!)).client, 'a', 'kept')
  await ctl(first!, 'snapshot', 'save', file)
  await run(originals.etcdutl, ['snapshot', 'restore', file, ...foundersOf(second!), ...bump])
  await startOriginal(t, originals.server, second!)
  await ctl(second!, 'snapshot', 'save', file)
  await t.rejects(restoreSnapshot({ ...planOf(file, ours!), bump: 2 ** 53 - 9 }), /smaller --bump-revision/)
  await restoreAndStart(t, file, ours!, ...bump)
  const restored = clientOf(t, ours!.clientUrl)
  t.has(await keysAt(restored, 0n), { count: 1, revision: 2002n })
  t.strictSame(await eventsOf(restored, 2001n, 2002n), { count: 0, compactRevision: 2002n })
})

t.test('three founders finish a compaction, and a lease runs out from its checkpoint', async t => {
  const folder = await ownFolder(t)
  const file = join(folder, 'backup.db')
  await writeFile(
    file,
    sealed(boltFileOf({ ...sample(), auth: [], lease: [lease(7n, 600, 45), lease(-2n, 600, 1)] }, 16_384)),
  )
  const places = ['r1', 'r2', 'r3'].map(name => new Place(name, folder))
  for (const place of places) await restoreSnapshot(planOf(file, place, places))
  await Promise.all(places.map(place => place.start(t, []).says('ready to serve client requests')))
  const clients = places.map(place => clientOf(t, place.clientUrl))
  const { TTL, grantedTTL } = await clients[0]!.call(Lease.method.leaseTimeToLive, { ID: 7n })
  t.ok(TTL <= 46n && grantedTTL === 600n, `${TTL} of ${grantedTTL} s are left`)
  for (const client of clients)
    await until('the expiry', async () => (await get(client, 'negative')) === undefined)
  const hashes = await Promise.all(clients.map(client => client.call(Maintenance.method.hashKV, {})))
  t.strictSame(
    hashes.map(({ hash, compactRevision, header }) => [hash, compactRevision, header!.revision]),
    places.map(() => [hashes[0]!.hash, 5n, 10n]),
  )
})

t.test('a damaged file gets one line, and leaves nothing', async t => {
  const folder = await ownFolder(t)
  const file = join(folder, 'bad.db')
  const place = new Place('ours', folder)
  const outcome = async (bytes: Buffer, skipsHashCheck = false): Promise<string> => {
    await writeFile(file, bytes)
    const line = await restoreSnapshot({ ...planOf(file, place), skipsHashCheck }).then(
      () => rm(place.folder, { recursive: true }).then(() => 'restored'),
      error => describeFailure(error) ?? Promise.reject(error),
    )
    t.strictSame(await readdir(folder), ['bad.db'], line)
    return line
  }
  const database = boltFileOf(sample())
  const good = sealed(database)
  t.equal(await outcome(good), 'restored')
  t.match(await outcome(good.subarray(0, -1)), 'it is cut off')
  t.match(await outcome(good.subarray(0, 4096)), 'it has no SHA-256')
  t.match(await outcome(good.subarray(0, 4096), true), `it is cut off at byte 4096 of ${database.length}`)
  t.match(await outcome(Buffer.from(good).fill(1, 3000, 3001)), 'its SHA-256 is wrong')
  const writer = new BoltWriter()
  const circle = writer.finish({
    key: rootedAt(writer.branch([writer.branch([3])])),
    meta: writer.bucket([]),
  })
  t.match(await outcome(sealed(circle)), 'its page 3 is used twice; copy or save it again')
  for (let seed = 1; seed <= FUZZ_ROUNDS; seed++)
    t.match(
      await outcome(sealed(mutated(database, 1024, new Random(-seed)))),
      /^(restored|cannot use the snapshot \S+: [^\n]+)$/,
    )
})
