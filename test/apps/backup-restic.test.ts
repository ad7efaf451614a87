// Debian's restic under the code that heals, removes and unpacks. It is what backup-sim/restic.ts imitates.

import { hash, randomBytes } from 'node:crypto'
import { chmod, mkdir, readdir, readFile, rm, stat, truncate, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename } from 'node:path'
import t from 'tap'
import { nameOf, roomFor, tagsOf } from '#lib/apps/backup/points.ts'
import { runTool } from '#lib/host/run.ts'
import { Healer } from '../../daemons/apps/backup/host/healer.ts'
import { Remover } from '../../daemons/apps/backup/host/remover.ts'
import { Shelf } from '../../daemons/apps/backup/host/shelf.ts'
import { Repository } from '../../daemons/apps/backup/restic/host/repository.ts'
import { STATUS } from '../../daemons/apps/backup/restic/output.ts'
import { unpack } from '../../daemons/apps/backup/worker/host/unpack.ts'
import { temporaryFolder } from '../cli/lib/folder.ts'
import { resticTools } from '../lib/offsite.ts'
import { patience } from '../lib/pace.ts'

t.setTimeout(patience(240_000))

/** An empty repository whose key is derived by scrypt with N = 2. restic's own takes half a second at each start. */
const EMPTY = JSON.parse(await readFile(`${import.meta.dirname}/../fixtures/restic-repository.json`, 'utf8'))
const RESTIC = `${(await resticTools()).programs}/restic`
const PICTURE = randomBytes(300_000)
const LOST = ['/volumes/db/my [picture]']
const SLOW = { timeout: patience(200_000) }

function open(place: string, path: string, words = [RESTIC]) {
  const env = { RESTIC_REPOSITORY: path, RESTIC_PASSWORD: 'password' }
  return Object.assign(new Repository({ place, env, options: ['--no-cache'] }, words), { path })
}

async function create(place: string, path: string) {
  for (const name of ['keys', 'data', 'index', 'snapshots', 'locks'])
    await mkdir(`${path}/${name}`, { recursive: true })
  const key = JSON.stringify(EMPTY.key)
  await writeFile(`${path}/keys/${hash('sha256', key)}`, key)
  await writeFile(`${path}/config`, Buffer.from(EMPTY.config, 'base64'))
  return open(place, path)
}

/** A backup machine with two backups, which share a picture. */
async function machine(t, { isHomeUp = false } = {}) {
  const root = await temporaryFolder(t, tmpdir(), 'orlop-restic-')
  const settings = { password: 'password', all: {}, apps: {} }
  const context = {
    ...{ root, machine: { id: 'm', name: 'core-02' }, minuteMs: 0, log: () => {} },
    records: { isFresh: true, get: name => (name === 'settings' ? settings : undefined) },
    store: { apps: () => new Map([['shop', { head: { phase: 'running', home: { id: 'home' } } }]]) },
    fleet: { view: () => ({ machines: new Map(isHomeUp ? [['home', {}]] : []) }) },
  }
  const shelf = new Shelf(context, undefined)
  const [own, remover] = [await create('core-02', shelf.pathOf('shop')), new Remover(context, shelf)]
  await mkdir(`${root}/data/volumes/db`, { recursive: true })
  await writeFile(`${root}/data${LOST[0]}`, PICTURE)
  const backUp = async (number: number): Promise<void> => {
    await writeFile(`${root}/data/volumes/db/rows`, `${number} rows`)
    const tags = `${tagsOf({ number, generation: 0, revision: 1, cause: 'timer' })},whole`
    await own.run(['backup', '--force', '--tag', tags, 'volumes'], { cwd: `${root}/data` })
  }
  for (const number of [1, 2]) await backUp(number)
  const restore = async (repository, onDamage?) => {
    const [{ id }] = await repository.points()
    const parts = [{ place: 'volumes/db', into: `${root}/new` }]
    const { lost = [] } = await unpack({ id, parts, onDamage }, () => {}, repository)
    return {
      lost,
      files: (await readdir(`${root}/new/db`)).sort(),
      rows: await readFile(`${root}/new/db/rows`, 'utf8'),
    }
  }
  const check = (...sources) => new Healer(context, remover, 'shop', own).run('all', async () => sources)
  return { root, settings, shelf, own, remover, backUp, restore, check }
}

