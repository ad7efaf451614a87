// Each guard before a swap, a deletion of old data or a first start. replace.test.ts has the good ways.

import { mkdirSync, readdirSync, readlinkSync, rmSync, symlinkSync, utimesSync } from 'node:fs'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { isDeepStrictEqual } from 'node:util'
import t from 'tap'
import { neededPaths } from '#lib/apps/mounted.ts'
import { keyOf } from '#lib/apps/revision.ts'
import { Disk, HERE, THERE } from '../../../../test/lib/apps/disk.ts'
import { bind, revisionOf, volume } from '../../../../test/lib/apps/revisions.ts'

const app = (...volumes) => revisionOf({ db: { volumes } })
const reads = path => ({ ...bind(path, path), read_only: true })
const SHOP = app(volume('db', '/a'), bind('/srv/new', '/b'))
const KEYS = SHOP.data.map(keyOf)
const AT_HOME = { home: HERE, made: KEYS, generation: 2, transferredIn: 1 }
const MOVED = { ...AT_HOME, home: THERE }
const both = (text, suffix = '') => ({ [`shop_db/_data${suffix}`]: text, [`/srv/new${suffix}`]: text })
const SWAPPED = { ...both('point'), ...both('shop', '.orlop-old-1') }

async function home(t) {
  const disk = new Disk(t)
  await disk.deploy(SHOP)
  return disk
}

const mayStart = disk =>
  disk.data.checkData('shop', AT_HOME, KEYS).then(
    () => true,
    () => false,
  )

/** Lets each call of some work fail once. A second try must then leave `wanted`, and `isSafe` must hold before it. */
async function survives(t, disk, work, wanted, isSafe = async _rows => true) {
  const wrong = []
  const faults = await disk.failEachCall(work, async () => {
    if (!(await isSafe(disk.rows()))) wrong.push(disk.rows())
    await work()
    if (!isDeepStrictEqual(disk.rows(), wanted)) wrong.push(disk.rows())
  })
  t.strictSame([wrong, faults > 5], [[], true], `${faults} faults`)
}

t.test('each call of a swap fails once: no service starts on mixed data, and none is lost', async t => {
  const disk = await home(t)
  await disk.unpack(SHOP, 1)
  const isWhole = rows => rows['shop_db/_data'] !== undefined && rows['shop_db/_data'] === rows['/srv/new']
  const isSafe = async rows => isWhole(rows) || !(await mayStart(disk))
  await survives(t, disk, () => disk.replacement.swap('shop', 1), SWAPPED, isSafe)
})

t.test('each call of a former home fails once: its data is set aside, and stays listed', async t => {
  const disk = await home(t)
  const isListed = async rows =>
    (await disk.replacement.oldData('shop')).length ===
    Object.keys(rows).filter(one => /old/.test(one)).length
  await survives(t, disk, () => disk.tend('shop', MOVED, 2), both('shop', '.orlop-old-1'), isListed)
})

t.test('each call of the removal of old data fails once: only that goes', async t => {
  const disk = await home(t)
  await disk.unpack(SHOP, 1)
  await disk.replacement.noteSaved('shop', 1)
  await disk.replacement.swap('shop', 1)
  await survives(t, disk, () => disk.tend('shop', AT_HOME, 2), both('point'))
})

t.test('each call of a discard fails once: a part of a point never passes for the whole', async t => {
  const disk = await home(t)
  await disk.unpack(SHOP, 1)
  const isSafe = async rows =>
    Object.keys(rows).length === 4 || !(await disk.replacement.holds('shop', 1, 'name'))
  const work = () => disk.tend('shop', { home: HERE, generation: 1 })
  await survives(t, disk, work, both('shop'), isSafe)
})

