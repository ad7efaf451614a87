import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import t from 'tap'
import { pack } from 'tar-stream'
import { packSeeds } from '#lib/apps/archive/host/pack.ts'
import { matchArchive } from '#lib/apps/archive/manifest.ts'
import { checkArchive, readManifest } from '#lib/apps/archive/read.ts'
import { UserError } from '#lib/errors.ts'
import { mountPointOf } from '../../daemons/apps/data/host/disk.ts'
import { place } from '../../daemons/apps/data/host/unpack.ts'
import { bind, revisionOf } from '../lib/apps/revisions.ts'
import { Random } from '../lib/random.ts'
import { machineFor, revisionWith } from './data-lib.ts'

const SHOP = revisionWith('shop')
const PROJECT = '/var/lib/apps/shop/project'
const bytesOf = bytes => Readable.from([bytes])

/** Names, types, modes, owners, times, link counts and contents, as find and sha256sum see them. */
function listing(folder) {
  const script = `find . -printf '%p %y %m %U %G %TY %l' -type f -printf ' %n' -printf '\\n' -o -printf '\\n' | sort; find . -type f -exec sha256sum {} + | sort`
  return execFileSync('sh', ['-c', script], { cwd: folder, env: { ...process.env, LC_ALL: 'C' } }).toString(
    'latin1',
  )
}

async function filled(t) {
  const one = await machineFor(t, 'one')
  const made = await one.data.makeData(SHOP, [], undefined)
  const db = one.volumes.pathOf('shop_db')
  fs.mkdirSync(`${db}/base/${'long'.repeat(40)}`, { recursive: true, mode: 0o750 })
  fs.writeFileSync(`${db}/base/${'long'.repeat(40)}/rows $é\n`, randomBytes(700_000), { mode: 0o600 })
  fs.writeFileSync(Buffer.from(`${db}/latin-\xe9`, 'latin1'), 'old name')
  fs.writeFileSync(`${db}/empty`, '')
  fs.writeFileSync(`${db}/tool`, 'x')
  if (process.getuid() === 0) fs.chownSync(`${db}/tool`, 1_000_999, 999)
  fs.chmodSync(`${db}/tool`, 0o4755)
  fs.utimesSync(`${db}/tool`, 1e9, 1e9)
  fs.linkSync(`${db}/tool`, `${db}/twin`)
  fs.writeFileSync(`${one.root}/private`, '', { mode: 0o600 })
  fs.symlinkSync(`${one.root}/private`, `${db}/outside`)
  fs.chmodSync(db, 0o700)
  fs.writeFileSync(`${one.root}${PROJECT}/media/cache/a`, 'a')
  fs.writeFileSync(`${one.root}${PROJECT}/acme.json`, '{}')
  return { ...one, made, db, archive: await buffer(await one.data.exportData('shop', made)) }
}

async function seedOn(machine, archive, isRestore = true) {
  return { machineId: machine.home.id, upload: await machine.data.saveUpload(bytesOf(archive)), isRestore }
}

t.test('data is made once, and never recreated', async t => {
  const { data, volumes, home, root } = await machineFor(t, 'one')
  const made = await data.makeData(SHOP, [], undefined)
  t.equal(fs.statSync(`${root}/var/lib/apps`).mode & 0o777, 0o700)
  t.equal(fs.readFileSync(`${root}${PROJECT}/acme.json`, 'utf8'), '')
  await t.resolves(data.checkData('shop', { home, made }, made))
  await t.rejects(
    data.checkData('shop', { home: { id: 'x', name: 'two' }, made }, made),
    /is on two, not on one/,
  )
  await t.rejects(data.checkData('shop', { home, made: [] }, made), /has not been made yet/)
  const missing = { message: 'volume shop_db is missing on one', hint: 'put it back, or restore a backup' }
  await volumes.removeVolume('shop_db')
  t.strictSame(await data.makeData(SHOP, made, undefined), made)
  await t.rejects(data.checkData('shop', { home, made }, made), missing)
  await t.rejects(data.exportData('shop', made), missing)
  await volumes.createVolume({ Name: 'shop_db' })
  await t.rejects(
    data.checkData('shop', { home, made }, made),
    missing,
    'an empty one of that name is not it',
  )
  fs.writeFileSync(`${volumes.pathOf('shop_db')}/rows`, 'put back by hand')
  await t.resolves(data.checkData('shop', { home, made }, made))
})

