// What a registry that falls silent costs, in real time: the real appd, fleet and etcd on two machines.

import t from 'tap'
import { projectOf, volume } from '../lib/apps/revisions.ts'
import { patience } from '../lib/pace.ts'
import { AppCluster } from './lib/cluster.ts'

const WHY = 'in each of 2 tries, the registry has sent nothing for 45 s'

t.setTimeout(0)
t.test(
  "a stall in a unit's pull, or in a plan's on the home, is waited out once",
  { timeout: patience(240_000) },
  async t => {
    const cluster = await AppCluster.open({ machines: 2, images: ['web:1', 'db:1'] })
    t.teardown(() => cluster.close())
    const plan = await cluster.plan(projectOf({ web: { restart: 'always' } }))
    let tries = 0
    for (const { docker } of cluster.machines) {
      docker.images.clear()
      docker.before = line => (line === 'POST /images/create' && ++tries ? new Promise(() => {}) : undefined)
    }
    const began = performance.now()
    await plan.deploy()
    const other = projectOf({ db: { volumes: [volume('db', '/data')] } }, { app: 'other' })
    const [{ failure }, { refusals }] = await Promise.all([
      cluster.settled(plan.app),
      cluster.plan(other, { home: 'core-02' }),
    ])
    const seconds = (performance.now() - began) / 1000
    t.ok(seconds < 120, `${seconds.toFixed(0)} s`)
    t.equal(tries, 4)
    t.match(failure.lines.join('\n'), `cannot pull web:1: ${WHY}`)
    t.match(refusals.join(), `core-02 cannot pull db:1: ${WHY}`)
  },
)
