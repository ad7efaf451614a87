import { once } from 'node:events'
import { appendFile, readFile, rm, writeFile } from 'node:fs/promises'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { setTimeout as pause } from 'node:timers/promises'
import t from 'tap'
import { readManifest } from '#lib/apps/archive/read.ts'
import { open } from '../../daemons/apps/api/host/call.ts'
import { until } from '../fleet/lib/live.ts'
import { after, afterJob, projectOf, volume } from '../lib/apps/revisions.ts'
import { AppCluster } from './lib/cluster.ts'

const PASSWORD = 'marked-7c1e'
const QUICK = { update_config: { monitor: '10ms' } }
const IMAGES = ['db:1', 'migrate:1', 'web:1']
const ROUND_MS = 300

const shop = (environment = {}, app = 'shop') =>
  projectOf(
    {
      db: { volumes: [volume('db', '/data')], environment: { DB_PASSWORD: PASSWORD }, deploy: QUICK },
      migrate: { command: ['migrate', PASSWORD], depends_on: after('db'), deploy: QUICK },
      web: {
        environment: { URL: `pg://me:${PASSWORD}@db`, ...environment },
        depends_on: afterJob('migrate'),
        deploy: { ...QUICK, replicas: 2 },
      },
    },
    { app },
  )
const small = (app, environment = {}) => projectOf({ web: { environment, deploy: QUICK } }, { app })
const counts = ({ services }) => services.map(({ name, ready, wanted }) => `${name} ${ready}/${wanted}`)
const refusal = promise =>
  promise.then(
    () => 'it was taken',
    error => `${error.status} ${error.message}${error.hint ? `; ${error.hint}` : ''}`,
  )

async function start(t, options) {
  const cluster = await AppCluster.open({ images: IMAGES, ...options })
  t.teardown(() => cluster.close())
  return cluster
}

async function gone(cluster, app) {
  await until(async () => !(await cluster.ask('GET', '/v1/apps')).apps.some(({ name }) => name === app))
}

t.setTimeout(300_000)

for (const api of [2, 3])
  t.test(`the life of an app, on API ${api}`, { timeout: 120_000 }, async t => {
    const cluster = await start(t, { machines: 2, api })
    const [one, two] = cluster.machines
    const plan = await cluster.plan(shop(), { home: 'core-02' })
    t.strictSame(plan.refusals, [])
    t.strictSame(
      plan.changes.map(({ sign, name }) => sign + name),
      ['+db', '+migrate', '+web', '+home'],
    )
    await plan.deploy()
    const first = await cluster.settled('shop')
    t.strictSame([first.phase, first.good, first.home.name], ['running', 1, 'core-02'])
    t.strictSame(counts(first), ['db 1/1', 'migrate 1/1', 'web 2/2'])
    t.strictSame(cluster.containers, ['shop.db.r1.1', 'shop.web.r1.1', 'shop.web.r1.2'])
    t.strictSame(
      [one, two].map(({ docker }) => [...docker.volumes.keys()]),
      [[], ['shop_db']],
    )
    t.ok(two.docker.containers.get('shop.db.r1.1').request.Env.includes(`DB_PASSWORD=${PASSWORD}`))

    const lookups = () => two.docker.pulls.filter(name => !name.includes('@')).length
    const pulls = lookups()
    t.strictSame((await cluster.plan(shop(), {}, two)).changes, [], 'the same file has nothing to do')
    t.equal(lookups(), pulls, 'a tag keeps its digest')

    const broken = await cluster.deploy(shop({ CRASH: '1' }))
    t.strictSame([broken.phase, broken.target, broken.failure.service], ['running', 1, 'web'])
    t.ok(broken.failure.lines.includes('cannot start with CRASH=1 URL=$URL'), broken.failure.lines.join('\n'))
    t.strictSame(
      broken.failure.lines.filter(line => line.includes('shop.web.r2')),
      [],
    )

    const plans = [await cluster.plan(shop({ A: '1' })), await cluster.plan(shop({ A: '2' }), {}, two)]
    const ends = await Promise.all(plans.map(({ deploy }) => refusal(deploy())))
    t.equal(ends.filter(end => end === 'it was taken').length, 1, 'one of two deploys at once is taken')
    t.match(ends.sort()[0], /^4\d\d shop has changed/)
    const third = await cluster.settled('shop')
    t.strictSame([third.good, third.before, third.failure], [3, 1, undefined])
    t.strictSame(cluster.containers, ['shop.db.r1.1', 'shop.web.r3.1', 'shop.web.r3.2'])

    await cluster.ask('POST', '/v1/apps/shop/rollback', {}, two)
    t.equal((await cluster.settled('shop')).good, 1)
    t.strictSame(cluster.containers, ['shop.db.r1.1', 'shop.web.r1.1', 'shop.web.r1.2'])
    t.equal(two.systemd.starts.get('shop.db.r1@1.service'), 1, 'the database was never restarted')

    const units = await cluster.fleet.connect()
    t.teardown(() => units.close())
    const registry = await units.keys.get('/_coreos.com/fleet', { recursive: true })
    const told = JSON.stringify([plan, plans, first, broken, third, registry, cluster.log])
    t.match(told, 'DB_PASSWORD')
    t.notMatch(told, PASSWORD)

    await cluster.ask('DELETE', '/v1/apps/shop')
    t.equal((await cluster.settled('shop')).phase, 'removed')
    t.strictSame([cluster.containers, [...two.docker.volumes.keys()]], [[], ['shop_db']])
    await cluster.ask('DELETE', '/v1/apps/shop?data=delete')
    await gone(cluster, 'shop')
    t.equal(two.docker.volumes.size, 0)
    t.notMatch(cluster.log, /^\s+at /m)
  })

