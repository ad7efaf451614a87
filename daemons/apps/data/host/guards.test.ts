// Each guard before a swap, a deletion of old data or a first start. replace.test.ts has the good ways.

import {
  chmodSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
} from 'node:fs'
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

t.test('each call of a discard fails once: a part of a backup never passes for the whole', async t => {
  const disk = await home(t)
  await disk.unpack(SHOP, 1)
  const isSafe = async rows =>
    Object.keys(rows).length === 4 || !(await disk.replacement.holds('shop', 1, 'name'))
  const work = () => disk.tend('shop', { home: HERE, generation: 1 })
  await survives(t, disk, work, both('shop'), isSafe)
})

t.test('a swap takes only the whole backup of its own transfer', async t => {
  const disk = await home(t)
  const { replacement, root } = disk
  await disk.unpack(SHOP, 1)
  const holds = [await replacement.holds('shop', 1, 'other'), await replacement.holds('shop', 3, 'name')]
  t.strictSame(holds, [false, false])
  await t.rejects(replacement.swap('shop', 3), /the unpacked backup is gone/)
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

t.test('files that a crash has left beside the data get into no backup', async t => {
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

t.test('a new home must have the configuration that a backup or an archive lacks', async t => {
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

t.test('a folder with a disk below it is neither replaced, set aside nor deleted as old data', async t => {
  const incoming = { app: 'shop', data: SHOP.data, disks: {}, bytes: 0 }
  await t.test('present data', async t => {
    const disk = await home(t)
    disk.mount(t, '/srv/new/a disk')
    t.match(await disk.replacement.refusals(incoming), [/^\/srv\/new is or has a mount point/])
    await disk.tend('shop', MOVED)
    t.strictSame(disk.rows(), { '/srv/new': 'shop', 'shop_db/_data.orlop-old-1': 'shop' })
  })
  await t.test('old data', async t => {
    const disk = await home(t)
    await disk.replacement.noteSaved('shop', 1)
    await disk.tend('shop', MOVED)
    disk.mount(t, '/srv/new.orlop-old-1/a disk')
    await disk.tend('shop', MOVED, 2)
    await disk.data.deleteLeftovers('shop', MOVED)
    t.strictSame(disk.rows(), { '/srv/new.orlop-old-1': 'shop' })
  })
})

t.test('a name that old data has had is forgotten with it', async t => {
  const disk = await home(t)
  await disk.replacement.noteSaved('shop', 1)
  await disk.tend('shop', MOVED)
  await disk.tend('shop', MOVED, 2)
  disk.write('/srv/new.orlop-old-1/rows', 'put back by hand')
  await disk.tend('shop', MOVED, 2)
  t.strictSame(disk.rows(), { '/srv/new.orlop-old-1': 'put back by hand' })
})

t.test('a part that vanishes during a swap keeps all services down', async t => {
  const disk = await home(t)
  await disk.unpack(SHOP, 1)
  disk.write('/var/lib/docker/volumes/shop_db/_data.orlop-old-1/rows', 'in the way')
  await t.rejects(disk.replacement.swap('shop', 1), /has got content/)
  rmSync(`${disk.root}/var/lib/docker/volumes/shop_db`, { recursive: true })
  await t.rejects(disk.replacement.swap('shop', 1), /volume shop_db was unpacked, and is missing/)
  t.equal(await mayStart(disk), false)
})

t.test(
  "a transfer clears an earlier one's parts, and labels only the volumes that are the app's",
  async t => {
    const disk = await home(t)
    await disk.unpack(SHOP, 1)
    const top = { volumes: { own: {}, lent: { name: 'lent', external: true } } }
    const next = revisionOf({ db: { volumes: [volume('own', '/a'), volume('lent', '/b')] } }, { top })
    await disk.unpack(next, 3)
    const made = await disk.replacement.swap('shop', 3)
    t.strictSame(disk.rows(), { ...both('shop'), 'lent/_data': 'point', 'shop_own/_data': 'point' })
    t.strictSame((await disk.volumes.inspectVolume('shop_own')).Labels, { 'orlop.app': 'shop' })
    await disk.data.deleteData('shop', made)
    t.strictSame(disk.rows(), { 'lent/_data': 'point' })
  },
)

t.test('room and disks are asked for only where they are lacking', async t => {
  const disk = await home(t)
  const refusals = async (more, generation?) =>
    (
      await disk.replacement.refusals(
        { app: 'shop', data: SHOP.data, disks: {}, bytes: 0, ...more },
        generation,
      )
    ).length
  t.equal(await refusals({ disks: { '/srv/new': '/' } }), 0)
  t.equal(await refusals({ disks: { '/srv/new': `${disk.root}/mnt` } }), 1)
  t.equal(
    await refusals({ disks: { 'volume shop_db': `${disk.root}/mnt` } }),
    0,
    "Docker's folder lies anywhere",
  )
  disk.write('/mnt/any', 'file')
  t.equal(await refusals({ disks: { '/srv/new': `${disk.root}/mnt` } }), 0)
  await disk.unpack(SHOP, 1)
  t.strictSame([await refusals({ bytes: 1e18 }, 1), await refusals({ bytes: 1e18 }, 3)], [0, 1])
  const data = [{ kind: 'volume', name: 'raw', options: { type: 'ext4', device: `${disk.root}/dev/sdb` } }]
  await t.rejects(refusals({ data }), /a device that only Docker mounts/)
})

t.test('a home whose move has only begun still gives its data up when that has ended', async t => {
  const disk = await home(t)
  await disk.tend('shop', { home: HERE, newHome: THERE, generation: 1, transfer: {} })
  t.equal(
    JSON.parse(readFileSync(`${disk.root}/var/lib/apps/.ledgers/shop.json`, 'utf8')).generation,
    undefined,
  )
  await disk.tend('shop', MOVED)
  t.strictSame(disk.rows(), both('shop', '.orlop-old-1'))
})

t.test('an archive brings a folder that is only read, also if its disk is gone', async t => {
  const disk = new Disk(t)
  const revision = app(reads('/etc/ntfy'))
  disk.write('/etc/ntfy/rows', 'deny-all')
  const made = await disk.deploy(revision)
  const upload = await disk.data.saveUpload(await disk.data.exportData('shop', made))
  rmSync(`${disk.root}/etc/ntfy`, { recursive: true })
  const disks = { '/etc/ntfy': `${disk.root}/etc` }
  disk.write(
    '/var/lib/apps/.ledgers/shop.json',
    JSON.stringify({ format: 1, created: [], external: [], disks }),
  )
  await disk.data.makeData(revision, [], { machineId: HERE.id, upload, isRestore: true })
  t.strictSame(disk.rows(), { '/etc/ntfy': 'deny-all' })
})

t.test(
  'a new user gets only the empty folders that were made for the app, and that its service writes',
  async t => {
    const disk = new Disk(t)
    mkdirSync(`${disk.root}/srv/found`, { recursive: true })
    const names = ['empty', 'full', 'found', 'read']
    const writer = { volumes: names.map(name => bind(`/srv/${name}`, `/${name}`)) }
    const db = { volumes: [...writer.volumes.slice(0, 3), reads('/srv/read')] }
    const revision = revisionOf({ db, writer })
    await disk.data.makeData(revision, [], undefined)
    disk.write('/srv/full/rows', 'rows')
    for (const name of names) chmodSync(`${disk.root}/srv/${name}`, 0o555)
    await disk.data.admit('shop', revision.services[0], { uid: 1000, gid: 1000 })
    const changed = names.filter(name => (statSync(`${disk.root}/srv/${name}`).mode & 0o777) !== 0o555)
    for (const name of names) chmodSync(`${disk.root}/srv/${name}`, 0o755)
    // Only a folder of root's is handed over, and only root can make one.
    t.strictSame(changed, process.getuid() === 0 ? ['empty'] : [])
  },
)

t.test('a volume that only Docker mounts counts as present, and is not exported as empty', async t => {
  const disk = new Disk(t)
  const top = { volumes: { db: { driver_opts: { type: 'ext4', device: `${disk.root}/dev/sdb` } } } }
  const made = await disk.data.makeData(
    revisionOf({ db: { volumes: [volume('db', '/a')] } }, { top }),
    [],
    undefined,
  )
  await t.resolves(disk.data.checkData('shop', { home: HERE, made }, made))
  await t.rejects(disk.data.exportData('shop', made), /a device that only Docker mounts/)
})

t.test(
  'a ledger of another shape is not taken for an empty one, and no name leads out of their folder',
  async t => {
    const disk = await home(t)
    for (const lists of [{ created: [] }, { external: [] }]) {
      disk.write('/var/lib/apps/.ledgers/shop.json', JSON.stringify({ format: 1, ...lists }))
      await t.rejects(disk.data.deleteData('shop', KEYS), /shop.json is damaged/)
    }
    await t.rejects(disk.data.hasData('../shop'), /invalid name/)
    t.strictSame(disk.rows(), both('shop'))
  },
)
