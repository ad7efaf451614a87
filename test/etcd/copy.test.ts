// `etcdctl copy` between our server and the original. copy-failures.test.ts has the copies that fail midway.

import { join } from 'node:path'
import t from 'tap'
import { openKeyStore } from '#lib/etcd/host/open.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import type { EtcdNode } from '#lib/etcd/types.ts'
import { patience } from '../lib/pace.ts'
import { testCertificate } from '../lib/tls/certificates.ts'
import { etcdctl, relayTo, Store } from './copy-lib.ts'
import { ownFolder, Place, until } from './lib/program.ts'
import { tlsFlags } from './v3/lib.ts'

t.setTimeout(patience(120_000))
const [ours, original] = await Promise.all([
  Store.ours(t),
  Store.original(t, ['--enable-v2', '--max-txn-ops=50']),
])
const FLEET = '/_coreos.com/fleet'
const TOKEN = `/_etcd/registry/${'5a'.repeat(16)}`
const copy = (from: Pick<Store, 'url'>, to: Pick<Store, 'url'>, flags: string) =>
  etcdctl(`copy --from ${from.url} --to ${to.url} ${flags}`)
const isAbout = (seconds: number, wanted: number) => seconds <= wanted && seconds > wanted - 100

t.test('v3 to v3 keeps bytes and leases, within the limits of the destination', async t => {
  await ours.fill('many/', 3)
  await ours.grant(7n, 1000)
  await ours.grant(8n, 500)
  await ours.put(Uint8Array.of(0xff, 0), Uint8Array.of(0xfe), 7n)
  await ours.put('large', 'x'.repeat(1_400_000))
  const { out, err, status } = await copy(ours, original, '--json')
  t.strictSame([err.replaceAll(/^\d.* keys \w+\n/gm, ''), status], ['', 0])
  t.match(JSON.parse(out), { keys: 302, leases: 2, notes: [/Revisions, .* passwords are not copied/] })
  const all = async (store: Store) =>
    (await store.kvs('')).map(({ key, value, lease }) => [key, value, lease])
  t.strictSame(await all(original), await all(ours))
  t.ok(isAbout(await original.secondsOf(7n), 1000))
  t.ok(isAbout(await original.secondsOf(8n), 500), 'a lease without keys travels too')

  t.strictSame(await copy(original, ours, '--prefix many/'), {
    out: '',
    err: 'Error: the destination has keys already, such as "many/00000"; delete them, or choose another --prefix. Nothing was written\n',
    status: 1,
  })
})

t.test('a lease of an earlier copy is shared, and another with its id is refused', async t => {
  await original.grant(20n, 1000)
  await original.grant(21n, 1000)
  await ours.grant(21n, 1000)
  for (const [key, lease] of [
    ['one', 20n],
    ['two', 20n],
    ['three', 21n],
  ] as const)
    await original.put(key, '', lease)
  for (const prefix of ['one', 'two']) t.equal((await copy(original, ours, `--prefix ${prefix}`)).status, 0)
  t.equal((await ours.kvs('two'))[0]?.lease, 20n)
  t.match(
    (await copy(original, ours, '--prefix three')).err,
    /another lease with the id 15;.*Nothing was written\n$/,
  )
})

