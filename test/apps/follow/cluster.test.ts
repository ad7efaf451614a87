// A real PostgreSQL's log follows, and is restored, with the real fleetctl, appd, fleet, etcd and restic. Docker and
// systemd are fakes, so the test runs the database on the volume itself.

import { cpSync } from 'node:fs'
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises'
import t from 'tap'
import { namesIn } from '#lib/host/files.ts'
import { call } from '../../../daemons/apps/api/host/call.ts'
import { until } from '../../fleet/lib/live.ts'
import { volume } from '../../lib/apps/revisions.ts'
import { BackupCluster } from '../lib/backup-cluster.ts'
import { initdb, NO_POSTGRES, Postgres, programsOf } from './postgres.ts'

const LONG = { timeout: 600_000 }
const WAIT_MS_MAX = 120_000

const programs = await programsOf(15)
if (programs === undefined) {
  t.plan(0, NO_POSTGRES)
  process.exit()
}
t.setTimeout(0)

const site = await BackupCluster.open(t)
const { cluster, laptop, fleetctl } = site
/** As in the image of PostgreSQL 18. */
const folderOn = (number: number) => `${site.volume(number)}/18/docker`
const logsOn = (number: number) => `${site.machine(number).root}/var/lib/backups/logs`
const firstPeer = () => ({ name: 'core-01', socketPath: `${site.machine(1).root}/run/appd.sock` })
let server: Postgres
t.teardown(() => server?.kill())