t.test('data, and a cluster in trouble', { timeout: 120_000 }, async t => {
  const cluster = await start(t, { machines: 2 })
  const [one, two] = cluster.machines
  await cluster.deploy(shop(), { home: 'core-02' })
  const fileOn = ({ docker }) => `${docker.volumes.get('shop_db').Mountpoint}/rows`
  await writeFile(fileOn(two), 'three rows')

  await t.test('a container restarts while etcd is silent', async t => {
    process.kill(cluster.fleet.etcdPid, 'SIGSTOP')
    try {
      await cluster.killAppd(two)
      await cluster.startAppd(two)
      await two.systemd.restart('shop.db.r1@1.service')
      await until(() => two.systemd.running.includes('shop.db.r1@1.service'))
      t.equal(two.docker.containers.get('shop.db.r1.1').State.Status, 'running')
    } finally {
      process.kill(cluster.fleet.etcdPid, 'SIGCONT')
    }
  })

  t.match(
    await refusal(open(one.peer, 'GET', '/v1/apps/shop/export')),
    /^422 services with data run.*--live$/,
  )
  const archive = await buffer(await open(one.peer, 'GET', '/v1/apps/shop/export?live=1'))

  await t.test('a deleted volume is named as the reason', async t => {
    two.docker.volumes.delete('shop_db')
    await two.systemd.restart('shop.db.r1@1.service')
    const why = async () => (await cluster.ask('GET', '/v1/apps/shop')).services[0].why
    await until(async () => (await why()).includes('missing'))
    t.match(
      await why(),
      /^(re)?starts on core-02: volume shop_db is missing on core-02; put it back, or restore a backup$/,
    )
    t.equal(two.docker.volumes.size, 0)
  })

  await t.test(
    'an export is restored on another machine, although it was uploaded to the old one',
    async t => {
      const wish = {
        home: 'core-01',
        start: 'restore',
        archive: await readManifest(Readable.from([archive])),
      }
      t.match((await cluster.plan(shop(), wish)).refusals, [/run fleetctl undeploy shop/])
      await cluster.ask('DELETE', '/v1/apps/shop')
      await cluster.settled('shop')
      const seed = await cluster.ask('POST', '/v1/uploads?machine=core-02', Readable.from([archive]))
      t.equal(seed.machineId, two.fleet.id)
      const app = await cluster.deploy(shop(), { ...wish, seed })
      t.strictSame([app.phase, app.home.name], ['running', 'core-01'])
      t.equal(await readFile(fileOn(one), 'utf8'), 'three rows')
    },
  )
})