t.test('a swap takes only the whole point of its own transfer', async t => {
  const disk = await home(t)
  const { replacement, root } = disk
  await disk.unpack(SHOP, 1)
  const holds = [await replacement.holds('shop', 1, 'other'), await replacement.holds('shop', 3, 'name')]
  t.strictSame(holds, [false, false])
  await t.rejects(replacement.swap('shop', 3), /the unpacked point is gone/)
  const incoming = { app: 'shop', data: SHOP.data }
  t.equal((await replacement.prepare(incoming, 1)).source, 'name id', 'a repeated step goes on')
  t.equal((await replacement.prepare(incoming, 3)).source, undefined)
  t.strictSame(disk.rows(), both('shop'), 'a new transfer begins with nothing')
  await disk.unpack(SHOP, 3)
  rmSync(`${root}/srv/new.orlop-new`, { recursive: true })
  await t.rejects(replacement.swap('shop', 3), /\/srv\/new was unpacked, and is missing/)
  t.strictSame([disk.rows()['shop_db/_data'], await mayStart(disk)], ['shop', true], 'nothing has begun')
  await t.rejects(
    replacement.swap('shop', 3),
    /\/srv\/new was unpacked, and is missing/,
    'nor at a second try',
  )
})

t.test('files that a crash has left beside the data get into no point', async t => {
  const disk = await home(t)
  disk.write('/srv/new.orlop-new/new/stale/rows', 'stale')
  await disk.unpack(SHOP, 1)
  await disk.replacement.swap('shop', 1)
  t.strictSame(disk.rows(), SWAPPED)
})

t.test('a swap overwrites no old data, and a repeated one leaves what was written since', async t => {
  const disk = await home(t)
  await disk.unpack(SHOP, 1)
  disk.write('/srv/new.orlop-old-1/rows', 'earlier')
  await t.rejects(disk.replacement.swap('shop', 1), /has got content after it was set aside/)
  t.match(disk.rows(), { '/srv/new': 'shop', '/srv/new.orlop-old-1': 'earlier' })
  rmSync(`${disk.root}/srv/new.orlop-old-1`, { recursive: true })
  await disk.replacement.swap('shop', 1)
  disk.write('/srv/new/rows', 'since')
  t.strictSame(await disk.replacement.swap('shop', 1), KEYS)
  t.strictSame(disk.rows(), { ...SWAPPED, '/srv/new': 'since' })
})

t.test('a swap sets a file aside too, and replaces the target of a link', async t => {
  const disk = new Disk(t)
  disk.write('/srv/file', 'older')
  disk.write('/mnt/target/rows', 'older')
  symlinkSync(`${disk.root}/mnt/target`, `${disk.root}/srv/link`)
  await disk.unpack(app(bind('/srv/file', '/a'), bind('/srv/link', '/b')), 1)
  await disk.replacement.swap('shop', 1)
  t.equal(readlinkSync(`${disk.root}/srv/link`), `${disk.root}/mnt/target`)
  t.strictSame(readdirSync(`${disk.root}/srv`).sort(), ['file', 'file.orlop-old-1', 'link'])
  t.match(disk.rows(), { '/mnt/target': 'point', '/mnt/target.orlop-old-1': 'older' })
})

t.test('old data stays while anything about the app is in doubt', async t => {
  const disk = await home(t)
  await disk.unpack(SHOP, 1)
  await disk.replacement.noteSaved('shop', 1)
  await disk.replacement.swap('shop', 1)
  for (const [why, head] of Object.entries({
    'the swap is not in the head yet': { generation: 1, transferredIn: undefined },
    'etcd has lost the generation': { generation: undefined, transferredIn: undefined },
    'another transfer has begun': { transfer: {} },
    'it rolls out': { phase: 'rolling' },
    'it is undeployed': { phase: 'removed' },
    'an older head names another home': { home: THERE, generation: 1, transferredIn: 0 },
  })) {
    await disk.tend('shop', { ...AT_HOME, ...head }, 2)
    t.strictSame(disk.rows(), SWAPPED, why)
  }
})

t.test("a machine sets data aside only as a former home, and only what is the app's alone", async t => {
  const disk = await home(t)
  await disk.tend('shop', { ...MOVED, newHome: HERE })
  await disk.tend('shop', { ...MOVED, home: undefined })
  await disk.tend('shop', AT_HOME)
  await disk.tend('shop', MOVED)
  t.strictSame(disk.rows(), both('shop'), 'it was the home after that transfer')
  await disk.deploy({ ...app(reads('/srv/new')), app: 'blog' })
  await disk.tend('shop', { ...MOVED, generation: 4, transferredIn: 3 })
  t.strictSame(disk.rows(), { '/srv/new': 'shop', 'shop_db/_data.orlop-old-3': 'shop' })
})