const listOf = async repository => [
  ...new Set((await repository.points()).map(one => nameOf(one) + (one.isDamaged ? '!' : ''))),
]
const largePack = async ({ path }) =>
  `${await runTool('find', [`${path}/data`, '-type', 'f', '-size', '+200k'])}`.trim()

async function flip(path: string, at: number): Promise<void> {
  const bytes = await readFile(path)
  bytes[at] ^= 1
  await chmod(path, 0o600)
  await writeFile(path, bytes)
}

t.test('one flipped bit and no other copy: all stays, and is restored without one file', SLOW, async t => {
  const { own, check, restore } = await machine(t)
  const pack = await largePack(own)
  await flip(pack, 150_000)
  const before = await readFile(pack)
  t.match(await check(), { kind: 'damaged', why: /2 of 2 backups there are damaged, and are kept/ })
  t.strictSame([await listOf(own), await readFile(pack)], [['2g0!', '1g0!'], before])
  await t.rejects(restore(own), /ciphertext verification failed/)
  t.strictSame(await restore(own, 'rename'), { lost: LOST, files: ['rows'], rows: '2 rows' })
})

t.test('a backup that reads all files heals the older ones', SLOW, async t => {
  const { root, own, check, restore, backUp } = await machine(t, { isHomeUp: true })
  const pack = await largePack(own)
  await flip(pack, 150_000)
  const before = await readFile(pack)
  t.match(await check(), { kind: 'damaged', wantsAllFiles: true })
  const [aside] = await readdir(`${root}/var/lib/backups/damaged/shop`)
  t.strictSame(await readFile(`${root}/var/lib/backups/damaged/shop/${aside}/${basename(pack)}`), before)
  t.strictSame(
    await restore(own, 'report'),
    { lost: LOST, files: ['rows'], rows: '2 rows' },
    'though the index lacks it',
  )
  await backUp(3)
  t.match(await check(), { kind: 'healed' })
  t.strictSame(await listOf(own), ['3g0', '2g0', '1g0'])
})

t.test(
  'the other repository heals a flipped bit, a cut or lost pack, the index and a snapshot',
  SLOW,
  async t => {
    const { root, own, remover, check, restore } = await machine(t)
    const offsite = await create('off-site', `${root}/offsite`)
    await offsite.copyFrom(own, await own.points())
    const first = async (name: string) => `${own.path}/${name}/${(await readdir(`${own.path}/${name}`))[0]}`
    const harms = {
      bit: async () => flip(await largePack(own), 150_000),
      cut: async () => largePack(own).then(pack => chmod(pack, 0o600).then(() => truncate(pack, 1000))),
      lost: async () => rm(await largePack(own)),
      index: async () => flip(await first('index'), 50),
    }
    for (const [name, harm] of Object.entries(harms)) {
      await harm()
      t.match(await check(offsite), { kind: 'healed', why: /healed. Check its disk/ }, name)
    }
    t.strictSame([await listOf(own), (await restore(own)).lost], [['2g0', '1g0'], []])
    t.strictSame(await readFile(`${root}/new/db/my [picture]`), PICTURE)
    for (const { id } of (await own.points()).filter(({ number }) => number === 1))
      await flip(`${own.path}/snapshots/${id}`, 50)
    t.match(await check(offsite), {
      kind: 'damaged',
      why: /snapshots\/\w+ cannot be read; fleetctl backups shop --delete-damaged/,
    })
    let ignored = 0
    await own.points(() => ignored++)
    t.ok(ignored > 0, 'a listing hears of it')
    await remover.dropUnreadable('shop', own)
    t.strictSame([await check(offsite), await listOf(own)], [{ kind: 'sound' }, ['2g0', '1g0']])
  },
)

