// A folder below /etc goes with its app, also with one that 9600a615 has deployed. The real fleetctl, appd, fleet, etcd
// and restic run. Docker and systemd are fakes.

import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises'
import t from 'tap'
import { isThere } from '#lib/host/files.ts'
import { until } from '../fleet/lib/live.ts'
import { bind } from '../lib/apps/revisions.ts'
import { layReleased, releasedIsMissing } from '../lib/released.ts'
import { BackupCluster } from './lib/backup-cluster.ts'

const RULE = 'auth-default-access: deny-all\n'
const LONG = { timeout: 280_000, skip: releasedIsMissing }
const volumes = [bind('/var/cache/shop', '/cache'), { ...bind('/etc/shop', '/etc/shop'), read_only: true }]

t.setTimeout(300_000)

/** Three machines on which 9600a615 has deployed `shop` on core-03, and has made a backup of it. */
async function deployedByRelease(t) {
  const site = await BackupCluster.open(t)
  const { cluster, laptop, fleetctl, minuteMs } = site
  const folder = await layReleased(`${cluster.fleet.folder}/released`, '9600a615')
  const { AppCluster } = await import(`${folder}/test/apps/lib/cluster.ts`)
  const path = (number, name) => site.machine(number).root + name
  for (const machine of cluster.machines) await cluster.killAppd(machine)
  for (const machine of cluster.machines)
    await AppCluster.prototype.startAppd.call(cluster, machine, minuteMs)
  await mkdir(path(3, '/etc/shop'))
  await writeFile(path(3, '/etc/shop/server.yml'), RULE)
  await laptop.write({ db: { volumes } })
  t.match(await fleetctl('deploy --yes --home core-03'), /^0 /)
  await writeFile(path(3, '/var/cache/shop/rows'), 'rows')
  t.match(await fleetctl('backup shop'), /^0 /)
  const rule = number => readFile(path(number, '/etc/shop/server.yml'), 'utf8').catch(() => 'none')
  return { site, cluster, fleetctl, path, rule }
}

t.test('a move takes it along without a deploy, and --delete-data leaves no copy', LONG, async t => {
  const { site, cluster, fleetctl, path, rule } = await deployedByRelease(t)
  await cluster.restartAll(site.minuteMs)
  t.match(await fleetctl('move shop core-02 --yes'), /^0 /)
  t.equal(await rule(2), RULE)
  const containers = cluster.containers
  t.match(await fleetctl('deploy --yes'), /^0 .*\+ data +\/etc\/shop/s)
  t.strictSame(cluster.containers, containers, 'nothing restarts')
  await until(() => isThere(path(3, '/var/cache/shop.orlop-old-1')))
  await writeFile(path(2, '/var/cache/shop/rows'), 'more rows')
  t.match(await fleetctl('undeploy --delete-data --yes shop'), /^0 /)
  for (const number of [2, 3]) t.notMatch(`${await readdir(path(number, '/var/cache'))}`, 'shop')
  t.strictSame([await rule(2), await rule(3)], ['none', RULE], 'what predates the app stays')
  t.notMatch(await fleetctl('backups'), 'old data')
})

t.test('a backup without it is restored only where it is, and a newer backup has it', LONG, async t => {
  const { site, cluster, fleetctl, path, rule } = await deployedByRelease(t)
  const old = (await site.row()).last!.number
  await cluster.restartAll(site.minuteMs)
  t.match(await fleetctl('backup shop'), /^0 /)
  await site.lose(3)
  await mkdir(path(2, '/etc/shop'))
  t.match(
    await fleetctl(`restore shop ${old} --home core-02 --yes`),
    /^1 .*\/etc\/shop does not come with the data, and is missing or empty on core-02/s,
  )
  t.match(await fleetctl('restore shop --home core-02 --yes'), /^0 /)
  t.equal(await rule(2), RULE)
  t.match(await fleetctl(`restore shop ${old} --yes`), /^0 /)
  t.equal(await rule(2), RULE)
})
