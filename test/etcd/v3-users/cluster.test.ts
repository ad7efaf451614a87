// Users and tokens on real members: across a cluster and its restarts, as JWTs, and by certificate.

import { execFile } from 'node:child_process'
import { generateKeyPairSync } from 'node:crypto'
import { readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { V3Client } from '#lib/etcd/v3/host/client.ts'
import { bytesOf } from '#lib/etcd/v3/keys.ts'
import { Bcrypt } from '../../../daemons/etcd/auth/bcrypt.ts'
import { findOriginalsV3 } from '../../compat/lib/programs.ts'
import { testCertificate } from '../../lib/tls/certificates.ts'
import { ownFolder, Place, until } from '../lib/program.ts'
import { b64, CHEAP, enableAuth, logIn, must, outcome, post, serving, TEST_MS } from './members.ts'

const PUT_A = { key: b64('a') }

t.setTimeout(3 * TEST_MS)

async function contentsOf(folder: string): Promise<Buffer> {
  const entries = await readdir(folder, { recursive: true, withFileTypes: true })
  const files = entries.filter(entry => entry.isFile())
  return Buffer.concat(await Promise.all(files.map(file => readFile(join(file.parentPath, file.name)))))
}

t.test('three members agree on tokens and rights', { timeout: TEST_MS }, async t => {
  const folder = await ownFolder(t)
  const places = ['m1', 'm2', 'm3'].map(name => new Place(name, folder))
  const [first, second, third] = places as [Place, Place, Place]
  const cluster = ['--initial-cluster', places.map(place => place.entry).join()]
  const flags = [...cluster, ...CHEAP, '--snapshot-count', '100', '--snapshot-catchup-entries', '10']
  let last = places.map(place => place.start(t, flags))[2]!
  await Promise.all(places.map(serving))
  await enableAuth(first)
  const everywhere = (token: string) =>
    Promise.all(places.map(place => outcome(place, 'kv/put', PUT_A, token)))

  const [root, ann] = [await logIn(first, 'root'), await logIn(second, 'ann')]
  t.strictSame(await everywhere(ann), ['ok', 'ok', 'ok'], 'a token of one member works on all')
  t.equal(
    await outcome(third, 'kv/put', PUT_A, `${ann}000`),
    'invalid auth token',
    'one from the future does not',
  )

  await last.kill()
  last = third.start(t, flags)
  await serving(third)
  t.equal(await outcome(third, 'kv/put', PUT_A, ann), 'ok', 'the log brings it back after a restart')
  t.equal(await outcome(third, 'kv/put', PUT_A), 'user name is empty')

  await last.kill()
  await serving(first)
  await must(first, 'auth/user/revoke', { name: 'ann', role: 'r' }, root)
  await must(first, 'auth/user/add', { name: 'written-to-the-log', password: 'never-written' }, root)
  const unseen = await logIn(first, 'root')
  for (let round = 0; round < 15; round++)
    await Promise.all(Array.from({ length: 20 }, () => must(first, 'kv/put', PUT_A, root)))
  last = third.start(t, flags)
  await serving(third)
  t.strictSame(await everywhere(ann), Array(3).fill('permission denied'), 'a snapshot brings the revocation')
  t.equal(await outcome(third, 'kv/put', PUT_A, unseen), 'invalid auth token', 'but no tokens')

  await last.kill()
  third.start(t, flags)
  await serving(third)
  t.strictSame(
    await everywhere(await logIn(third, 'root')),
    ['ok', 'ok', 'ok'],
    'users outlive a restart from it',
  )
  const stored = await contentsOf(third.folder)
  t.strictSame([stored.includes('written-to-the-log'), stored.includes('never-written')], [true, false])
})

t.test(
  "the member's own work goes on behind authentication, and root can end an alarm",
  { timeout: TEST_MS },
  async t => {
    const place = new Place('m', await ownFolder(t))
    const limits = ['--quota-backend-bytes', '200000', '--auth-token-ttl', '1']
    place.start(t, ['--initial-cluster', place.entry, ...CHEAP, ...limits])
    const { etcdctl } = await findOriginalsV3()
    const ctl = async (user: string, ...words: string[]): Promise<string> => {
      const flags = ['--endpoints', place.clientUrl, '--user', `${user}:pw`, '--dial-timeout', '30s']
      const running = promisify(execFile)(etcdctl, [...flags, ...words], { env: {} })
      const { stdout, stderr } = await running.catch((failure: { stdout: string; stderr: string }) => failure)
      return stdout + (/^Error: .*/m.exec(stderr)?.[0] ?? '')
    }
    await serving(place)
    await enableAuth(place)
    const unused = await logIn(place, 'ann')

    const lease = /^lease (\w+) granted/.exec(await ctl('ann', 'lease', 'grant', '3'))![1]!
    t.equal(await ctl('ann', 'put', 'a', 'leased', '--lease', lease), 'OK\n')
    t.equal(await ctl('ann', 'get', 'b'), 'Error: etcdserver: permission denied')
    await until('the end of the lease', async () => (await ctl('ann', 'get', 'a')) === '')
    t.equal(
      await outcome(place, 'kv/range', PUT_A, unused),
      'invalid auth token',
      'the token has expired too',
    )

    const large = 'x'.repeat(100_000)
    await until('the quota', async () => (await ctl('ann', 'put', 'a', large)).includes('space exceeded'))
    await until('the alarm', async () => (await ctl('ann', 'alarm', 'list')).includes('NOSPACE'))
    t.equal(await ctl('ann', 'alarm', 'disarm'), 'Error: etcdserver: permission denied')
    t.match(await ctl('root', 'alarm', 'disarm'), /alarm:NOSPACE/)
    t.equal(await ctl('root', 'alarm', 'list'), '')
  },
)

t.test('JWTs, and users who come by certificate', { timeout: TEST_MS }, async t => {
  const folder = await ownFolder(t)
  const place = new Place('m', folder, { client: 'https' })
  const server = testCertificate('server', { hosts: [place.address] })
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const files = { ...server, jwt: privateKey.export({ type: 'sec1', format: 'pem' }) }
  for (const [name, text] of Object.entries(files)) await writeFile(join(folder, name), text)
  // biome-ignore format: a flag and its value share a line
  const flags = (key: string) => [
    '--initial-cluster', place.entry, ...CHEAP, '--client-cert-auth', '--trusted-ca-file', join(folder, 'ca'),
    '--cert-file', join(folder, 'cert'), '--key-file', join(folder, 'key'),
    '--auth-token', `jwt,sign-method=ES256,priv-key=${join(folder, key)}`,
  ]
  const failed = place.start(t, flags('absent'))
  await failed.says('ready to serve')
  await failed.kill()
  t.match(failed.log, /--auth-token: cannot read priv-key \S+absent \(ENOENT\)/)

  const program = place.start(t, flags('jwt'))
  place.tls = testCertificate('ann')
  await serving(place)
  await enableAuth(place)
  t.match(await post(place, 'kv/put', PUT_A), { status: 400, body: /^CommonName of client/ })

  const putAs = (name: string, key: string): Promise<string> => {
    const client = new V3Client({
      endpoints: [place.clientUrl],
      tls: testCertificate(name),
      timeoutMs: 30_000,
    })
    const putting = client.call(KV.method.put, { key: bytesOf(key) }).finally(() => client.close())
    return putting.then(
      () => 'ok',
      (error: Error) => error.message,
    )
  }
  t.equal(await putAs('ann', 'a'), 'ok')
  t.equal(await putAs('ann', 'b'), 'etcdserver: permission denied')
  t.equal(await putAs('bob', 'a'), 'etcdserver: permission denied')
  t.equal(await putAs('', 'a'), 'etcdserver: user name is empty')

  place.tls = testCertificate('')
  const [root, ann] = [await logIn(place, 'root'), await logIn(place, 'ann')]
  await program.kill()
  place.start(t, flags('jwt'))
  await serving(place)
  t.equal(await outcome(place, 'kv/put', PUT_A, `Bearer ${ann}`), 'ok', 'a JWT outlives a restart')

  const hash = new Bcrypt('new', new Uint8Array(16), 4)
  hash.step(16)
  await must(place, 'auth/role/add', { name: 'q' }, root)
  t.equal(await outcome(place, 'kv/put', PUT_A, ann), 'revision of auth store is old')
  await must(place, 'auth/user/changepw', { name: 'root', hashedPassword: b64(hash.result()) }, root)
  t.equal(await outcome(place, 'auth/disable', {}, root), 'revision of auth store is old')
  t.equal(await outcome(place, 'auth/disable', {}, await logIn(place, 'root', 'new')), 'ok')
})
