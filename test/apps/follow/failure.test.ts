// What a user sees of an app with two databases: the dashboard in Chromium, and a restore whose replay fails.

import t from 'tap'
import { Served } from '../../dashboard/stage.ts'
import { volume } from '../../lib/apps/revisions.ts'
import { Random } from '../../lib/random.ts'
import { openBrowser } from '../../server-page/browser.ts'
import { BackupCluster } from '../lib/backup-cluster.ts'
import { FakeDatabase } from './fake.ts'

const WAIT_MS_MAX = 120_000

t.setTimeout(0)

const site = await BackupCluster.open(t, { machines: 2 })
const { laptop, fleetctl } = site
const databases: FakeDatabase[] = []
const browser = await openBrowser()
t.teardown(() => browser?.close())

t.test('each database is followed by itself', async t => {
  await laptop.write({ db: { volumes: [volume('db', '/data')] } })
  t.match(await fleetctl('deploy -y --home core-01'), /^0 /)
  for (const name of ['first', 'second']) databases.push(new FakeDatabase(`${site.volume(1)}/${name}`))
  t.match(await fleetctl('backups shop --follow on --every 168h'), /^0 .*To undo a mistake, name a backup/s)
  await site.row(({ loss }) => loss?.isLogCurrent)
  databases[0].log.fill(new Random(1), 50)
  databases[0].flush()
  t.match(
    await fleetctl('restore --dry-run shop'),
    /brings shop_db\/(first|second) to .*, and shop_db\/(first|second) to /,
  )
})

t.test(
  'the dashboard shows what would be lost',
  { skip: browser === undefined && 'needs Chromium' },
  async t => {
    const served = await Served.start(`${site.machine(1).root}/run/fleet.sock`)
    t.teardown(() => served.close())
    const page = await browser.newPage({ viewport: { width: 1040, height: 600 } })
    await page.goto(served.url)
    const line = page.getByRole('article', { name: 'shop' }).getByText(/would lose under 3 s/)
    await line.waitFor({ timeout: WAIT_MS_MAX })
    t.match(
      await line.textContent(),
      /^Backup .* · a restore would lose under 3 s of PostgreSQL, and \d+ (s|min) of other data · /,
    )
  },
)

t.test('one that cannot be followed says why', async t => {
  databases[1].checkpoint({ level: 0 })
  const why = 'PostgreSQL in shop_db/second is not followed, because it runs with wal_level=minimal'
  t.equal((await site.row(({ notes }) => notes.includes(why))).loss.isLogCurrent, undefined)
  t.match(await fleetctl('backups'), `\nnote: shop: ${why}\n`)
  databases[1].checkpoint()
})

t.test('a database that does not start after the replay names the backup alone', async t => {
  const [{ docker }, { last }] = [site.machine(1), await site.row(({ loss }) => loss.isLogCurrent)]
  const start = docker.start.bind(docker)
  docker.start = name => {
    start(name)
    if (name.startsWith('shop.db.')) docker.end(name, 1)
  }
  const advice = `fleetctl restore shop ${last.number}`
  t.match(
    await fleetctl('restore -y shop'),
    new RegExp(`^1 .*log then brings.*unless you run: ${advice}\n`, 's'),
  )
  docker.start = start
  t.match(await fleetctl(`restore -y shop ${last.number}`), /^0 .*shop runs revision 1\n$/s)
})
