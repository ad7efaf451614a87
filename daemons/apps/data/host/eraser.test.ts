// `undeploy --delete-data` deletes all copies of the app's own data, and nothing else, whichever call fails.

import { existsSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'
import t from 'tap'
import { keyOf } from '#lib/apps/revision.ts'
import { Disk, HERE, THERE } from '../../../../test/lib/apps/disk.ts'
import { bind, revisionOf, volume } from '../../../../test/lib/apps/revisions.ts'

const app = (name, ...volumes) => revisionOf({ db: { volumes } }, { app: name })
const SHOP = app(
  'shop',
  volume('db', '/a'),
  bind('./up', '/b'),
  bind('/srv/new', '/c'),
  bind('/srv/found', '/d'),
)
const KEYS = SHOP.data.map(keyOf)
const MOVED = { phase: 'removing', home: THERE, made: KEYS, generation: 2, transferredIn: 1 }
const LEDGER = '/var/lib/apps/.ledgers/shop.json'
const FOREIGN = { '/srv/found': 'older', 'blog_db/_data': 'blog' }

async function home(t) {
  const disk = new Disk(t)
  disk.write('/srv/found/rows', 'older')
  await disk.deploy(SHOP)
  await disk.deploy(app('blog', volume('db', '/a')))
  return disk
}

/** As 9600a615 has written it. */
function forgetOwners(disk) {
  const { old, ...ledger } = JSON.parse(readFileSync(disk.root + LEDGER, 'utf8'))
  disk.write(LEDGER, JSON.stringify({ ...ledger, old: old.map(({ isOwn: _, ...one }) => one) }))
}

const listed = async disk =>
  (await disk.replacement.oldData('shop')).map(({ path }) => path.slice(disk.root.length))

t.test('a former home deletes what it has set aside, or is about to', async t => {
  for (const state of ['just returned', 'set aside', 'set aside and held'])
    await t.test(state, async t => {
      const disk = await home(t)
      if (state.endsWith('held')) await disk.replacement.noteSaved('shop', 1)
      if (state !== 'just returned') await disk.tend('shop', MOVED)
      if (state.endsWith('held')) forgetOwners(disk)
      await disk.data.deleteLeftovers('shop', MOVED)
      t.strictSame([disk.rows(), disk.volumeNames()], [FOREIGN, ['blog_db']])
      t.strictSame(await disk.replacement.apps(), ['blog'])
    })
})

t.test('the home, and data that no move or restore has left behind, are not leftovers', async t => {
  const disk = await home(t)
  const before = disk.rows()
  const elsewhere = { ...MOVED, generation: undefined, transferredIn: undefined }
  await disk.data.deleteLeftovers('shop', elsewhere)
  t.strictSame(disk.rows(), before, 'after --home with --empty')
  await disk.unpack(SHOP, 3)
  const unpacked = disk.rows()
  await disk.data.deleteLeftovers('shop', { ...MOVED, home: HERE })
  t.strictSame(disk.rows(), unpacked, 'on the home')
  await disk.data.deleteLeftovers('shop', elsewhere)
  t.strictSame(
    [disk.rows(), await disk.data.hasData('shop')],
    [before, true],
    'only the unpacked backup goes',
  )
})

t.test('a machine that has only adopted data keeps its record of that', async t => {
  const disk = new Disk(t)
  disk.write('/srv/found/rows', 'older')
  const made = await disk.deploy(app('shop', bind('/srv/found', '/d')))
  await disk.data.deleteLeftovers('shop', { phase: 'removing', home: THERE, made })
  t.equal(await disk.data.hasData('shop'), true)
})

t.test('the home deletes what a restore has replaced, unless that predates the app', async t => {
  for (const release of ['this', '9600a615'])
    await t.test(release, async t => {
      const disk = await home(t)
      await disk.unpack(SHOP, 1)
      await disk.replacement.swap('shop', 1)
      if (release !== 'this') forgetOwners(disk)
      await disk.unpack(SHOP, 3)
      await disk.data.deleteData('shop', KEYS)
      t.strictSame(disk.rows(), { ...FOREIGN, '/srv/found': 'point', '/srv/found.orlop-old-1': 'older' })
      t.strictSame([await listed(disk), await disk.data.hasData('shop')], [['/srv/found.orlop-old-1'], false])
    })
})

t.test("a volume's device that a restore has set aside is not the app's to delete", async t => {
  const disk = new Disk(t)
  const top = { volumes: { db: { driver_opts: { o: 'bind', device: `${disk.root}/srv/device` } } } }
  const revision = revisionOf({ db: { volumes: [volume('db', '/a')] } }, { top })
  disk.write('/srv/device/rows', 'older')
  const made = await disk.deploy(revision)
  await disk.unpack(revision, 1)
  await disk.replacement.swap('shop', 1)
  await disk.data.deleteData('shop', made)
  t.strictSame(disk.rows(), { '/srv/device': 'point', '/srv/device.orlop-old-1': 'older' })
})

t.test('old data that another app has been given stays, also beside a volume and in the folder', async t => {
  const disk = await home(t)
  await disk.replacement.noteSaved('shop', 1)
  await disk.tend('shop', MOVED)
  const olds = await listed(disk)
  const data = olds.map(path => ({ kind: 'folder', path, source: path }))
  await disk.data.makeData({ app: 'rescue', services: [], data }, [], undefined)
  const before = disk.rows()
  await disk.tend('shop', { ...MOVED, phase: 'running' }, 2)
  await disk.data.deleteLeftovers('shop', MOVED)
  t.strictSame([disk.rows(), await listed(disk), olds.length], [before, olds, 3])
})

t.test('data that another app reaches by a link stays', async t => {
  const disk = await home(t)
  symlinkSync(`${disk.root}/srv/new`, `${disk.root}/srv/link`)
  await disk.deploy(app('reader', { ...bind('/srv/link', '/a'), read_only: true }))
  await disk.data.deleteData('shop', KEYS)
  t.equal(readFileSync(`${disk.root}/srv/link/rows`, 'utf8'), 'shop')
  t.equal(existsSync(`${disk.root}/var/lib/apps/shop`), false)
})

t.test('a damaged ledger of any app stops the deletion before it begins', async t => {
  const disk = await home(t)
  const before = disk.rows()
  for (const name of ['blog', 'shop']) {
    disk.write(`/var/lib/apps/.ledgers/${name}.json`, '{"format":2,"created":[],"external":[]}')
    await t.rejects(disk.data.deleteData('shop', KEYS), /is damaged, or of a newer release/)
    await t.rejects(disk.data.deleteLeftovers('shop', MOVED), /is damaged/)
    if (name === 'blog') await t.resolves(disk.data.deleteLeftovers('absent', MOVED), 'it has nothing here')
    rmSync(`${disk.root}/var/lib/apps/.ledgers/${name}.json`)
  }
  t.strictSame(disk.rows(), before)
})

for (const where of ['the home', 'a former home'])
  t.test(
    `on ${where} each call fails once: nothing foreign goes, and a second try ends the work`,
    async t => {
      const disk = await home(t)
      await disk.deploy(app('blog', { ...bind('/srv/new', '/a'), read_only: true }))
      const kept = { ...FOREIGN, '/srv/new': 'shop' }
      if (where !== 'the home') await disk.tend('shop', MOVED)
      const work = () =>
        where === 'the home' ? disk.data.deleteData('shop', KEYS) : disk.data.deleteLeftovers('shop', MOVED)
      const wrong = []
      const faults = await disk.failEachCall(work, async () => {
        await work()
        if (!isDeepStrictEqual(disk.rows(), kept)) wrong.push(disk.rows())
      })
      t.strictSame([wrong, faults > 10], [[], true], `${faults} faults`)
    },
  )

t.test('a folder of the app stays if it holds old data that does', async t => {
  const disk = await home(t)
  const old = [{ path: `${disk.root}/srv/new/part.orlop-old-1`, generation: 1, isHeld: false, isOwn: false }]
  disk.write('/srv/new/part.orlop-old-1/rows', 'older')
  disk.write(LEDGER, JSON.stringify({ ...JSON.parse(readFileSync(disk.root + LEDGER, 'utf8')), old }))
  await disk.data.deleteData('shop', KEYS)
  t.equal(disk.rows()['/srv/new/part.orlop-old-1'], 'older')
})
