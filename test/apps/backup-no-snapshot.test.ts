// What appd says and does about an app that no snapshot can serve, as on a host without the device mapper.

import { readFile, rm, writeFile } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { volume } from '../lib/apps/revisions.ts'
import { BackupCluster } from './lib/backup-cluster.ts'

const MINUTE_MS = 3_000

t.setTimeout(600_000)

await t.test(
  'the plan warns, and a first try that has frozen in vain waits for the hour',
  { timeout: 0 },
  async t => {
    const site = await BackupCluster.open(t, { machines: 1, minuteMs: MINUTE_MS })
    const { root } = site.machine(1)
    await writeFile(`${root}/on-freeze`, 'exit 1\n')
    await site.laptop.write({ db: { volumes: [volume('db', '/data')] } })
    t.match(await site.fleetctl('backups --pause 5m'), /^0 /)
    t.match(
      await site.fleetctl('deploy -y'),
      /^0 .*on core-01, each backup pauses shop for up to 5m0s, because \S+\/shop_db is not all on STATE.*hourly/s,
    )
    const { everyMs } = await site.row(({ problems }) => problems.point)
    t.equal(everyMs, 60 * MINUTE_MS)
    // Any other failure is tried again after one minute, and after three.
    await sleep(6 * MINUTE_MS)
    t.equal((await readFile(`${root}/systemd.log`, 'utf8')).match(/systemctl freeze/g).length, 1)
    await rm(`${root}/on-freeze`)
    t.match(await site.fleetctl('backup shop'), /^0 /)
  },
)
