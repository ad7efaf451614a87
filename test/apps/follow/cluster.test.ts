// A real PostgreSQL's log follows, and is restored, with the real fleetctl, appd, fleet, etcd and restic. Docker and
// systemd are fakes, so the test runs the database on the volume itself.

import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises'
import t from 'tap'
import { namesIn } from '#lib/host/files.ts'
import { until } from '../../fleet/lib/live.ts'
import { volume } from '../../lib/apps/revisions.ts'
import { BackupCluster } from '../lib/backup-cluster.ts'
import { initdb, NO_POSTGRES, Postgres, programsOf } from './postgres.ts'

const LONG = { timeout: 280_000, bail: true }
const WAIT_MS_MAX = 120_000

const programs = await programsOf(15)
if (programs === undefined) {
  t.plan(0, NO_POSTGRES)
  process.exit()
}
t.setTimeout(900_000)

const site = await BackupCluster.open(t)
const { laptop, fleetctl } = site
/** As in the image of PostgreSQL 18. */
const folderOn = (number: number) => `${site.volume(number)}/18/docker`
const logsOn = (number: number) => `${site.machine(number).root}/var/lib/backups/logs`
let server: Postgres
t.teardown(() => server?.kill())

const start = async (number: number): Promise<void> => {
  server = await Postgres.start(programs, folderOn(number))
}
const add = (count: number) =>
  server.sql(`insert into acks select (select count(*) from acks) + n from generate_series(1, ${count}) n`)
const rows = async () => Number(await server.sql('select count(*) from acks'))

/** Waits until a restore would have all that was written before now. */
async function caughtUp(): Promise<void> {
  const now = Date.now()
  await until(async () => {
    const answer = await fleetctl('restore --dry-run shop')
    const time = /brings shop_db\/18\/docker to (\S+) UTC/.exec(answer)?.[1]
    return Date.parse(`${new Date().toISOString().slice(0, 10)}T${time}Z`) > now
  }, WAIT_MS_MAX)
}

t.test('--follow makes a point, and the log follows it, encrypted', LONG, async t => {
  await laptop.write({ db: { volumes: [volume('db', '/var/lib/postgresql')] } })
  t.match(await fleetctl('deploy -y --home core-02'), /^0 /)
  t.match(await fleetctl('backups shop --on core-03 --every 168h'), /^0 /)
  await mkdir(folderOn(2), { recursive: true })
  await initdb(programs, folderOn(2))
  await start(2)
  await server.sql('create table acks (n int primary key)')
  t.match(await fleetctl('backup shop'), /^0 .*is on core-03/s)
  const { last } = await site.row()
  t.match(await fleetctl('backups shop --follow on'), /^0 /)
  await site.row(row => row.last.number > last.number)
  await add(10)
  await server.sql("create table secret as select 'marked-41c7' word", 'select pg_switch_wal()', 'checkpoint')
  await caughtUp()
  const files = await readdir(logsOn(3), { recursive: true })
  const texts = await Promise.all(
    files.filter(name => name.endsWith('.log')).map(name => readFile(`${logsOn(3)}/${name}`, 'latin1')),
  )
  t.strictSame([texts.join().length > 10_000, texts.join().includes('marked-41c7')], [true, false])
})

t.test('a dead home is restored with its last rows, on a machine that has no log', LONG, async t => {
  await writeFile(`${site.volume(2)}/upload`, 'after the point')
  await add(5)
  await caughtUp()
  await Promise.all([server.kill(), site.lose(2)])
  await until(
    async () => /core-02 is unreachable/.test(await fleetctl('restore --dry-run shop')),
    WAIT_MS_MAX,
  )
  t.match(
    await fleetctl('restore -y shop --home core-01'),
    /^0 shop will be restored to .* on core-01\.\nPostgreSQL's log then brings shop_db\/18\/docker to \d\d:\d\d:\d\d UTC.*\nAll other data is of \d\d:\d\d UTC.* fleetctl restore shop \d+ restores the point alone\.\n.*shop runs revision 1\n$/s,
  )
  await start(1)
  t.strictSame([await rows(), await server.check(), await namesIn(site.volume(1))], [15, '', ['18']])
})
