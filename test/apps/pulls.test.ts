// Where and how often a deploy pulls, and what it shows: the real fleetctl, appd, fleet and etcd on three machines.

import t from 'tap'
import { until } from '../fleet/lib/live.ts'
import { projectOf, volume } from '../lib/apps/revisions.ts'
import { patience } from '../lib/pace.ts'
import { Laptop } from './lib/client.ts'
import { AppCluster } from './lib/cluster.ts'

const PULL = 'POST /images/create'
const QUICK = { update_config: { monitor: '10ms' } }
const withData = image => ({ image, volumes: [volume('db', '/data')], deploy: QUICK })

t.setTimeout(0)
const cluster = await AppCluster.open({ machines: 3, images: ['a:1', 'b:1', 'b:2', 'c:1', 'd:1', 'e:1'] })
const laptop = await Laptop.open(cluster)
const [first, second, third] = cluster.machines
t.teardown(async () => {
  await laptop.docker.close()
  await cluster.close()
})
const pullers = image => cluster.machines.filter(one => one.docker.pulls.includes(image)).map(one => one.name)

t.test('a plan pulls on the machines that fleet then chooses, and the roll-out pulls nothing', async t => {
  for (const [app, db, web] of [
    ['one', 'a:1', 'c:1'],
    ['two', 'b:1', 'd:1'],
  ]) {
    const services = { db: withData(db), web: { image: web, depends_on: { db: {} }, deploy: QUICK } }
    await (await cluster.plan(projectOf(services, { app }))).deploy()
    const { services: placed } = await cluster.settled(app)
    t.strictSame(
      placed.map(({ instances }) => [instances[0].machine.name]),
      [pullers(db), pullers(web)],
    )
    for (const { image, instances } of placed) {
      const { pulls } = cluster.machines.find(({ name }) => name === instances[0].machine.name).docker
      t.strictSame(
        pulls.filter(one => one.startsWith(image[0])),
        [image],
      )
    }
  }
})

t.test("a redeploy pulls on the home, and shows that machine's progress", async t => {
  const { home } = await cluster.settled('two')
  t.not(home.name, first.name)
  t.match(await laptop.fleetctl('redeploy two db=2 -y'), `b:2: pulled, 1 of 1 layers (on ${home.name})`)
  t.strictSame(pullers('b:2'), [home.name])
})

t.test('if that machine cannot pull, the plan pulls here, and the home is seen to pull later', async t => {
  const project = projectOf({ db: withData('e:1') }, { app: 'three' })
  for (const answer of [
    [404, { message: 'denied' }],
    [500, { message: 'no space left on device' }],
  ]) {
    third.docker.before = line => (line === PULL || line.endsWith('/command') ? answer : undefined)
    t.strictSame((await cluster.plan(project, { home: third.name })).refusals, [])
  }
  await cluster.killAppd(second)
  t.strictSame((await cluster.plan(project, { home: second.name })).refusals, [])
  await cluster.startAppd(second)
  t.strictSame(pullers('e:1'), [first.name])

  // After its failure the home waits, and says so.
  const plan = await cluster.plan(project, { home: third.name })
  await plan.deploy()
  t.equal((await cluster.settled('three')).phase, 'failed')
  third.docker.before = () => undefined
  await (await cluster.plan(project, { home: third.name })).deploy()
  const shown = /waits for images and data on core-03\n {2}cannot pull e:1: .*; next try in \d+ s\n/
  await until(async () => shown.test(await laptop.fleetctl('apps three')), patience(20_000))
  t.equal((await cluster.settled('three')).phase, 'running')
})
