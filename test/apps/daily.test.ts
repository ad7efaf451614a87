// Health, restarts and the commands of every day, with real daemons and the real fleetctl.

import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { call } from '../../daemons/apps/api/host/call.ts'
import { until } from '../fleet/lib/live.ts'
import { after, volume } from '../lib/apps/revisions.ts'
import { Laptop } from './lib/client.ts'
import { AppCluster } from './lib/cluster.ts'

const PASSWORD = 'marked-password-90ab'

t.setTimeout(300_000)
const cluster = await AppCluster.open({ machines: 2, images: ['web:1', 'db:1', 'seed:1'] })
t.teardown(() => cluster.close())
await cluster.restartAll(2_000)
const laptop = await Laptop.open(cluster)
t.teardown(() => laptop.docker.close())
await laptop.write({
  db: { volumes: [volume('db', '/data')], environment: { PASSWORD } },
  web: { depends_on: after('db') },
  seed: { restart: 'no', environment: { ONCE: '1' } },
})
const machineOf = name => cluster.machines.find(({ docker }) => docker.containers.has(name))
const service = (name, isSo) =>
  cluster.settled('shop', ({ services }) => isSo(services.find(one => one.name === name)))
const startsOf = name =>
  cluster.machines.reduce((sum, { systemd }) => sum + (systemd.starts.get(`shop.${name}.service`) ?? 0), 0)

await t.test('the first plan names the differences, and a revision has its deploy on record', async t => {
  const said = await laptop.fleetctl('deploy --yes')
  t.match(said, /^0 .*unlike in Compose, an instance that stays unhealthy is replaced \(web\).*seed: done/s)
  await until(() => cluster.containers.length === 2)
  t.match(
    await laptop.fleetctl('apps shop'),
    /\nseed +done .*\n {2}1: deployed 20\d\d-\d\d-\d\d \d\d:\d\d UTC by \S+@\S+\n {4}\+ /s,
  )
  t.equal(await laptop.fleetctl('deploy --yes'), '0 shop: nothing to do\n')
})

await t.test('restarts, the last exit and memory are shown, also by a new appd', async t => {
  const machine = machineOf('shop.db.r1.1')
  const { docker, root } = machine
  docker.tell('shop.db.r1.1', 'oom')
  docker.end('shop.db.r1.1', 137)
  await service('db', ({ ready, instances }) => ready === 1 && instances[0].restarts === 1)
  await cluster.killAppd(machine)
  const group = `/docker-${docker.containers.get('shop.db.r1.1').Id}.scope`
  for (const path of ['/proc/100', `/sys/fs/cgroup${group}`]) mkdirSync(root + path, { recursive: true })
  writeFileSync(`${root}/proc/100/cgroup`, `0::${group}\n`)
  writeFileSync(`${root}/sys/fs/cgroup${group}/memory.current`, `${50 << 20}\n`)
  writeFileSync(`${root}/sys/fs/cgroup${group}/memory.stat`, `anon 1\ninactive_file ${8 << 20}\n`)
  await cluster.startAppd(machine, 2_000)
  await service('db', ({ instances }) => instances[0].memoryBytes > 0)
  t.match(
    await laptop.fleetctl('apps shop'),
    /\ndb +1\/1 +core-0\d +1 +42 MiB\n.*\nlast exit: db.1 ran out of memory, and was killed \(status 137\) on core-0/s,
  )
})