t.test('one machine', { timeout: 120_000 }, async t => {
  const cluster = await start(t, {})
  const [one] = cluster.machines

  await t.test('each image that cannot be pulled is named', async t => {
    const { refusals } = await cluster.plan(projectOf({ x: {}, web: {}, y: {} }, { app: 'a' }))
    t.strictSame(
      refusals.map(line => line.split(': ', 2).join(': ')),
      ['services.x.image: cannot pull x:1', 'services.y.image: cannot pull y:1'],
    )
  })

  await t.test('a first deploy that failed is followed by a good one', async t => {
    const failed = await cluster.deploy(small('a', { CRASH: '1' }))
    t.strictSame([failed.phase, failed.good], ['failed', 0])
    t.equal((await cluster.deploy(small('a'))).good, 2)
    t.strictSame(cluster.containers, ['a.web.r2.1'])
  })

  await t.test('a roll-out refuses a deploy, outlives appd, and is turned back', async t => {
    await (await cluster.plan(small('a', { HANG: '1' }))).deploy()
    await until(() => cluster.containers.includes('a.web.r3.1'))
    t.match((await cluster.plan(small('a'))).refusals, [/^a is rolling out revision 3/])
    await cluster.killAppd(one)
    await cluster.startAppd(one)
    await cluster.ask('POST', '/v1/apps/a/rollback', {})
    t.equal((await cluster.settled('a')).target, 2)
    t.strictSame(cluster.containers, ['a.web.r2.1'])
  })

  await t.test('an unreadable key hides no other app', async t => {
    const etcd = await cluster.fleet.connect()
    t.teardown(() => etcd.close())
    await etcd.keys.set('/_orlop/apps/bad/head', '{')
    await until(async () => (await cluster.ask('GET', '/v1/apps')).unreadable.length > 0)
    const { apps, unreadable } = await cluster.ask('GET', '/v1/apps')
    t.strictSame(
      [apps, unreadable].map(list => list.map(({ name }) => name)),
      [['a'], ['bad']],
    )
    await etcd.keys.delete('/_orlop/apps/bad/head')
  })

  await t.test('appd stays while it is needed, and then exits', async t => {
    await cluster.killAppd(one)
    const appd = await cluster.startAppd(one, ROUND_MS)
    const stays = async why => {
      await pause(3 * ROUND_MS)
      t.equal(appd.exitCode, null, why)
    }
    await stays('an app keeps it')
    const active = `${one.root}/run/fleet/active`
    await writeFile(active, 'apps.service\n')
    await cluster.ask('DELETE', '/v1/apps/a')
    await gone(cluster, 'a')
    await stays('the unit that started it keeps it')
    const [begun, held] = [Promise.withResolvers(), Promise.withResolvers()]
    one.docker.before = async line => {
      if (line !== 'POST /images/create') return
      begun.resolve()
      await held.promise
    }
    const plan = cluster.plan(small('a'))
    await begun.promise
    await rm(active)
    await stays('a plan keeps it')
    held.resolve()
    await plan
    const images = () => [...one.docker.images.keys()].filter(name => name.startsWith('web'))
    await stays('the image of a plan keeps it')
    t.equal(images().length, 2)
    t.strictSame(await once(appd, 'exit'), [0, null])
    t.strictSame(images(), [], 'it removes that image before it exits')
  })

  await t.test('appd asks for a restart when fleet gets another etcd', async t => {
    await writeFile(`${one.root}/run/fleet/active`, 'apps.service\n')
    const appd = await cluster.startAppd(one, ROUND_MS)
    await appendFile(`${one.root}/etc/fleet/fleet.conf`, 'etcd_api=3\n')
    t.strictSame(await once(appd, 'exit'), [75, null])
  })
})
t.test("a user's own units with the names that apps need are left alone", async t => {
  const cluster = await start(t, { machines: 1 })
  const names = ['apps.service', 'shop.home.service']
  const files = Object.fromEntries(names.map(name => [name, '[Service]\nExecStart=/bin/true\n']))
  t.match(await cluster.fleet.fleetctl(['submit', ...names], { files }), { status: 0 })
  await until(async () => (await cluster.plan(shop())).refusals.length === 2)
  t.strictSame(
    (await cluster.plan(shop())).refusals.toSorted(),
    names.map(name => `${name}: apps need this name, and a unit has it. Give that unit another name`),
  )
  t.match((await cluster.fleet.fleetctl(['list-unit-files'])).out, /apps.service.*shop.home.service/s)
})