t.test("v2 goes to v3 and back, with hidden names and without fleet's keys with a TTL", async t => {
  const { v2 } = ours
  await v2.makeDirectory(TOKEN, 2000)
  await v2.makeDirectory(`${FLEET}/states`, 1000)
  await v2.makeDirectory('/app/empty')
  for (const key of [
    `${TOKEN}/_config/size`,
    `${TOKEN}/b`,
    `${TOKEN}/a`,
    '/_orlop/mesh/x',
    '/_other',
    '/app-é ?%',
  ])
    await v2.set(key, '1')
  for (const key of ['job/u/object', 'states/u/m']) await v2.set(`${FLEET}/${key}`, '2')
  for (const key of [`${FLEET}/machines/m/object`, '/app/ttl']) await v2.set(key, '3', { ttlSeconds: 1000 })

  const { out } = await copy(ours, original, '--from-api 2')
  t.match(out, /^Copied 9 keys and 2 leases from v2 .*\nLeft out 2 keys of fleet.*\nv2 lists no names/)
  const expected = [
    ...[`${FLEET}/job/=`, `${FLEET}/job/u/object=2`],
    ...[`${TOKEN}/_config/size=1*`, `${TOKEN}/a=1*`, `${TOKEN}/b=1*`],
    ...['/_orlop/mesh/x=1', '/app-é ?%=1', '/app/empty/=', '/app/ttl=3*'],
  ]
  t.strictSame(await original.lines('/'), expected)
  const [size, a, b] = await original.kvs(TOKEN)
  t.strictSame([a!.lease, b!.lease, a!.createRevision - b!.createRevision], [size!.lease, size!.lease, 1n])
  t.ok(isAbout(await original.secondsOf(size!.lease), 2000))

  const store = await openKeyStore({ endpoints: [original.url], api: 3, apiSetting: '--etcd-api' })
  t.teardown(() => store.close())
  const shape = ({ key, dir, value, nodes }: EtcdNode): unknown => [key, dir, value, nodes?.map(shape) ?? []]
  for (const key of ['/app', `${FLEET}/job`, TOKEN]) {
    const listed = async (keys: KeyStore) =>
      shape((await keys.get(key, { recursive: true, sorted: true })).node)
    t.strictSame(await listed(store.keys), await listed(v2), `KeyStore reads ${key} alike on both APIs`)
  }

  await original.put('/app/_own/key', '4')
  t.match(await copy(original, original, '--to-api 2 --prefix /'), { out: /^Copied 10 keys/, status: 0 })
  const node = async (key: string) => (await original.v2.get(key)).node
  t.ok(isAbout((await node(TOKEN)).ttl, 2000))
  t.ok((await node(`${TOKEN}/b`)).createdIndex < (await node(`${TOKEN}/a`)).createdIndex)
  t.strictSame([(await node('/app/_own/key')).value, (await node('/app/empty')).dir], ['4', true])
  t.equal((await copy(original, ours, '--from-api 2')).status, 0)
  t.strictSame(await ours.lines('/'), expected)
})

t.test('v2 to v2 keeps each TTL where it is, and a prefix is a path', async t => {
  for (const [from, to, top] of [
    [ours, original, '/out'],
    [original, ours, '/in'],
  ] as const) {
    await from.v2.makeDirectory(`${top}/d`, 1000)
    for (const key of ['/d/e/f', '/d/g', '/h', 'side']) await from.v2.set(top + key, key)
    t.equal((await copy(from, to, `--from-api 2 --to-api 2 --prefix ${top}`)).status, 0)
    const node = async (key: string) => (await to.v2.get(top + key)).node
    t.ok(isAbout((await node('/d')).ttl, 1000))
    t.strictSame([(await node('/d/e/f')).value, (await node('/d/g')).ttl], ['/d/e/f', 0])
    await t.rejects(node('side'), { code: 100 })
    t.equal((await copy(from, to, `--from-api 2 --prefix ${top}/d/g`)).status, 0)
    t.strictSame(await to.lines(top), [`${top}/d/g=/d/g*`], 'the TTL of a directory above the prefix counts')
  }
})

t.test('keys that v2 cannot hold are named before anything is written', async t => {
  for (const key of ['/bad/a', '/bad/a-b', '/bad/a/b']) await ours.put(key)
  await ours.put('/bad/bytes', Uint8Array.of(0xff))
  const before = (await original.v2.get('/')).index
  const { err, status } = await copy(ours, original, '--to-api 2 --prefix /bad')
  t.match(
    err,
    /^Error: .*"\/bad\/a" is both a key and a directory, "\/bad\/bytes" has a value that is not UTF-8.*\n$/,
  )
  t.strictSame([status, (await original.v2.get('/')).index], [1, before])
})