t.test('an export is restored on another machine, under another name', async t => {
  const one = await filled(t)
  const two = await machineFor(t, 'two', one.data)
  const seed = await seedOn(one, one.archive)
  const copy = revisionWith('copy')
  t.strictSame(matchArchive(await readManifest(bytesOf(one.archive)), copy), { refusals: [], notes: [] })
  const made = await two.data.makeData(copy, [], seed)
  t.equal(listing(two.volumes.pathOf('copy_db')), listing(one.db))
  t.equal(fs.statSync(`${one.root}/private`).mode & 0o777, 0o600, 'no link is followed')
  t.equal(listing(`${two.root}/var/lib/apps/copy`), listing(`${one.root}/var/lib/apps/shop`))
  t.strictSame(await two.data.makeData(copy, [], seed), made, 'a new leader may ask again')
  await t.rejects(
    two.data.makeData(copy, [], await seedOn(two, one.archive)),
    /nothing is restored over data/,
  )
  const names = execFileSync('tar', ['--warning=no-unknown-keyword', '-t'], { input: one.archive }).toString()
  t.match(names, /^orlop-export.json\nvolumes\/shop_db\/?\n.*\norlop-export.end\n$/s, 'tar reads it')
  t.match(matchArchive({ app: 'x', data: ['volume y'] }, SHOP).refusals, [/none of this app's data/])
})

t.test('a restore that fails at any step shows no part of a datum, and can be repeated', async t => {
  const one = await filled(t)
  const whole = listing(one.db)
  const real = { ...fs.promises }
  let stepsLeft = Number.POSITIVE_INFINITY
  // Once the disk has failed it stays so, which also keeps the cleaning up from running, as a crash would.
  for (const name of ['rename', 'link', 'rm', 'mkdir'])
    fs.promises[name] = (...args) =>
      stepsLeft-- > 0
        ? real[name](...args)
        : Promise.reject(Object.assign(new Error('full'), { code: 'ENOSPC' }))
  syncBuiltinESMExports()
  t.teardown(() => {
    Object.assign(fs.promises, real)
    syncBuiltinESMExports()
  })
  const seen = []
  for (let hasFailed = true; hasFailed;) {
    const two = await machineFor(t, 'two')
    const seed = await seedOn(two, one.archive)
    stepsLeft = seen.length
    hasFailed = await two.data.makeData(SHOP, [], seed).then(
      () => false,
      () => true,
    )
    stepsLeft = Number.POSITIVE_INFINITY
    const db = two.volumes.pathOf('shop_db')
    const isEmpty = !fs.existsSync(db) || fs.readdirSync(db).length === 0
    const between = isEmpty ? 'empty' : listing(db) === whole ? 'whole' : 'part'
    await two.data.makeData(SHOP, [], seed)
    seen.push(`${between}, then ${listing(db) === whole ? 'whole' : 'wrong'}`)
  }
  t.strictSame([...new Set(seen)], ['empty, then whole', 'whole, then whole'], `${seen.length} steps`)
})

t.test('an archive that is cut, changed or leaves its data is refused at its upload', async t => {
  const { data, archive, root } = await filled(t)
  const random = new Random(1)
  const end = archive.lastIndexOf('"skipped"')
  for (const length of [0, 100, 512, 1024, 1536, ...Array.from({ length: 20 }, () => random.below(end))])
    await t.rejects(data.saveUpload(bytesOf(archive.subarray(0, length))), UserError, `cut at ${length}`)
  const changed = Buffer.from(archive)
  changed[300_000] ^= 1
  await t.rejects(data.saveUpload(bytesOf(changed)), /its checksum differs/)
  await t.rejects(data.saveUpload(bytesOf(randomBytes(5000))), UserError)
  const link = { name: 'volumes/v/l', type: 'symlink', linkname: '/' }
  for (const entries of [
    [{ name: 'volumes/v/../../x' }],
    [{ name: '/etc/x' }],
    [link, { name: 'volumes/v/l/x' }],
    [link, { name: 'volumes/v/h', type: 'link', linkname: 'volumes/v/l/etc/shadow' }],
    [{ name: 'volumes/v/d', type: 'block-device' }],
    [{ name: 'volumes/other', type: 'directory' }],
  ]) {
    const tar = pack()
    tar.entry({ name: 'orlop-export.json' }, '{"format":1,"app":"a","data":["volume v"]}')
    for (const header of [{ name: 'volumes/v', type: 'directory' }, ...entries]) tar.entry(header, '')
    tar.finalize()
    await t.rejects(data.saveUpload(tar), /the archive is refused/, entries.at(-1).name)
  }
  t.strictSame(fs.readdirSync(`${root}/var/lib/apps/.uploads`), [])
})

t.test('--data starts as a copy, and a pipe is left out with a word', async t => {
  const one = await machineFor(t, 'one')
  fs.mkdirSync(`${one.root}/laptop`)
  fs.writeFileSync(`${one.root}/laptop/logo`, 'logo')
  execFileSync('mkfifo', [`${one.root}/laptop/pipe`])
  const seeds = [{ source: `${one.root}/laptop`, path: `${PROJECT}/media` }]
  const archive = await buffer(packSeeds('shop', seeds, () => {}))
  t.match((await checkArchive(bytesOf(archive))).skipped, [/media\/pipe is a socket, pipe or device/])
  await one.data.makeData(SHOP, [], await seedOn(one, archive, false))
  t.strictSame(fs.readdirSync(`${one.root}${PROJECT}/media`), ['cache', 'logo'])
})

t.test('deleting leaves what was not made for the app', async t => {
  const { data, volumes, root, lines } = await machineFor(t, 'one')
  const folder = path => ({ kind: 'folder', path, source: path })
  const external = { kind: 'volume', name: 'shared', isExternal: true }
  const revision = revisionWith('shop', external, folder('/srv/old'), folder('/srv/new'))
  await t.rejects(data.makeData(revision, [], undefined), /the external volume shared does not exist on one/)
  await volumes.createVolume({ Name: 'shared' })
  fs.mkdirSync(`${root}/srv/old`, { recursive: true })
  await data.deleteData('shop', await data.makeData(revision, [], undefined))
  t.strictSame([...volumes.all.keys()], ['shared'])
  t.strictSame(fs.readdirSync(`${root}/srv`), ['old'])
  t.notOk(fs.existsSync(`${root}/var/lib/apps/shop`))
  t.equal(lines.length, 2)
})

t.test("deleting needs proof that the data is this app's alone", async t => {
  for (const isLedgerLost of [false, true]) {
    const { data, volumes, root } = await machineFor(t, 'one')
    const named = (name, isExternal = false) => ({ kind: 'volume', name, isExternal })
    const shared = { kind: 'folder', path: '/srv/shared', source: '/srv/shared' }
    for (const Name of ['external', 'found']) await volumes.createVolume({ Name })
    await volumes.createVolume({ Name: 'foreign', Labels: { 'orlop.app': 'other' } })
    const all = [named('external', true), named('found'), named('foreign'), named('lent'), shared]
    const made = await data.makeData(revisionWith('shop', ...all), [], undefined)
    await data.makeData(
      revisionWith('blog', shared, named('lent', true), { ...shared, path: `${PROJECT}/media` }),
      [],
      undefined,
    )
    if (isLedgerLost) fs.rmSync(`${root}/var/lib/apps/.ledgers/shop.json`)
    await data.deleteData('shop', made)
    t.strictSame([...volumes.all.keys()], ['external', 'found', 'foreign', 'lent', 'blog_db'])
    t.strictSame([fs.readdirSync(`${root}/srv`), fs.readdirSync(root + PROJECT)], [['shared'], ['media']])
    t.strictSame([await data.hasData('shop'), await data.hasData('blog')], [false, true])
    fs.writeFileSync(`${root}/var/lib/apps/.ledgers/blog.json`, '')
    await t.rejects(data.deleteData('blog', ['volume blog_db']), /blog.json is damaged/)
  }
})

t.test('the empty mount point of a disk is not taken for the data', async t => {
  const { data, root, home } = await machineFor(t, 'one')
  const revision = revisionOf({ db: { volumes: [bind('/mnt/disk', '/data')] } })
  const made = await data.makeData(revision, [], undefined)
  const file = `${root}/var/lib/apps/.ledgers/shop.json`
  const ledger = JSON.parse(fs.readFileSync(file))
  t.strictSame(ledger.disks, { '/mnt/disk': await mountPointOf(root) })
  t.equal(await mountPointOf('/proc/self/absent'), '/proc')
  fs.writeFileSync(file, JSON.stringify({ ...ledger, disks: { '/mnt/disk': `${root}/mnt/disk` } }))
  await t.rejects(data.checkData('shop', { home, made }, made), /is not mounted on one/)
  await t.rejects(data.exportData('shop', made), /is not mounted on one/)
  await t.rejects(data.makeData(revision, [], undefined), /is not mounted on one/)
  fs.writeFileSync(`${root}/mnt/disk/rows`, 'moved here by hand')
  await data.checkData('shop', { home, made }, made)
  t.strictSame(JSON.parse(fs.readFileSync(file)), ledger)
  const reader = revisionOf({ db: { volumes: [{ ...bind('/mnt/films', '/films'), read_only: true }] } })
  await t.rejects(data.makeData(reader, made, undefined), /films is missing on one, and no service writes it/)
  t.strictSame(fs.readdirSync(`${root}/mnt`), ['disk'])
})

t.test('unpacked data replaces no content, and is missed if it is gone', async t => {
  const { root } = await machineFor(t, 'one')
  await t.rejects(place(`${root}/rows`), /was unpacked, and is missing/)
  for (const name of ['rows', 'rows.orlop-new']) fs.writeFileSync(`${root}/${name}`, name)
  await t.rejects(place(`${root}/rows`), /has got content/)
})

t.test('the sweep removes only uploads that are a day old', async t => {
  const { data, archive, root } = await filled(t)
  const [old, fresh] = [await data.saveUpload(bytesOf(archive)), await data.saveUpload(bytesOf(archive))]
  fs.utimesSync(`${root}/var/lib/apps/.uploads/${old}`, 1, 1)
  await data.sweepUploads()
  t.strictSame(fs.readdirSync(`${root}/var/lib/apps/.uploads`), [fresh])
})
