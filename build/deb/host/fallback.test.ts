import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { OFFER, type Offer, type SmallDebian, startDebian } from '../../../test/lib/deb/archive.ts'
import { KEY_DATE } from '../../../test/lib/deb/mirror.ts'
import { startSnapshot } from '../../../test/lib/deb/snapshot.ts'
import { readVariant } from '../../variants/host/read.ts'
import { type Lock, packagesOf } from '../lock.ts'
import { snapshotUrls } from '../snapshot.ts'
import {
  fetchExtensionOrRefresh,
  fetchImageOrRefresh,
  openLockedTools,
  usesRefreshedLock,
} from './fallback.ts'
import { fetchPackages } from './fetch.ts'
import { LOCK, lockRecipes, readLock, refreshLock } from './repository.ts'
import { supplyOf } from './supply.ts'
import { Transport } from './transport.ts'

const versions = (lock: Lock, group: string): string =>
  packagesOf(lock, group)
    .map(item => `${item.name} ${item.version}`)
    .join(', ')

/** The packages of `up`. */
async function quick(debian: SmallDebian): Promise<Lock> {
  const supply = supplyOf(debian.root, debian)
  return await fetchImageOrRefresh(await readLock(debian.root), undefined, { ...debian, supply })
}

/** The packages of `build`. */
async function release(debian: SmallDebian, transport?: Transport): Promise<void> {
  const lock = await readLock(debian.root)
  const context = { ...debian, mirrors: supplyOf(debian.root, debian)(lock) }
  await fetchPackages(lock.packages, transport === undefined ? context : { ...context, transport })
}

t.test('the snapshot service supplies what has left either archive', async t => {
  const debian = await startDebian(t)
  await debian.offer(OFFER, { lib: '2' })
  await refreshLock(debian.root, debian)
  await debian.offer({ ...OFFER, tool: '2' }, { lib: '3' })
  // The security update was imported an hour after the date of its index.
  const service = await startSnapshot(async (archive, time, path) =>
    archive === 'debian-security' && time < KEY_DATE + 3600 ? undefined : debian.history.get(path),
  )
  t.teardown(() => service.stop())
  process.env.ORLOP_DEBIAN_SNAPSHOT = `${service.url}/`
  t.strictSame(await quick(debian), await readLock(debian.root))
  t.strictSame(service.requests.filter(path => path.startsWith('/archive')).sort(), [
    '/archive/debian-security/20231114T221330Z/pool/updates/main/l/lib/lib_2_amd64.deb',
    '/archive/debian-security/20231115T041330Z/pool/updates/main/l/lib/lib_2_amd64.deb',
    '/archive/debian/20231114T221330Z/pool/main/t/tool/tool_1_amd64.deb',
  ])
  t.strictSame(debian.notes, [])
})

