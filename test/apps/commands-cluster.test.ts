// The real fleetctl against a real appd, fleet and etcd. A shell script stands for Compose, and prints its file.

import { readFile, writeFile } from 'node:fs/promises'
import t from 'tap'
import { after, afterJob, volume } from '../lib/apps/revisions.ts'
import { journalFile } from './lib/appd.ts'
import { Laptop } from './lib/client.ts'
import { AppCluster } from './lib/cluster.ts'

const PASSWORD = 'marked-7c1e'

t.setTimeout(180_000)

t.test('an app from its first deploy to its move and its end', { timeout: 170_000 }, async t => {
  const cluster = await AppCluster.open({ machines: 2, images: ['db:1', 'migrate:1', 'web:1'] })
  const laptop = await Laptop.open(cluster)
  t.teardown(async () => {
    await laptop.docker.close()
    await cluster.close()
  })
  const write = environment =>
    laptop.write({
      db: { volumes: [volume('db', '/data')], environment: { DB_PASSWORD: PASSWORD } },
      migrate: { depends_on: after('db') },
      web: { environment, depends_on: afterJob('migrate') },
    })
  const fleetctl = line => laptop.fleetctl(line)
  const rows = (at: number) => `${cluster.machines[at].docker.volumes.get('shop_db').Mountpoint}/rows`

  await write({})
  t.match(
    await fleetctl('deploy -y --home core-02 --scale web=2'),
    /^0 .*db: healthy on core-02, the home.*migrate: done.*web: healthy on core-01,core-02\n.*shop runs revision 1\n$/s,
  )
  t.equal(await fleetctl('deploy -y'), '0 shop: nothing to do\n')
  t.match(await fleetctl('apps shop'), /^0 shop: revision 1, running\n.*\nweb +2\/2 +core-01,core-02 /s)
  await writeFile(journalFile(cluster.machines[1].root, 'shop.db.r1@1.service'), 'old\nready\n')
  t.equal(await fleetctl('logs -n 1 shop db'), '0 db.1 | ready\n', 'the journal of the other machine')
  await write({ TOKEN: PASSWORD })
  t.match(await fleetctl('deploy -y'), /^0 .*~ web +environment: TOKEN.*shop runs revision 2\n$/s)
  t.match(await fleetctl('rollback shop'), /^0 .*shop runs revision 1\n$/s)
  t.match(await fleetctl('rollback shop 9'), /^1 shop has no revision 9; .*1, 2\n$/)

  await write({ CRASH: '1' })
  t.match(await fleetctl('deploy -y'), /^1 .*shop is back at revision 1/s)
  t.match(
    await fleetctl('logs shop web'),
    /^0 .*web\.1( r3)? +\| cannot start with CRASH=1\n/s,
    'of a unit that is gone',
  )
  await write({})
  const before = cluster.containers
  t.match(await fleetctl('deploy -y'), /^0 .*~ shop +its failure is cleared; nothing restarts\n/s)
  t.strictSame(cluster.containers, before)
  t.notMatch(await fleetctl('apps shop'), 'failed')

  await writeFile(rows(1), 'three rows')
  t.match(await fleetctl('export shop shop.tar'), /^1 services with data run.*--live\n$/)
  t.match(await fleetctl('undeploy -y shop'), /^0 .*shop is removed; its data stays on core-02\n$/s)
  t.equal(await fleetctl('export shop shop.tar'), '0 ')
  t.match(
    await fleetctl('deploy -y --home core-01 --restore shop.tar'),
    /^0 .*db: healthy on core-01, the home/s,
  )
  t.equal(await readFile(rows(0), 'utf8'), 'three rows')
  t.match(await fleetctl('undeploy -y --delete-data shop'), /^0 .*shop is removed\n$/s)
  t.match(await fleetctl('apps'), /^0 No app is deployed/)
  t.notMatch(laptop.printed, PASSWORD)
})
