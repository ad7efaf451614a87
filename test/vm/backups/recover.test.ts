// Two machines whose backups get into trouble, and are then destroyed. One new machine recovers from the kit.

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { HOST_FROM_GUEST } from '../../../build/vm/cluster/host/discovery.ts'
import { Ntfy } from '../../lib/ntfy.ts'
import { findMinio, S3_KEYS, startS3 } from '../../lib/offsite.ts'
import { useDockerOf } from '../apps/laptop.ts'
import { PublicCluster } from '../apps/public.ts'
import { testImage } from '../lib/image.ts'
import { checkPostgres, PlainRestic } from './check.ts'
import { POSTGRES_SERVICE, Postgres } from './rows.ts'
import { backUp, installBackup, isBetween, runInOrder, untilBackups } from './steps.ts'

const BOTH = ['core-01', 'core-02']
const SITE = 'https://shop.test/'
const MESSAGE_MS_MAX = 30 * 60_000
const CONTAINERS = "docker ps --filter label=orlop.app --format '{{.Names}} {{.ID}}'"
const web = {
  build: '.',
  init: true,
  command: 'httpd -f -h /www',
  deploy: { update_config: { monitor: '1s' } },
}

const minio = await findMinio()
t.setTimeout(0)
await t.test(
  'on two machines, and then one',
  { timeout: 0, skip: !minio && 'this host has neither minio nor micromamba' },
  async t => {
    await using cluster = await PublicCluster.open()
    const { lab } = cluster
    const { orlop } = lab
    const [image, ntfy] = [(await testImage({ quick: true })).images.raw, await Ntfy.start()]
    const bucket = await startS3(minio, join(orlop.home, 'offsite'))
    t.teardown(() => Promise.all([ntfy.close(), bucket.stop()]))
    const kit = join(orlop.home, 'shop.kit')
    let [told, serial, containers, rows, pebble] = [1, '', [], [], undefined]
    /** Returns the troubles that have opened since the last call, once one of them matches. */
    const opened = async (t, pattern: RegExp) => {
      const all = await ntfy.awaitMessage('shop', pattern, MESSAGE_MS_MAX)
      const fresh = all.slice(told).map(({ message }) => message)
      told = all.length
      t.comment(fresh.join('\n--\n'))
      return fresh.flatMap(message => message.split('\n')).filter(line => !/^Resolved/.test(line))
    }

    await runInOrder(t, {
      async 'two machines serve a built image and a database by HTTPS'(t) {
        cluster.alive = BOTH
        await cluster.boot(image)
        await installBackup(lab, BOTH, 'ingress')
        await useDockerOf(lab, 'core-02', 'busybox')
        await lab.write({
          'shop/compose.yaml': JSON.stringify({
            services: { db: POSTGRES_SERVICE, web },
            volumes: { db: {} },
          }),
          'shop/Dockerfile': 'FROM busybox\nCOPY index.html /www/\n',
          'shop/index.html': 'built here',
        })
        pebble = await cluster.authority()
        const flags = ['--home', 'core-01', '--route', 'shop.test=web:80', '--acme', pebble.url]
        t.match(await lab.shown('deploy', '--yes', ...flags, 'shop/compose.yaml'), /^0 /)
        serial = await cluster.served(SITE)
        Object.assign(lab.env, S3_KEYS)
        t.match(
          await lab.shown(
            'backups',
            '--to',
            `s3:http://${HOST_FROM_GUEST}:${bucket.port}/bucket/shop`,
            '--kit',
            kit,
          ),
          /^0 /,
        )
        for (const name of Object.keys(S3_KEYS)) delete lab.env[name]
        t.match(await lab.shown('alerts', '--to', ntfy.url('shop', HOST_FROM_GUEST), '--name', 'shop'), /^0 /)
        await orlop.said('core-01', 'etcdctl set /colour green && etcdctl put size large')
        await untilBackups(lab, 'shop', 'the first test', ({ test, offsite }) => test && offsite)
        containers = await lab.lines(CONTAINERS, BOTH)
      },
      async 'a damaged pack gives one alert'(t) {
        const pack = 'pack=$(ls -S /var/lib/backups/apps/shop/data/*/* | head -n 1)'
        t.equal(
          await lab.script(
            'core-02',
            `${pack}; printf four | dd of=$pack bs=1 seek=5000 conv=notrunc status=none`,
          ),
          '',
        )
        t.match(await lab.shown('backup', '--test', 'shop'), /^1 .*a check found damage at core-02/s)
        t.match(await opened(t, /damaged/), { length: 1, 0: /^the backups of shop were damaged/ })
        t.match(await lab.shown('backup', '--test', 'shop'), /^0 .*db passed/s)
      },
      async 'a full backup machine gives one alert'(t) {
        const fill =
          'set -- $(df -B1 --output=used,avail /var | tail -n 1); fallocate -l $(($2 - ($1 + $2) * 18 / 100)) /var/filler'
        t.equal(await lab.script('core-02', fill), '')
        t.match(await lab.shown('backup', 'shop'), /^0 .*backup \d+ is off-site/s)
        t.match(await opened(t, /too little room/), {
          length: 1,
          0: /^core-02 has too little room for the backups of shop/,
        })
        await lab.script('core-02', 'rm /var/filler')
        t.match(await lab.shown('backup', 'shop'), /^0 .*is on core-02 and off-site/s)
      },
      async 'a bucket that is down gives one alert, and none of the three has stopped an app'(t) {
        await bucket.stop()
        t.match(await lab.shown('backup', 'shop'), /^1 .*it is not off-site: s3:\S+ does not answer/s)
        // An off-site backup is overdue after an hour. Two steps keep those on the backup machine in time.
        await lab.lines('sudo systemctl stop systemd-timesyncd', BOTH)
        for (const minutes of [35, 35]) {
          const { last } = await untilBackups(lab, 'shop', 'its row', () => true)
          await lab.lines(`sudo date -s '+${minutes} min' > /dev/null`, BOTH)
          await untilBackups(lab, 'shop', 'the next backup', row => row.last.number > last.number)
        }
        t.match(await opened(t, /off-site/), {
          length: 1,
          0: /^the off-site backups of shop are overdue.*does not answer/,
        })
        await lab.lines(`sudo date -s '-70 min' > /dev/null && sudo systemctl start systemd-timesyncd`, BOTH)
        await bucket.start()
        t.strictSame(await lab.lines(CONTAINERS, BOTH), containers)
        t.equal((await cluster.visit(SITE, 'core-02')).body, 'built here')
      },
      async 'plain restic reads the last backup'(t) {
        const writer = await (await Postgres.through(lab, 'core-02')).writer(250).start()
        t.teardown(() => writer.stop())
        const [before, number, after] = [writer.acknowledged, await backUp(lab, 'shop'), writer.acknowledged]
        t.match(await lab.shown('backups', 'shop', '--every', '168h'), /^0 /)
        const since = Date.now() - 60_000
        await untilBackups(
          lab,
          'shop',
          "the cluster's keys",
          (_, { cluster }) => cluster.offsite?.at > since && cluster.offsite.number === cluster.last.number,
        )
        await writer.stop()
        await orlop.shown('destroy', '--force')
        await rm(join(lab.folder, 'shop'), { recursive: true })
        await (await PlainRestic.open(kit, 'apps/shop')).restore(number, join(orlop.home, 'restored'))
        rows = await checkPostgres(join(orlop.home, 'restored/volumes/shop_db'))
        isBetween(t, rows, before, after + 1, `backup ${number}`)
      },
      async 'a new cluster gets apps, data, built images and certificates from the kit alone'(t) {
        cluster.alive = ['core-01']
        await cluster.boot(image)
        await installBackup(lab, cluster.alive, 'ingress')
        t.match(
          await lab.shown('recover', '--yes', kit),
          /^0 .*shop runs revision 1\nLeft to do:\n.*DNS records of shop.test/s,
        )
        t.strictSame([await cluster.served(SITE), pebble.issued], [serial, 1], 'the certificate is the same')
        t.equal((await cluster.visit(SITE, 'core-01')).body, 'built here')
        t.strictSame(await (await Postgres.through(lab, 'core-01')).tally(), rows)
        t.strictSame(
          await lab.lines('etcdctl get /colour; etcdctl get size --print-value-only', cluster.alive),
          ['green', 'large'],
        )
        t.match(await lab.shown('backup', 'shop'), /^0 .*is off-site/s)
      },
    })
  },
)