t.test('a new home must have the configuration that a point or an archive lacks', async t => {
  const disk = await home(t)
  const revision = app(
    volume('db', '/a'),
    ...['/etc/ntfy', '/etc/ssl/certs/own.pem', '/etc/ssl', '/etc/localtime'].map(reads),
  )
  t.strictSame(neededPaths(revision, ['/etc/ntfy']), ['/etc/ssl/certs/own.pem'])
  const incoming = { app: 'shop', data: [], disks: {}, bytes: 0, needs: ['/etc/ntfy'] }
  const lack = /^\/etc\/ntfy does not come with the data, and is missing or empty on core-01/
  mkdirSync(`${disk.root}/etc/ntfy`, { recursive: true })
  t.match(await disk.replacement.refusals(incoming), [lack])
  t.strictSame(await disk.replacement.refusals({ ...incoming, isAtHome: true }), [])

  const upload = await disk.data.saveUpload(await disk.data.exportData('shop', ['volume shop_db']))
  const copy = revisionOf({ db: { volumes: [volume('db', '/a'), bind('/etc/ntfy', '/b')] } }, { app: 'copy' })
  const restore = () => disk.data.makeData(copy, [], { machineId: HERE.id, upload, isRestore: true })
  await t.rejects(restore(), { message: lack })
  disk.write('/etc/ntfy/server.yml', 'deny-all')
  t.strictSame(await disk.replacement.refusals(incoming), [])
  t.strictSame(await restore(), ['/etc/ntfy', 'volume copy_db'])
})

t.test('a service does not start where a folder that it reads below /etc is missing', async t => {
  const disk = new Disk(t)
  const revision = app(reads('/etc/ntfy'), reads('/etc/localtime'))
  await t.rejects(disk.deploy(revision), /\/etc\/ntfy is missing on core-01, and no service writes it/)
  // As 9600a615 has translated it.
  const service = { ...revision.services[0], data: [], isAtHome: false }
  await t.rejects(disk.data.checkPaths(service), /\/etc\/ntfy is missing on core-01, and db reads it/)
  await t.resolves(disk.data.checkPaths({ ...service, kind: 'global' }))
  disk.write('/etc/ntfy/server.yml', 'deny-all')
  await t.resolves(disk.data.checkPaths(service))
})

t.test('an archive gets its name only when it is on disk, and never over content', async t => {
  const disk = await home(t)
  const archive = await buffer(await disk.data.exportData('shop', KEYS))
  const seed = async isRestore => ({
    machineId: HERE.id,
    upload: await disk.data.saveUpload(Readable.from([archive])),
    isRestore,
  })
  disk.write('/srv/new/rows', 'since')
  await disk.data.makeData(SHOP, [], await seed(false))
  t.equal(disk.rows()['/srv/new'], 'since', "the client's copy is not used")
  await disk.data.deleteData('shop', KEYS)
  const restore = await seed(true)
  disk.syncFails = true
  await t.rejects(disk.data.makeData(SHOP, [], restore), /^sync/)
  t.strictSame(disk.rows(), {})
  disk.syncFails = false
  await disk.data.makeData(SHOP, [], restore)
  t.strictSame(disk.rows(), both('shop'))
})

t.test('an upload stays for as long as a roll-out awaits it', async t => {
  const disk = await home(t)
  const save = async () => await disk.data.saveUpload(await disk.data.exportData('shop', KEYS))
  const upload = await save()
  disk.apps.set('shop', { head: { seed: { upload } } })
  utimesSync(`${disk.root}/var/lib/apps/.uploads/${upload}`, 1, 1)
  await save()
  await disk.data.sweepUploads()
  await t.resolves(disk.data.readUpload(upload))
  await t.rejects(disk.data.readUpload('../.ledgers/shop.json'), /invalid ID/)
})
