// Backups, restore and move with the real fleetctl, appd, fleet, etcd and restic. Docker and systemd are fakes.

import {
  chmod,
  link,
  lstat,
  mkdir,
  readFile,
  rm,
  symlink,
  truncate,
  utimes,
  writeFile,
} from 'node:fs/promises'
import t from 'tap'
import { isThere } from '#lib/host/files.ts'
import { until } from '../fleet/lib/live.ts'
import { after, afterJob, bind, volume } from '../lib/apps/revisions.ts'
import { BackupCluster } from './lib/backup-cluster.ts'

const ODD = Buffer.from('caf\xe9', 'latin1')
const LONG = { timeout: 280_000 }

t.setTimeout(300_000)

const site = await BackupCluster.open(t)
const { cluster, laptop, fleetctl } = site
const write = (db = {}, migrate = {}) =>
  laptop.write({
    db: {
      volumes: [volume('db', '/data'), bind(`${laptop.folder}/up[1]`, '/up')],
      environment: { SECRET: 'marked-41c7' },
      ...db,
    },
    migrate: { depends_on: after('db'), ...migrate },
    web: { depends_on: afterJob('migrate') },
  })
const uploads = (number: number) => `${site.machine(number).root}/var/lib/apps/shop/project/up[1]`
const databases = () =>
  cluster.machines.flatMap(({ name, docker }) =>
    docker.containers.keys().some(one => one.startsWith('shop.db.')) ? name : [],
  )
const oddPath = (number: number) => Buffer.concat([Buffer.from(`${site.volume(number)}/`), ODD])

t.test('an app with data gets a backup and a test without any setting', LONG, async t => {
  await write()
  const trials: object[] = []
  for (const { docker } of cluster.machines)
    docker.onStart = name => {
      trials.push(docker.containers.get(name).request)
      docker.setHealth(name, 'healthy')
    }
  t.match(await fleetctl('deploy -y --home core-02'), /^0 .*shop runs revision 1\n$/s)
  const row = await site.row(({ test }) => test)
  t.strictSame([row.last.number, row.home.name, row.test.services], [1, 'core-02', { db: 'passed' }])
  t.not(row.on.name, 'core-02')
  t.match(trials, [{ HostConfig: { NetworkMode: 'none' } }])
  t.strictSame(Object.keys(trials[0].Labels), ['orlop.restore-test'])
  t.match(
    await fleetctl('backups'),
    /^0 APP +HOME +LAST +ON +OFF-SITE +SIZE +TESTED\nshop +core-02 +just now +core-0. +- +\d.* just now, db passed\n.*off-site: none/s,
  )
})

t.test('a restore takes data and revision back, and keeps what it replaces', LONG, async t => {
  await site.write(2, 'three rows')
  await writeFile(oddPath(2), 'odd')
  await link(`${site.volume(2)}/rows`, `${site.volume(2)}/twin`)
  await symlink('/no/such/file', `${site.volume(2)}/link`)
  await site.write(2, '', 'sparse')
  await truncate(`${site.volume(2)}/sparse`, 64 << 20)
  await chmod(site.volume(2), 0o750)
  await writeFile(`${uploads(2)}/picture`, 'a cat')

  await write({ image: 'db:2' }, { environment: { CRASH: '1' } })
  const failed = await fleetctl('deploy -y')
  t.match(
    failed,
    /^1 .*is not rolled back unless you run: fleetctl restore shop 2\n.*shop is back at revision 1/s,
  )
  await site.write(2, 'half migrated')
  await site.write(2, 'new', 'later')
  await write({ image: 'db:2' })
  t.match(await fleetctl('deploy -y --no-backup'), /^0 .*shop runs revision 3\n$/s)

  t.match(
    await fleetctl('restore -y shop 9'),
    /^1 shop has no backup "9"; fleetctl backups shop lists them\n$/,
  )
  t.match(
    await fleetctl('restore -y shop 2'),
    /^0 shop will be restored to \d\d:\d\d UTC \(backup 2, revision 1\), on core-02\.\n.*shop runs revision 1\n$/s,
  )
  t.strictSame([await site.read(2), await readFile(oddPath(2), 'utf8')], ['three rows', 'odd'])
  t.equal(await isThere(`${site.volume(2)}/later`), false)
  const [top, twin, sparse] = await Promise.all(
    ['.', 'twin', 'sparse'].map(file => lstat(`${site.volume(2)}/${file}`)),
  )
  t.strictSame([top.mode & 0o777, twin.nlink, sparse.size, sparse.blocks < 100], [0o750, 2, 64 << 20, true])

  await until(async () => (await site.beside(2)).length === 1, 60_000)
  t.match(
    await fleetctl('backups shop'),
    /\n4 .* 1 .*timed\n3 .* 3 .*before a restore\n2 .* 1 .*before a deploy\n1 /,
  )
  t.match(await fleetctl('export --at 3 shop old.tar'), /^0 /)
  t.match(
    await readFile(`${laptop.folder}/old.tar`, 'latin1'),
    'half migrated',
    'what the restore has replaced',
  )
})

