// The second day of backups: places that are full, down or damaged, and a cluster that loses its parts.

import { randomBytes } from 'node:crypto'
import { chmod, open, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import t from 'tap'
import { isThere, namesIn } from '#lib/host/files.ts'
import { runTool } from '#lib/host/run.ts'
import { temporaryFolder } from '../cli/lib/folder.ts'
import { until } from '../fleet/lib/live.ts'
import { volume } from '../lib/apps/revisions.ts'
import { startRest } from '../lib/offsite.ts'
import { BackupCluster } from './lib/backup-cluster.ts'
import { setFree } from './lib/backups.ts'

const LONG = { timeout: 400_000 }
const WAIT_MS = 200_000

t.setTimeout(1_500_000)

const server = await startRest(`${await temporaryFolder(t, tmpdir(), 'orlop-offsite-')}/rest`)
t.teardown(() => server.stop())
const site = await BackupCluster.open(t, { minuteMs: 1_000 })
const { cluster, laptop, fleetctl } = site
const write = (more = {}) =>
  laptop.write({ db: { volumes: [volume('db', '/data'), volume('cache', '/cache')], ...more } })
const repository = (number: number) => `${site.machine(number).root}/var/lib/backups/apps/shop`
// A slow host makes the pace a trouble, which is not what these tests are about.
const troubles = async () => (await site.troubles()).filter(key => !key.startsWith('backup pace'))
const untilTroubles = (...keys: string[]) => until(async () => `${await troubles()}` === `${keys}`, WAIT_MS)

t.test('bad settings are refused in one line', LONG, async t => {
  await write()
  t.match(await fleetctl('backups --on core-02 --every off'), /^0 /)
  t.match(await fleetctl('deploy -y --home core-01'), /^0 /)
  const refusals = {
    'backups --every 4m': '1 --every takes 5m to 168h, or off, and not "4m"',
    'backups --keep=':
      '1 --keep "" is invalid; count hours, days, weeks and months, each once, as in 24h,7d,4w,6m',
    'backups shop --skip nothing': '1 --skip "nothing" is not data of shop; it has shop_cache, shop_db',
    'backups shop --on core-01': '1 --on: core-01 is the home of shop; name another machine',
    'backups --to ftp://host/x --kit k': '1 an off-site place begins with s3:, sftp: or rest:',
    'backups --to rest:http://host/x':
      '2 --to needs --kit FILE: nothing can be restored from there without that file',
    'backups --kit compose.yaml':
      '1 compose.yaml exists, and is not the kit of this cluster; name another file',
    'backups shpo': '1 no app "shpo" has data or backups; did you mean shop?',
    'move -y shop core-09': '1 "core-09" is not a machine that is up; name one of core-01, core-02, core-03',
    'restore shop': '2 there is no terminal to ask on; add --yes',
  }
  for (const [line, answer] of Object.entries(refusals))
    t.equal(
      (await fleetctl(line)).replace(/(?<=^\d )(.*\n)+(?=.)/, ''),
      `${answer}\n`,
      'after the plan, if any',
    )
  t.match(await fleetctl('backups shop --skip cache'), /^0 /)
  t.match(await fleetctl(`backups --to rest:http://127.0.0.1:${server.port} --kit shop.kit`), /^0 /)
  t.match(
    await fleetctl('backup shop'),
    /^0 .*note: volume shop_cache is not covered, because it is skipped\n$/s,
  )
  await site.row(({ test }) => test)
})

t.test('a pause that is too short fails the backup, and thaws the app', LONG, async t => {
  const { root } = site.machine(1)
  await rm(`${root}/systemd.log`)
  await writeFile(`${root}/on-freeze`, 'sleep 1\n')
  t.match(await fleetctl('backups shop --pause 1s'), /^0 /)
  t.match(
    await fleetctl('backup shop'),
    /^1 .*not read within the pause of 1 s; raise it by fleetctl backups shop --pause\n$/s,
  )
  const calls = (await readFile(`${root}/systemd.log`, 'utf8')).replaceAll(/docker-\w+\.scope/g, 'SCOPE')
  t.match(calls, /--on-active=1000ms .*systemctl thaw SCOPE\nsystemctl freeze SCOPE\nsystemctl thaw SCOPE\n/)
  t.match(await fleetctl('backups shop'), /^0 BACKUP.*\n1 .*\nsettings/)
  await rm(`${root}/on-freeze`)
  t.match(await fleetctl('backups shop --pause 5m'), /^0 /)
})

t.test('missing data fails the backup, and with it a deploy', LONG, async t => {
  await rename(site.volume(1), `${site.volume(1)}.away`)
  t.match(await fleetctl('backups --every 168h'), /^0 /)
  await write({ image: 'db:2' })
  t.match(
    await fleetctl('deploy -y'),
    /^1 .*no backup of the data could be made: volume shop_db is missing on core-01; .*--no-backup\n.*back at revision 1/s,
  )
  await rename(`${site.volume(1)}.away`, site.volume(1))
})

t.test('a damaged pack is one trouble, and is healed from off-site', LONG, async t => {
  await writeFile(`${site.volume(1)}/big`, randomBytes(3 << 20))
  t.match(await fleetctl('backup shop'), /^0 /)
  const [pack] = `${await runTool('find', [`${repository(2)}/data`, '-type', 'f', '-size', '+2M'])}`.split(
    '\n',
  )
  await chmod(pack, 0o600)
  await using file = await open(pack, 'r+')
  await file.write('four', 1 << 20)
  t.match(
    await fleetctl('backup --test shop'),
    /^1 .*a check found damage at core-02\. \d of \d backups there were damaged, and are healed/s,
  )
  t.strictSame(await troubles(), ['backup damage shop'])
  t.match(await fleetctl('backup --test shop'), /^0 .*test: db passed\n$/s)
  await untilTroubles()
})

t.test('a bucket that is down is one trouble, and gets the newest backup when it is back', LONG, async t => {
  t.match(await fleetctl('backups --every 15m'), /^0 /)
  await server.stop()
  await untilTroubles('backup offsite')
  t.match(
    await fleetctl('backups'),
    /^1 .*the off-site backups of shop.* are overdue: rest:\S+ does not answer/s,
  )
  const { last } = await site.row()
  await server.start()
  await site.row(({ offsite }) => offsite.number >= last.number)
  await untilTroubles()
  t.match(await fleetctl('backups --every 168h'), /^0 /)
})

t.test('a full backup machine forgets no backup, and refuses new ones', LONG, async t => {
  const points = async () =>
    JSON.parse((await fleetctl('backups shop --json')).slice(2)).points.map(({ name }) => name)
  t.match(await fleetctl('backups --to='), /^0 /)
  const before = await points()
  for (const number of [2, 3]) await setFree(site.machine(number).root, 0.1)
  await untilTroubles('backup room core-02')
  await site.write(1, 'more rows')
  t.match(await fleetctl('backup shop'), /^1 .*core-02 has no room/s)
  t.strictSame(
    [await points(), cluster.containers.filter(name => name.startsWith('shop.'))],
    [before, ['shop.db.r1.1']],
  )
  // core-03 stays full, since the try after a refusal goes to another machine if one has room.
  await setFree(site.machine(2).root, undefined)
  await untilTroubles()
  t.match(await fleetctl('backup shop'), /^0 .*is on core-02/s)
  await setFree(site.machine(3).root, undefined)
})

t.test('another backup machine takes over, and collects the backups of the first', LONG, async t => {
  t.match(await fleetctl('backups --to= --on='), /^0 /)
  await site.lose(2)
  t.match(await fleetctl('backup shop'), /^0 .*is on core-03\n/s)
  const count = (await namesIn(`${repository(2)}/snapshots`)).length
  await site.bringBack(2)
  await until(async () => !(await isThere(repository(2))), WAIT_MS)
  const { points } = JSON.parse((await fleetctl('backups shop --json')).slice(2))
  t.ok(points.length >= 4 && count >= 3, `${points.length} backups`)
  t.strictSame([...new Set(points.flatMap(({ places }) => places))], ['core-03'])
})

t.test('an etcd that has lost the settings gets the same password back', LONG, async t => {
  const etcd = await cluster.fleet.connect()
  t.teardown(() => etcd.close())
  await etcd.keys.delete('/_orlop/backup', { recursive: true })
  await until(() => etcd.keys.get('/_orlop/backup/settings').then(Boolean, () => false), WAIT_MS)
  t.match(await fleetctl('backups --kit shop.kit'), /^0 /, 'the kit fits')
  await site.write(1, 'after the loss')
  t.match(await fleetctl('backup shop'), /^0 /)
  t.match(await fleetctl('export --at last shop last.tar'), /^0 /)
  t.match(await readFile(`${laptop.folder}/last.tar`, 'latin1'), 'after the loss')
})

t.test('backups go on without etcd, also after a restart of appd', LONG, async t => {
  t.match(await fleetctl('backups --every 5m'), /^0 /)
  const { on } = await site.row(({ everyMs }) => everyMs === 5_000)
  const snapshots = () => namesIn(`${repository(Number(on.name.at(-1)))}/snapshots`)
  await cluster.killAppd(site.machine(1))
  await cluster.fleet.store.stop()
  const before = await snapshots()
  await cluster.startAppd(site.machine(1), site.minuteMs)
  await until(async () => (await snapshots()).filter(id => !before.includes(id)).length >= 3, WAIT_MS)
  t.notMatch(cluster.log, /^\s+at /m, 'no bug has shown its stack')
})
