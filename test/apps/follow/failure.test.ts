// What a user sees of an app with two databases: the dashboard in Chromium, and a restore whose replay fails.

import { writeFileSync } from 'node:fs'
import t from 'tap'
import { Served } from '../../dashboard/stage.ts'
import { volume } from '../../lib/apps/revisions.ts'
import { Random } from '../../lib/random.ts'
import { openBrowser } from '../../server-page/browser.ts'
import { BackupCluster } from '../lib/backup-cluster.ts'
import { controlOf, FakeDatabase } from './fake.ts'

const WAIT_MS_MAX = 120_000

t.setTimeout(0)

const site = await BackupCluster.open(t, { machines: 2 })
const { laptop, fleetctl } = site
const browser = await openBrowser()
t.teardown(() => browser?.close())

t.test('each database is followed by itself, and one that cannot be says why', { bail: true }, async t => {
  await laptop.write({ db: { volumes: [volume('db', '/data')] } })
  t.match(await fleetctl('deploy -y --home core-01'), /^0 /)
  const [first, second] = ['first', 'second'].map(name => new FakeDatabase(`${site.volume(1)}/${name}`))
  writeFileSync(`${second.folder}/global/pg_control`, controlOf({ level: 0 }))
  t.match(await fleetctl('backups shop --follow on --every 168h'), /^0 .*To undo a mistake, name a point/s)
  const why = 'PostgreSQL in shop_db/second is not followed, because it runs with wal_level=minimal'
  await site.row(({ notes }) => notes.includes(why))
  t.match(await fleetctl('backups'), `\nnote: shop: ${why}\n`)
  second.checkpoint()
  await site.row(({ loss }) => loss?.isLogCurrent)
  first.log.fill(new Random(1), 50)
  first.flush()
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

t.test('a database that does not start after the replay names the point alone', async t => {
  const [{ docker }, { last }] = [
    site.machine(1),
    await site.row(({ loss, begunAt }) => loss.isLogCurrent && !begunAt),
  ]
  docker.onStart = name => docker.end(name, 1)
  const advice = `fleetctl restore shop ${last.number}`
  t.match(
    await fleetctl('restore -y shop'),
    new RegExp(`^1 .*log then brings.*unless you run: ${advice}\n`, 's'),
  )
  docker.onStart = name => docker.setHealth(name, 'healthy')
  t.match(await fleetctl(`restore -y shop ${last.number}`), /^0 .*shop runs revision 1\n$/s)
})