t.test(
  'a renewal is no change but is told, and a lease that ends before its keys arrive is replaced',
  async t => {
    await ours.v2.set('/renewal/renewed', 'r', { ttlSeconds: 500 })
    await ours.v2.set('/renewal/unchanged', 'u', { ttlSeconds: 500 })
    const before = new Set(await original.leases())
    const url = await relayTo(t, original, '/renewal/renewed', async () => {
      await ours.v2.refresh('/renewal/renewed', 1000)
      const granted = (await original.leases()).filter(id => !before.has(id))
      t.equal(granted.length, 2)
      for (const id of granted) await original.revoke(id)
    })
    t.match(await copy(ours, { url }, '--from-api 2 --prefix /renewal'), {
      out: /^Copied 2 keys .*\nThe source renewed 1 key meanwhile\. .*; renew it there\.\n$/s,
      status: 0,
    })
    const kvs = await original.kvs('/renewal')
    t.equal(kvs.length, 2)
    for (const { lease } of kvs) t.ok(isAbout(await original.secondsOf(lease), 500))
  },
)

t.test(
  'the end of a TTL is no change, and a renewed key whose copy has expired is written again',
  async t => {
    // So large a value has a request of its own, which follows that of the keys with a TTL.
    await ours.v2.set('/ttl/zz', 'last'.repeat(150_000))
    const ttlSeconds = Math.ceil(patience(3_000) / 1000)
    for (const key of ['/ttl/renewed', '/ttl/z/ending']) await ours.v2.set(key, 'v', { ttlSeconds })
    const url = await relayTo(t, original, 'lastlast', async () => {
      await ours.v2.refresh('/ttl/renewed', 1000)
      await until('the end of the keys', async () => {
        const isOver = (await ours.v2.get('/ttl/z')).node.nodes === null
        return (isOver && (await original.kvs('/ttl')).length === 0) || undefined
      })
    })
    const flags = `--from-api 2 --prefix /ttl --json --command-timeout ${10 * ttlSeconds}s`
    const { out, status } = await copy(ours, { url }, flags)
    t.match({ status, ...JSON.parse(out) }, { status: 0, keys: 3, renewed: 0 })
    t.strictSame((await original.lines('/ttl')).slice(0, 2), ['/ttl/renewed=v*', '/ttl/z/='])
    const [renewed] = await original.kvs('/ttl/renewed')
    t.ok(isAbout(await original.secondsOf(renewed!.lease), 1000))
  },
)

t.test('each side has its own TLS and password, by variable or prompt', async t => {
  const folder = await ownFolder(t)
  const place = new Place('n1', folder)
  const url = place.clientUrl.replace('http:', 'https:')
  const urls = [`--listen-client-urls=${url}`, `--advertise-client-urls=${url}`, '--bcrypt-cost=4']
  const flags = await tlsFlags(folder, 'c', testCertificate('server', { hosts: [new URL(url).hostname] }))
  await place.start(t, [...flags, ...urls]).says('ready to serve client requests')
  const files = { cacert: 'trusted-ca-file', cert: 'cert-file', key: 'key-file' }
  const tls = (side: string) =>
    Object.entries(files)
      .map(([flag, file]) => `--${side}${flag} ${join(folder, `c.${file}`)}`)
      .join(' ')
  for (const line of ['user add root:secret', 'user grant-role root root', 'auth enable'])
    await etcdctl(`${line} --endpoints ${url} ${tls('')}`, { ETCDCTL_API: '3' })
  await original.put('/tls/key', 'value')

  const inward = `copy --from ${original.url} --to ${url} --prefix /tls ${tls('to-')} --to-user root`
  t.match(
    (await etcdctl(inward, { ETCDCTL_TO_PASSWORD: 'wrong' })).err,
    /^Error: .*failed.*check --to-user.*\n$/,
  )
  t.match(await etcdctl(inward, { ETCDCTL_TO_PASSWORD: 'secret', ETCDCTL_API: '3' }), {
    err: /^$/,
    status: 0,
  })
  const across = `copy --from ${url} --to ${url} --to-api 2 ${tls('from-')} ${tls('to-')} --from-user root`
  t.match(await etcdctl(across, { ETCDCTL_API: '2' }, 'secret\n'), { out: /Copied 1 key /, status: 0 })
})