const start = async (number: number): Promise<void> => {
  // The fake systemd freezes nothing, so the database must be still during a backup.
  server = await Postgres.start(programs, folderOn(number), { autovacuum: 'off' })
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

t.test('--follow makes a backup, and the log follows it, encrypted', LONG, async t => {
  await laptop.write({ db: { volumes: [volume('db', '/var/lib/postgresql')] } })
  t.match(await fleetctl('backups --on core-03 --every 168h'), /^0 /)
  t.match(await fleetctl('deploy -y --home core-02'), /^0 /)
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
  await site.row(({ loss }) => loss.isLogCurrent)
  t.match(
    await fleetctl('backups'),
    /^0 APP +HOME +LAST +WOULD LOSE +ON .*\nshop +core-02 .* under 3 s +core-03 /,
  )
  t.match(
    await fleetctl('backups shop'),
    /follow on.*\na restore would lose: under 3 s of PostgreSQL, and \d+ (s|min) of other data\n/,
  )
})

t.test('the weekly test starts the service on the backup with its log', LONG, async t => {
  const [{ docker, root }, { last }, copy] = [site.machine(3), await site.row(), `${laptop.folder}/tested`]
  docker.onStart = name => {
    cpSync(root + docker.containers.get(name).request.HostConfig.Mounts[0].Source, copy, { recursive: true })
    docker.setHealth(name, 'healthy')
  }
  const peer = { name: 'core-03', socketPath: `${root}/run/appd.sock` }
  await call(peer, '/v1/backups/site/shop/keep', { number: last.number, isTested: true })
  docker.onStart = name => docker.setHealth(name, 'healthy')
  await using tested = await Postgres.start(programs, `${copy}/18/docker`)
  t.equal(await tested.sql('select count(*) from acks'), '10')
  await site.row(({ test }) => test.logAt)
  t.match(await fleetctl('backups shop'), /\ntested: backup \d+ with PostgreSQL's log, .*db passed\n/)
})

t.test('a backup machine that is away is a warning, and gets all when it returns', LONG, async t => {
  const { last } = await site.row()
  await cluster.killAppd(site.machine(3))
  await add(10)
  const { problems, loss } = await site.row(({ problems }) => problems.log)
  t.strictSame([await site.troubles(), loss.isLogCurrent], [['backup log shop'], undefined])
  t.match(problems.log.why, /appd on core-03 does not answer/)
  await cluster.startAppd(site.machine(3), site.minuteMs)
  t.strictSame((await site.row(({ loss }) => loss.isLogCurrent)).last, last, 'without a new backup')
})

t.test('a database that starts again gets a new backup, and an old plan is refused', LONG, async t => {
  const { order } = await call(firstPeer(), '/v1/backups/apps/shop/restore', {})
  const [{ last }, [stream]] = [await site.row(), await namesIn(`${logsOn(3)}/shop`)]
  await server.kill()
  await start(2)
  await site.row(row => row.last.number > last.number && row.loss.isLogCurrent)
  t.match(
    cluster.log,
    'shop: PostgreSQL in shop_db/18/docker needs a new backup, because it has started again',
  )
  await until(async () => !(await namesIn(`${logsOn(3)}/shop`)).includes(stream), WAIT_MS_MAX)
  await t.rejects(
    call(firstPeer(), '/v1/backups/apps/shop/restore', order),
    /the log of shop has changed since the plan/,
  )
})

t.test('a dead home is restored with its last rows, on a machine that has no log', LONG, async t => {
  await writeFile(`${site.volume(2)}/upload`, 'after the backup')
  await add(5)
  await caughtUp()
  await Promise.all([server.kill(), site.lose(2)])
  await until(
    async () => /core-02 is unreachable/.test(await fleetctl('restore --dry-run shop')),
    WAIT_MS_MAX,
  )
  t.strictSame((await site.row(({ loss }) => !loss.isLogCurrent && loss.logAt)).problems.log, undefined)
  t.match(
    await fleetctl('restore -y shop --home core-01'),
    /^0 shop will be restored to .* on core-01\.\nPostgreSQL's log then brings shop_db\/18\/docker to \d\d:\d\d:\d\d UTC.*\nAll other data is of \d\d:\d\d UTC.* fleetctl restore shop \d+ restores the backup without the log\.\n.*shop runs revision 1\n$/s,
  )
  await start(1)
  t.strictSame([await rows(), await server.check(), await namesIn(site.volume(1))], [25, '', ['18']])
})

t.test('a home that lives loses nothing by a restore, and a named backup comes alone', LONG, async t => {
  await site.row(({ loss, last }) => loss.isLogCurrent && last.generation > 0)
  const { docker } = site.machine(1)
  const stop = docker.stop.bind(docker)
  // These rows come after the backup was unpacked. The fake systemd does not wait for a container to stop.
  docker.stop = name => {
    docker.stop = stop
    server.sqlAtOnce('insert into acks select generate_series(26, 30)')
    void server.kill()
    stop(name)
  }
  t.match(await fleetctl('restore -y shop'), /^0 .*PostgreSQL's log then brings/s)
  await start(1)
  t.strictSame([await rows(), await server.check()], [30, ''])
  const { last } = await site.row(
    ({ loss, last }) => loss.isLogCurrent && last.cause === 'timer' && last.generation > 2,
  )
  await add(1)
  await caughtUp()
  await server.kill()
  const answer = await fleetctl(`restore -y shop ${last.number}`)
  t.match(answer, /^0 /)
  t.notMatch(answer, /log/)
  await start(1)
  t.equal(await rows(), 30)
})

t.test('the log goes with the backup machine, and with the backups', LONG, async t => {
  await site.bringBack(2)
  t.match(await fleetctl('backups shop --on core-02'), /^0 /)
  await until(async () => /^0 .*is on core-02/s.test(await fleetctl('backup shop')), WAIT_MS_MAX)
  await until(async () => (await namesIn(`${logsOn(2)}/shop`)).length > 0, WAIT_MS_MAX)
  await site.row(({ loss }) => loss.isLogCurrent)
  await caughtUp()
  await until(async () => (await namesIn(`${logsOn(3)}/shop`)).length === 0, WAIT_MS_MAX)
  t.match(await fleetctl('backups shop --follow off --every off'), /^0 /)
  t.strictSame(Object.keys((await site.row(({ loss }) => !loss.isFollowed)).loss), ['pointAt'])
  await until(async () => /^0 /.test(await fleetctl('backups -y shop --delete')), WAIT_MS_MAX)
  t.strictSame([await namesIn(logsOn(2)), await namesIn(logsOn(3))], [[], []])
  t.notMatch(cluster.log, /Error|appd has failed/)
})
