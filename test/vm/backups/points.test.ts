// Backups of running databases on a real machine: by the snapshot of STATE, and by two passes on another disk.

import { join } from 'node:path'
import t from 'tap'
import { HOST_FROM_GUEST } from '../../../build/vm/cluster/host/discovery.ts'
import { startRest } from '../../lib/offsite.ts'
import { Lab } from '../apps/lab.ts'
import { keptSingle } from '../lib/kept.ts'
import { checkPostgres, checkSqlite, PlainRestic } from './check.ts'
import { POSTGRES_SERVICE, Postgres, sqliteWriter } from './rows.ts'
import { backUp, installBackup, isBetween, runInOrder, untilBackups } from './steps.ts'

const CORE = 'core-01'
const POINTS = 20
const PAUSED_POINTS = 5
const lite = (source: string) => ({
  image: 'sqlite',
  init: true,
  command: 'sleep 1000d',
  volumes: [`${source}:/data`],
  deploy: { update_config: { monitor: '1s' } },
})

t.setTimeout(0)
await t.test('on one machine', { timeout: 0 }, async t => {
  const { orlop } = await keptSingle(t)
  const lab = await Lab.open(orlop.home)
  const server = await startRest(join(orlop.home, 'offsite'))
  t.teardown(() => server.stop())
  const [kit, copy] = [join(lab.folder, 'shop.kit'), join(orlop.home, 'restored')]
  const [postgres, other] = [await Postgres.through(lab, CORE), sqliteWriter(lab, 'notes')]
  const writers = { db: postgres.writer(), lite: sqliteWriter(lab, 'shop') }
  t.teardown(() => Promise.all([writers.db.stop(), writers.lite.stop(), other.stop()]))
  const counts = () => ({ db: writers.db.acknowledged, lite: writers.lite.acknowledged })
  const points = []
  const root = (script: string) => lab.script(CORE, script)

  await runInOrder(t, {
    async 'an app is backed up and tested without a setting'(t) {
      await installBackup(lab, [CORE])
      const services = { db: POSTGRES_SERVICE, lite: lite('lite') }
      await lab.write({ 'shop/compose.yaml': JSON.stringify({ services, volumes: { db: {}, lite: {} } }) })
      t.match(await lab.shown('deploy', '--yes', 'shop/compose.yaml'), /^0 /)
      const { test } = await untilBackups(lab, 'shop', 'the first test', ({ test }) => test)
      t.strictSame(test.services, { db: 'passed', lite: 'passed' }, test.why)
      t.match(await lab.shown('backups'), /^0 .*its backups are on its own disk/s)
      t.notMatch(await lab.shown('backups', 'shop'), 'pauses', 'the snapshot serves')
      t.match(
        await lab.shown('backups', '--to', `rest:http://${HOST_FROM_GUEST}:${server.port}`, '--kit', kit),
        /^0 /,
      )
    },
    async [`${POINTS} backups under writes all restore, and pass their database's check`](t) {
      await Promise.all([writers.db.start(), writers.lite.start()])
      const restic = await PlainRestic.open(kit, 'apps.shop')
      while (points.length < POINTS && t.passing()) {
        const before = counts()
        const point = { number: await backUp(lab, 'shop'), before, after: counts() }
        points.push(point)
        await restic.restore(point.number, copy)
        const tallies = {
          db: await checkPostgres(`${copy}/volumes/shop_db`),
          lite: await checkSqlite(`${copy}/volumes/shop_lite/db`),
        }
        for (const name of ['db', 'lite'])
          isBetween(t, tallies[name], before[name], point.after[name] + 1, `backup ${point.number}, ${name}`)
        t.ok(point.after.db > before.db && point.after.lite > before.lite, 'both were written meanwhile')
      }
      await Promise.all([writers.db.stop(), writers.lite.stop()])
      t.match(
        await root('dmsetup table | grep ^orlop-; ls /state/snapshot.cow; systemctl --failed --no-legend'),
        /^orlop-origin: 0 \d+ linear \S+ 0\nls: .*No such file or directory\n$/,
      )
    },
    async 'the machine restores one of them'(t) {
      const { number, before, after } = points[POINTS / 2]
      t.match(await lab.shown('restore', '--yes', 'shop', `${number}`), /^0 .*shop runs revision 1\n/s)
      isBetween(t, await postgres.tally(), before.db, after.db + 1, 'PostgreSQL')
      t.match(await lab.shown('undeploy', '--yes', 'shop'), /^0 /)
    },
    async 'data on another disk gets two passes, and the container stays healthy'(t) {
      await root(
        'truncate -s 200M /var/disk.img; mkfs.ext4 -q /var/disk.img; mkdir /var/disk; mount /var/disk.img /var/disk',
      )
      await lab.write({
        'notes/compose.yaml': JSON.stringify({ services: { lite: lite('/var/disk/notes') } }),
      })
      // An emulated machine needs many seconds to start restic.
      t.match(await lab.shown('backups', '--pause', '2m'), /^0 /)
      t.match(await lab.shown('deploy', '--yes', 'notes/compose.yaml'), /^0 /)
      await other.start()
      const restic = await PlainRestic.open(kit, 'apps.notes')
      for (let made = 0; made < PAUSED_POINTS && t.passing(); made++) {
        const [before, number, after] = [other.acknowledged, await backUp(lab, 'notes'), other.acknowledged]
        await restic.restore(number, copy)
        isBetween(
          t,
          await checkSqlite(`${copy}/paths/var/disk/notes/db`),
          before,
          after + 1,
          `backup ${number}`,
        )
      }
      t.comment(`the longest pause was ${Math.round(other.longestGapMs)} ms`)
      t.match(
        await lab.shown('backups', 'notes'),
        /every 1h.*pauses it for up to 2m0s, because \/var\/disk\/notes is not all on STATE/s,
      )
      t.match(await lab.shown('apps', 'notes'), /lite +1\/1 +core-01 +0 /)
    },
    async 'systemd ends a pause whose process was killed'(t) {
      t.match(await lab.shown('backups', 'notes', '--pause', '20s'), /^0 /)
      const client = lab.start('backup', 'notes')
      const frozen =
        'cat /sys/fs/cgroup/system.slice/system-containers.slice/docker-*.scope/cgroup.freeze | grep -q 1'
      const script = `until ${frozen}; do sleep 0.1; done; systemctl kill -s KILL orlop-backup@points.service; sleep 1; ${frozen} && echo frozen`
      t.equal(await root(script), 'frozen\n')
      t.equal((await client.ended).status, 1)
      await other.more(5)
      t.match(await lab.shown('backups', 'notes', '--pause='), /^0 /)
      t.equal(await root(`${frozen} || echo thawed; systemctl --failed --no-legend`), 'thawed\n')
    },
  })
})
