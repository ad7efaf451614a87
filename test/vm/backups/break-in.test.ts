// A break-in on one machine with Docker, and the recipe of docs/break-in.md on another.

import { join } from 'node:path'
import t from 'tap'
import { HOST_FROM_GUEST } from '../../../build/vm/cluster/host/discovery.ts'
import { rehearse, type Victim } from '../../apps/lib/break-in.ts'
import { findPrograms, Seaweed } from '../../lib/break-in.ts'
import { PublicCluster } from '../apps/public.ts'
import { ROOT, testImage } from '../lib/image.ts'
import { IDLE_DB, installBackup } from './steps.ts'

const CORE = 'core-01'
const ROWS = '/var/lib/docker/volumes/shop_db/_data/rows'

const programs = await findPrograms()
t.setTimeout(0)
await t.test(
  'on one machine, and then another',
  { timeout: 0, skip: !programs && 'this host has no micromamba' },
  async t => {
    await using cluster = await PublicCluster.open()
    const { lab } = cluster
    const image = (await testImage({ quick: true })).images.raw
    const seaweed = await Seaweed.start(programs, join(lab.orlop.home, 'offsite'))
    t.teardown(() => seaweed.server.stop())
    const root = (script: string) => lab.script(CORE, script)
    const victim: Victim = {
      fleetctl: `ORLOP_HOME=${lab.orlop.home} ${process.execPath} ${join(ROOT, 'build/cli/main.ts')} fleetctl`,
      host: HOST_FROM_GUEST,
      async deploy() {
        await lab.write({ 'shop/compose.yaml': IDLE_DB })
        await lab.said('deploy', '--yes', 'shop/compose.yaml')
      },
      write: text => root(`printf '${text}' > ${ROWS}`),
      read: () => lab.said('exec', 'shop', 'db', 'cat', '/data/rows'),
      setKey: (key, value) => lab.orlop.said(CORE, `etcdctl set ${key} '${value}'`),
      async getKey(key) {
        const said = (await root(`etcdctl get ${key}`)).trim()
        return said.includes('Key not found') ? undefined : said
      },
      hasFile: async path => (await root(`ls ${path}`)).trim() === path,
      destroy: () => lab.orlop.shown('destroy', '--force'),
    }
    cluster.alive = [CORE]
    await rehearse(t, seaweed, async () => {
      await cluster.boot(image)
      await installBackup(lab, [CORE])
      return victim
    })
  },
)