t.test('a move takes along what is written until the service has stopped', LONG, async t => {
  const { docker } = site.machine(2)
  await mkdir(`${site.volume(2)}/gone`)
  await site.write(2, 'soon gone', 'gone/file')
  await utimes(`${site.volume(2)}/rows`, 1000, 1000)
  const stop = docker.stop.bind(docker)
  docker.stop = name => {
    // The last write leaves the file's size and time as they were.
    if (name.startsWith('shop.db.'))
      void writeFile(`${site.volume(2)}/rows`, 'THREE ROWS')
        .then(() => utimes(`${site.volume(2)}/rows`, 1000, 1000))
        .then(() => rm(`${site.volume(2)}/gone`, { recursive: true }))
    stop(name)
  }
  const web = cluster.machines.flatMap(one => one.docker.containers.get('shop.web.r1.1')?.Id ?? [])
  t.match(
    await fleetctl('move -y shop core-02'),
    /^1 core-02 is the home of shop already\nNothing was changed\.\n$/,
  )
  t.match(
    await fleetctl('move -y shop core-03'),
    /^0 shop moves from core-02 to core-03.*db: healthy on core-03, the home/s,
  )
  t.strictSame([await site.read(3), await readFile(`${uploads(3)}/picture`, 'utf8')], ['THREE ROWS', 'a cat'])
  t.equal(await isThere(`${site.volume(3)}/gone`), false)
  t.strictSame(
    cluster.machines.flatMap(one => one.docker.containers.get('shop.web.r1.1')?.Id ?? []),
    web,
  )
  await until(async () => (await site.beside(2)).length === 0, 60_000)
})

t.test(
  'a lost home is replaced by one command, and starts no second database when it returns',
  LONG,
  async t => {
    await site.write(3, 'four rows')
    const made = await fleetctl('backup shop')
    const [, number, keeper] = /^0 .*shop: backup (\d+) is on core-0(\d)\n$/s.exec(made) ?? t.fail(made)
    await site.write(3, 'five rows, one in no backup')
    await site.lose(3)
    await cluster.settled('shop', ({ home }) => !home.isUp)
    t.match(
      await fleetctl('restore -y shop'),
      new RegExp(
        `^0 .*\\(backup ${number}, revision 1\\), on core-0${keeper}\\.\ncore-03 is unreachable\\. .*shop runs revision 1\n$`,
        's',
      ),
    )
    t.equal(await site.read(Number(keeper)), 'four rows')

    await site.bringBack(3)
    await until(async () => (await site.beside(3)).join().startsWith('_data.orlop-old-'), 60_000)
    t.strictSame(databases(), [`core-0${keeper}`])
    const [old] = await site.beside(3)
    t.equal(
      await readFile(`${site.volume(3).replace(/_data$/, old)}/rows`, 'utf8'),
      'five rows, one in no backup',
    )
    t.match(
      await fleetctl('backups'),
      /note: core-03 has old data of shop in .*; no backup has all of it, so it stays/,
    )
  },
)

t.test('backups outlast their app until they are deleted', LONG, async t => {
  t.match(
    await fleetctl('undeploy -y --delete-data shop'),
    /^0 .*note: its backups stay; fleetctl backups shop --delete/s,
  )
  t.match(await fleetctl('restore -y shop --home core-01'), /^0 .*shop runs revision 1\n$/s)
  t.equal(await site.read(1), 'four rows')
  t.match(await fleetctl('undeploy -y --delete-data shop'), /^0 /)
  t.match(
    await fleetctl('backups shop --delete -y'),
    /^0 All backups of shop will be deleted at core-0.*The backups of shop are deleted: core-0/s,
  )
  t.match(await fleetctl('restore -y shop'), /^1 shop has no backup;/)
  t.notMatch(laptop.printed + cluster.log, 'marked-41c7')
})