t.test('status 0 is no proof', SLOW, async t => {
  const { root, own } = await machine(t)
  const [points, offsite] = [await own.points(), await create('off-site', `${root}/offsite`)]
  await t.rejects(
    offsite.copyFrom(own, [{ ...points[0], id: 'a'.repeat(64) }]),
    /backup 2 has not arrived at off-site/,
  )
  const mute = open('core-02', own.path, [
    'sh',
    '-c',
    'case "$*" in *forget*|*" tag "*) exit 0;; esac; exec "$0" "$@"',
    RESTIC,
  ])
  await t.rejects(mute.forget(points), /core-02 refuses to delete/)
  await t.rejects(mute.tag(points[0].id, 'x'), /core-02 has not stored the tag x/)
  await t.rejects(mute.retag(points, '--add', ['x']), /refuses to change/)
  const id = await own.tag(points[0].id, 'x', ['disk=8192'])
  t.strictSame(
    (await own.points()).map(one => [one.id, roomFor(one)]),
    [
      [id, 8192],
      [points[1].id, 300_006],
    ],
  )
  await t.rejects(own.run(['backup', '--parent', points[0].id, root]), { status: STATUS.unknownId })
  await own.forget([points[1]])
  t.strictSame(await listOf(own), ['2g0'])
})

t.test("a stranger's lock holds a copy up for a short time, and is named", SLOW, async t => {
  const { root, own } = await machine(t)
  const script = `echo "$*" >> '${root}/calls'; [ "$3" = unlock ] && exit 0; echo 'Fatal: locked exclusively by PID 7' >&2; exit 11`
  const locked = open('off-site', own.path, ['sh', '-c', script, 'restic'])
  t.match(
    (await locked.copyEach(own, await own.points())).message,
    /^off-site is locked: locked exclusively by PID 7/,
  )
  t.match(await readFile(`${root}/calls`, 'utf8'), /^.* copy .*\n.* unlock\n.* copy .* --retry-lock 30s\n$/)
})

t.test('unpacking takes no other failure for damage, and leaves no stale or damaged file', SLOW, async t => {
  const { root, own, restore } = await machine(t)
  const [newer, older] = await own.points()
  const parts = [{ place: 'volumes/db', into: `${root}/new` }]
  const rows = `${root}/new/db/rows`
  // The second is a backup that another place had, so that the two cannot be compared.
  for (const over of [older.id, 'a'.repeat(64)]) {
    await unpack({ id: older.id, parts }, () => {}, own)
    await runTool('touch', ['--reference', `${root}/data/volumes/db/rows`, rows])
    await writeFile(`${root}/new/db/stale`, '')
    await unpack({ id: newer.id, parts, over }, () => {}, own)
    t.strictSame(
      [await readFile(rows, 'utf8'), await readdir(`${root}/new/db`)],
      ['2 rows', ['my [picture]', 'rows']],
    )
  }
  await rm(`${root}/new`, { recursive: true })
  const limited = open('core-02', own.path, [
    'sh',
    '-c',
    'trap "" XFSZ; ulimit -f 100; exec "$0" "$@"',
    RESTIC,
  ])
  await t.rejects(restore(limited, 'rename'), /file too large/)
  await flip(await largePack(own), 150_000)
  t.strictSame((await restore(own, 'rename')).files, ['my [picture].orlop-damaged', 'rows'])
})

t.test(
  'repositories of another password are set aside, and one that exists is not made anew',
  SLOW,
  async t => {
    const { root, settings, shelf, own } = await machine(t)
    t.strictSame(await shelf.apps(), ['shop'])
    const context = { root, records: { get: () => settings }, log: () => {} }
    await new Shelf(context, { own: () => own }).ensure('shop', () => t.fail('asked'))
    t.strictSame(await listOf(own), ['2g0', '1g0'])
    settings.password = 'another'
    t.strictSame(await shelf.apps(), [])
    const [other] = (await readdir(`${root}/var/lib/backups`)).filter(name => name.startsWith('apps.other-'))
    t.ok(await stat(`${root}/var/lib/backups/${other}/shop/config`))
  },
)