await t.test('an unhealthy instance is not ready, and only one without data is replaced', async t => {
  machineOf('shop.db.r1.1').docker.setHealth('shop.db.r1.1', 'unhealthy', `bad password ${PASSWORD}\n`)
  machineOf('shop.web.r1.1').docker.setHealth('shop.web.r1.1', 'unhealthy', 'no database')
  await service('db', ({ ready }) => ready === 0)
  await service('web', ({ ready }) => ready === 0)
  t.match(
    await laptop.fleetctl('apps shop'),
    /2 of 3 services are down.*db +0\/1 .* unhealthy on core-0\d: bad password \$PASSWORD\n/s,
  )
  await service(
    'web',
    ({ ready, instances }) => ready === 1 && instances.length === 1 && instances[0].restarts === 1,
  )
  t.strictSame(['web.r1@2', 'web.r1@1', 'db.r1@1'].map(startsOf), [1, 2, 1])
  t.match(await laptop.fleetctl('apps shop'), /last exit: web.1 was restarted, because it was unhealthy/)
})

await t.test('stop, start and restart take an app or a service', async t => {
  t.match(
    await laptop.fleetctl('stop shop'),
    /^0 .*Unit shop.web.r1@1.service loaded.*Unit shop.db.r1@1.service loaded/s,
  )
  t.strictSame(cluster.containers, [])
  t.equal(await laptop.fleetctl('stop shop db'), '0 db is stopped already\n')
  t.match(
    await laptop.fleetctl('start shop'),
    /^0 shop:\n.*Unit shop.db.r1@1.service launched.*Unit shop.web.r1@1.service launched/s,
  )
  t.match(
    await laptop.fleetctl('restart shop web'),
    /^0 shop:\n.*restarts .*\nUnit shop.web.r1@1.service launched/,
  )
  t.strictSame(['web.r1@1', 'db.r1@1', 'seed.r1@1'].map(startsOf), [4, 2, 1])
  t.match(await laptop.fleetctl('start shop seed'), /^0 shop:\n.*\nseed runs again/)
  t.equal(startsOf('seed.r1@1'), 2)
})

await t.test('an unknown name is an error, with the nearest one', async t => {
  for (const verb of ['start', 'stop', 'restart']) {
    t.equal(await laptop.fleetctl(`${verb} shpo`), '1 there is no app or unit "shpo"; did you mean shop?\n')
    t.equal(await laptop.fleetctl(`${verb} shop wbe`), '1 shop has no service "wbe"; did you mean web?\n')
  }
  for (const line of [
    'apps shpo',
    'logs shpo',
    'rollback shpo',
    'undeploy -y shpo',
    'run shpo web',
    'exec shpo web id',
  ])
    t.equal(await laptop.fleetctl(line), '1 there is no app "shpo"; did you mean shop?\n', line)
  t.match(await laptop.fleetctl('exec shop web -u root id'), /^2 flags come first/)
})

await t.test('a one-off container is made where the data is, and goes if it is never started', async t => {
  const { docker, name } = machineOf('shop.db.r1.1')
  const elsewhere = cluster.machines.find(machine => machine.name !== name)
  const order = { service: 'db', command: ['psql'] }
  const { container, machine } = await call(elsewhere.peer, '/v1/apps/shop/run', order)
  const { request } = docker.containers.get(container)
  t.strictSame(
    [machine.name, request.Cmd, request.Env, request.HostConfig.Mounts[0].Source],
    [name, ['psql'], [`PASSWORD=${PASSWORD}`], 'shop_db'],
  )
  await t.rejects(call(elsewhere.peer, '/v1/apps/shop/run', { service: 'db', command: 'psql' }), {
    status: 400,
  })
  t.match(await laptop.fleetctl('run shop db'), /^1 db runs, and a second one would write to the same data/)
  docker.containers.get(container).Created -= 3600
  await until(() => !docker.containers.has(container))
  t.notMatch(laptop.printed + cluster.log, PASSWORD)
})

await t.test('while fleet is away, a client is told to ask again', async t => {
  await cluster.machines[0].fleet.node.kill()
  rmSync(`${cluster.machines[0].root}/run/fleet.sock`)
  await cluster.killAppd(cluster.machines[0])
  await cluster.startAppd(cluster.machines[0])
  await t.rejects(cluster.ask('GET', '/v1/apps/shop'), { name: 'SiteAway', message: /fleet does not answer/ })
})