t.test('a snapshot service that fails', async t => {
  const debian = await startDebian(t)
  await debian.offer({ ...OFFER, lib: '2' })
  const service = await startSnapshot(async (_archive, _time, path) =>
    Buffer.alloc(debian.history.get(path)!.length),
  )
  t.teardown(() => service.stop())
  process.env.ORLOP_DEBIAN_SNAPSHOT = service.url
  const start = `lib 1 has left the mirror \\(superseded\\), and the snapshot service ${service.url} failed`
  await t.rejects(release(debian), { code: 'SUPERSEDED', message: new RegExp(`^${start} .*SHA-256`) })
  t.equal(versions(await quick(debian), 'root'), 'lib 2, shell 1', 'wrong bytes')
  t.match(debian.notes.join('\n'), new RegExp(`^${start} .*: using a refreshed lock[^\n]*$`))

  service.trick = () => true
  const transport = new Transport({ retries: { attempts: 1, backoffMs: 0 }, stallMs: 300 })
  t.teardown(() => transport.close())
  await t.rejects(release(debian, transport), {
    code: 'SUPERSEDED',
    message: /failed \(the server sent nothing/,
  })
  process.env.ORLOP_DEBIAN_SNAPSHOT = 'no'
  await t.rejects(release(debian), { message: "ORLOP_DEBIAN_SNAPSHOT is 'no'", hint: /must be off or a URL/ })
})

t.test('without the service: the first day, and those after it', async t => {
  const debian = await startDebian(t)
  const { root, cache, mirror, notes } = debian
  const tracked = readFileSync(join(root, LOCK), 'utf8')
  await debian.offer({ ...OFFER, tool: '2' })
  t.equal(await usesRefreshedLock(root, cache), false)
  t.equal(versions(await quick(debian), 'tools'), 'tool 2')
  t.strictSame(notes.splice(0), [
    'tool 1 has left the mirror (superseded): using a refreshed lock from the cache, with 1 other package; ' +
      '`npm run orlop -- lock` updates image/packages.lock.json',
  ])
  t.equal(readFileSync(join(root, LOCK), 'utf8'), tracked)
  t.equal(await usesRefreshedLock(root, cache), true)

  mirror.requests.length = 0
  t.equal(readFileSync((await openLockedTools(root, debian)).path('tool'), 'utf8'), '2')
  t.strictSame(notes, [], 'commands that only need the tools say nothing')
  const second = await quick(debian)
  t.equal(versions(second, 'tools'), 'tool 2')
  t.equal(notes.splice(0).length, 1, 'each build says it')
  t.strictSame(mirror.requests, [], 'no server is asked')
  await t.rejects(release(debian), { code: 'SUPERSEDED' }, 'a release does not take it')

  await debian.offer({ ...OFFER, tool: '3' })
  rmSync(cache.path('debs', packagesOf(second, 'tools')[0]!.sha256))
  t.equal(versions(await quick(debian), 'tools'), 'tool 3', 'the refreshed lock goes stale itself')
  writeFileSync(cache.path('locks', (await cache.keys('locks'))[0]!), '{')
  t.equal(versions(await quick(debian), 'tools'), 'tool 3', 'it is damaged')

  await debian.offer(OFFER)
  await release(debian)
  notes.length = 0
  t.equal(versions(await quick(debian), 'tools'), 'tool 1', 'the locked package has turned up')
  await debian.offer({ ...OFFER, tool: '4' })
  await refreshLock(root, debian)
  t.equal(versions(await quick(debian), 'tools'), 'tool 4', 'another lock was pulled')
  t.strictSame(notes, [])
})

t.test('the first command needs only the tools', async t => {
  const debian = await startDebian(t)
  await debian.offer({ ...OFFER, tool: '2' })
  t.equal(readFileSync((await openLockedTools(debian.root, debian)).path('tool'), 'utf8'), '2')
  t.equal(debian.notes.length, 1)
})

t.test('variants beside a refreshed lock', async t => {
  const debian = await startDebian(t)
  const { root } = debian
  const put = (id: string, name: string): void =>
    writeFileSync(
      join(root, `image/variants/${id}.json`),
      JSON.stringify({ why: 'x', name: id, add: { packages: [{ why: 'x', names: [name] }] } }),
    )
  mkdirSync(join(root, 'image/variants'))
  put('lab', 'extra')
  await refreshLock(root, debian)
  put('draft', 'no-such-package')
  await debian.offer({ ...OFFER, lib: '2', extra: '2' })
  t.equal(versions(await quick(debian), 'root'), 'lib 2, shell 1')
  const variant = await readVariant(root, 'lab')
  const context = { ...debian, supply: supplyOf(root, debian) }
  const lock = await fetchImageOrRefresh(await readLock(root, { variant }), variant, context)
  t.equal(versions(lock, 'variant lab'), 'extra 2')
})

t.test(
  'an extension that is locked later than the image has its own date for the snapshot service',
  async t => {
    const debian = await startDebian(t)
    const { root } = debian
    const before = await readLock(root)
    const suites = before.suites.map(suite => ({ ...suite, date: 1_600_000_000 }))
    writeFileSync(join(root, LOCK), JSON.stringify({ ...before, suites, colour: 'blue' }))
    await readLock(root, { note: debian.progress.note })
    t.strictSame(debian.notes, ['image/packages.lock.json: ignored the unknown key "colour"'])
    mkdirSync(join(root, 'image/extensions'))
    writeFileSync(join(root, 'image/extensions/more.json'), '{ "summary": "x", "packages": ["extra"] }')
    await lockRecipes(root, debian)
    const lock = await readLock(root)
    const first = (group: string) => snapshotUrls(packagesOf(lock, group)[0]!, { url: '', suites })[0]
    t.match(first('extension-more'), '/20231114T221330Z/')
    t.match(first('root'), '/20200913T122640Z/')
  },
)

t.test('a server that asks for patience', async t => {
  const { mirror } = await startDebian(t)
  const transport = new Transport()
  t.teardown(() => transport.close())
  for (const [value, waitMs] of [
    ['7', 7000],
    ['86400', 60_000],
    ['soon', 0],
  ] as const) {
    mirror.trick = (_request, response) => Boolean(response.writeHead(429, { 'retry-after': value }).end())
    t.equal((await transport.get(mirror.url).catch(error => error)).waitMs, waitMs, value)
  }
})

t.test('a point release with 40 packages and another kernel', async t => {
  const debian = await startDebian(t)
  const names = Array.from({ length: 40 }, (_, index) => `lib${index + 10}`)
  const release = (version: string): Offer => ({
    ...OFFER,
    ...Object.fromEntries(names.map(name => [name, version])),
    shell: ['1', names.join(', ')],
  })
  await debian.offer(release('1'))
  await refreshLock(debian.root, debian)
  const { 'linux-1': _, ...next } = release('2')
  await debian.offer({ ...next, linux: ['2', 'linux-2'], 'linux-2': '2' })
  t.equal(versions(await quick(debian), 'kernel'), 'linux-2 2')
  t.match(
    debian.notes.join('\n'),
    /^lib10 1, lib11 1, lib12 1 and 38 more have left .* with 41 other packages[^\n]*$/,
  )
})

t.test('a mirror that lacks a file of its own index', async t => {
  const debian = await startDebian(t)
  await debian.offer(OFFER, { lib: '2' })
  await refreshLock(debian.root, debian)
  debian.mirror.files.delete('/pool/updates/main/l/lib/lib_2_amd64.deb')
  t.equal(versions(await quick(debian), 'root'), 'lib 1, shell 1')
  t.match(debian.notes[0], '(older than locked: lib 1)')
  rmSync(join(debian.cache.root, 'debs'), { recursive: true })
  debian.mirror.files.delete('/pool/main/l/lib/lib_1_amd64.deb')
  await t.rejects(quick(debian), {
    message: /left the mirror .*a refreshed lock fails too: the mirror's index still lists lib 2,/,
  })
})

t.test('a server that is not a mirror', async t => {
  const debian = await startDebian(t)
  const url = `${debian.mirror.url}/typo`
  Object.assign(process.env, { ORLOP_DEBIAN_MIRROR: url, ORLOP_DEBIAN_SNAPSHOT: debian.mirror.url })
  await t.rejects(quick(debian), {
    message: `${url} is not a mirror of Debian: it has no dists/trixie/InRelease`,
    hint: /ORLOP_DEBIAN_MIRROR=http/,
  })
  t.notOk(
    debian.mirror.requests.some(path => path.startsWith('/archive')),
    'the snapshot service is spared',
  )
  debian.mirror.files.set('/typo/dists/oldstable/InRelease', Buffer.from('of years later'))
  await t.rejects(release(debian), { code: 'SUPERSEDED' }, 'a mirror that has dropped the suite is one')
})

t.test('an extension beside a refreshed lock', async t => {
  const debian = await startDebian(t)
  const tracked = readFileSync(join(debian.root, LOCK), 'utf8')
  await debian.offer({ ...OFFER, lib: '2' })
  const base = await quick(debian)
  const context = { ...debian, supply: supplyOf(debian.root, debian) }
  const extend = (): Promise<Lock> =>
    fetchExtensionOrRefresh(base, 'more', { wanted: ['extra'], exclude: {} }, context)
  await debian.offer({ ...OFFER, lib: '3', extra: ['2', 'lib'] })
  const lock = await extend()
  t.strictSame([versions(lock, 'root'), versions(lock, 'extension-more')], ['lib 2, shell 1', 'extra 2'])
  debian.mirror.requests.length = 0
  t.strictSame(await extend(), lock)
  t.strictSame(debian.mirror.requests, [])
  t.equal(readFileSync(join(debian.root, LOCK), 'utf8'), tracked)
})
