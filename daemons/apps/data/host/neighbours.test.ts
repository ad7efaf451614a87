// The home itself keeps one app out of another's data, whatever a plan has seen.

import { mkdirSync, rmSync, symlinkSync } from 'node:fs'
import t from 'tap'
import { Disk } from '../../../../test/lib/apps/disk.ts'
import { bind, revisionOf, volume } from '../../../../test/lib/apps/revisions.ts'

const at = (app, path, more = {}) =>
  revisionOf({ db: { volumes: [{ ...bind(path, '/d'), ...more }] } }, { app })
const named = (app, definition) =>
  revisionOf({ db: { volumes: [volume('db', '/d')] } }, { app, top: { volumes: { db: definition } } })
const bound = (app, device) => named(app, { driver_opts: { type: 'none', o: 'bind', device } })
const shared = revision => ({ ...revision, data: revision.data.map(one => ({ ...one, isShared: true })) })
const incoming = ({ app, data }, more = {}) => ({ app, data, disks: {}, bytes: 0, ...more })
const FIXED = { name: 'shop-db' }
const TAKEN = /is data of the app shop on core-01/

t.test('a second app is refused under any name of the same files, and changes nothing', async t => {
  const disk = new Disk(t)
  const { root } = disk
  disk.write('/srv/found/rows', 'older')
  for (const revision of [named('shop', FIXED), at('shop', '/srv/db/a'), at('shop', '/srv/found')])
    await disk.deploy(revision)
  await disk.deploy(bound('shop', `${root}/srv/device`))
  symlinkSync(`${root}/srv/db`, `${root}/link`)
  mkdirSync(`${root}/mnt`)
  symlinkSync(`${root}/srv/db/a`, `${root}/mnt/link`)
  const before = [disk.rows(), disk.volumeNames()]
  for (const [name, copy] of Object.entries({
    'a fixed name': named('copy', FIXED),
    'the same path': at('copy', '/srv/db/a'),
    'a path below': at('copy', '/srv/db/a/b'),
    'a path above': at('copy', '/srv/db'),
    'a path that was found': at('copy', '/srv/found'),
    'a link': at('copy', '/mnt/link/new'),
    'a volume on the path': bound('copy', `${root}/link/a`),
    "the path of a volume's device": at('copy', '/srv/device'),
    'a volume on the same device': bound('copy', `${root}/srv/device`),
  })) {
    await t.rejects(disk.deploy(copy), TAKEN, name)
    t.match(await disk.replacement.refusals(incoming(copy)), [/is data of another app on core-01/], name)
    await t.rejects(disk.unpack(copy, 1), /is data of another app/, name)
  }
  t.strictSame([disk.rows(), disk.volumeNames(), await disk.data.hasData('copy')], [...before, false])
  await t.resolves(disk.deploy(at('copy', '/srv/db/ab')), 'a name that only begins alike')
})

t.test('sharing that is asked for, or only reads, is taken', async t => {
  const disk = new Disk(t)
  await disk.deploy(named('shop', FIXED))
  await disk.deploy(at('shop', '/srv/films'))
  await t.resolves(disk.deploy(named('external', { ...FIXED, external: true })))
  await t.resolves(disk.deploy(shared(named('asked', FIXED))))
  await t.resolves(disk.deploy(named('asked', FIXED)), 'it shares already')
  await t.resolves(disk.deploy(at('reader', '/srv/films', { read_only: true })))

  const reader = at('player', '/srv/music', { read_only: true })
  disk.write('/srv/music/rows', 'songs')
  await disk.deploy(reader)
  await t.rejects(
    disk.deploy(at('writer', '/srv/music')),
    /of the app player/,
    'in doubt it counts as a writer',
  )
  disk.apps.set('player', { head: { good: 1, target: 1 }, revisions: new Map([[1, reader]]) })
  await t.resolves(disk.deploy(at('writer', '/srv/music')))
})

t.test('of two deploys at once, one gets the data', async t => {
  const disk = new Disk(t)
  disk.write('/srv/found/rows', 'older')
  for (const revisionFor of [app => named(app, FIXED), app => at(app, '/srv/found')]) {
    const results = await Promise.allSettled(['one', 'two'].map(app => disk.deploy(revisionFor(app))))
    t.strictSame(results.map(({ status }) => status).sort(), ['fulfilled', 'rejected'])
  }
})

t.test('a deploy that has failed holds no data that it has only found', async t => {
  const disk = new Disk(t)
  disk.write('/srv/found/rows', 'older')
  disk.syncFails = true
  await t.rejects(disk.deploy(at('one', '/srv/found')), /^sync/)
  disk.syncFails = false
  await t.resolves(disk.deploy(at('two', '/srv/found')))
})

t.test('a ledger that is lost, damaged or unreadable for a moment opens no way in', async t => {
  const disk = new Disk(t)
  await disk.deploy(named('shop', FIXED))
  const taken = []
  const faults = await disk.failEachCall(
    () => disk.deploy(named('copy', FIXED)).then(made => taken.push(made)),
    async () => {},
  )
  t.strictSame([taken, faults > 5], [[], true])
  disk.write('/var/lib/apps/.ledgers/shop.json', '{')
  await t.rejects(disk.deploy(named('copy', FIXED)), /shop.json is damaged/)
  rmSync(`${disk.root}/var/lib/apps/.ledgers/shop.json`)
  await t.rejects(disk.deploy(named('copy', FIXED)), TAKEN)
  await t.resolves(disk.deploy(named('shop', FIXED)), 'the app itself gets its volume back')
})

t.test('a backup on its way keeps its place, and is not swapped in under a newcomer', async t => {
  const disk = new Disk(t)
  disk.write('/srv/db/rows', 'older')
  await disk.unpack(at('shop', '/srv/db'), 1)
  await t.rejects(disk.deploy(at('copy', '/srv/db')), TAKEN)
  await disk.deploy(shared(at('copy', '/srv/db')))
  await t.rejects(disk.replacement.swap('shop', 1), /\/srv\/db has become data of another app/)
  t.equal(disk.rows()['/srv/db'], 'older')
})

t.test(
  'apps that have shared a folder below /etc can both be restored, and a copy gets none of it',
  async t => {
    const disk = new Disk(t)
    const [certs, mail] = [at('certs', '/etc/keys'), at('mail', '/etc/keys/live', { read_only: true })]
    disk.write('/etc/keys/live/rows', 'present')
    await disk.deploy(certs)
    const refused = async (revision, more) =>
      (await disk.replacement.refusals(incoming(revision, more))).length
    t.equal(await refused(mail, {}), 1)
    t.equal(await refused(mail, { shared: ['/etc/keys/live'] }), 0)
    t.equal(
      await refused(at('mail', '/etc/keys/none'), { shared: ['/etc/keys/none'] }),
      1,
      'it would be empty',
    )
    await disk.deploy(mail)
    await disk.unpack(certs, 1, { isAtHome: true })
    t.strictSame(await disk.replacement.swap('certs', 1), ['/etc/keys'])
    t.strictSame(disk.rows(), { '/etc/keys': 'certs', '/etc/keys/live': 'present' })

    disk.write('/etc/tls/live/rows', 'a part')
    await disk.deploy(at('mail', '/etc/tls/live', { read_only: true }))
    t.equal(await refused(at('web', '/etc/tls'), { shared: ['/etc/tls'] }), 1, 'only a part of it is here')
    await disk.deploy(at('certs', '/srv/db'))
    await disk.deploy(shared(at('mail', '/srv/db')))
    t.equal(await refused(at('mail', '/srv/db'), { isAtHome: true }), 1, 'a database is never left as it is')
  },
)
