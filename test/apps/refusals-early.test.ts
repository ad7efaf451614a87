// A plan refuses what it can before it pulls: the real appd, fleet and etcd on two machines.

import t from 'tap'
import { projectOf } from '../lib/apps/revisions.ts'
import { AppCluster } from './lib/cluster.ts'

t.setTimeout(0)
const cluster = await AppCluster.open({ machines: 2, images: ['db:1'] })
t.teardown(() => cluster.close())

t.test('a host path without a home is refused before any pull', async t => {
  const project = projectOf({ db: { volumes: [{ type: 'bind', source: '/srv/db', target: '/data' }] } })
  const pulls = () => cluster.machines.flatMap(({ docker }) => docker.pulls)
  t.match((await cluster.plan(project)).refusals.join(), /^\/srv\/db: it belongs to one machine/)
  t.match((await cluster.plan(project, { home: 'core-09' })).refusals.join(), /no such machine is up/)
  t.strictSame(pulls(), [])
  t.strictSame((await cluster.plan(project, { home: 'core-02' })).refusals, [])
  t.strictSame(pulls(), ['db:1'])
})
