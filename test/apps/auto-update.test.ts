// Automatic updates with the real fleetctl, appd, fleet, etcd, proxy and restic. Docker and the registry are fakes.

import { once } from 'node:events'
import { mkdir, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import t from 'tap'
import { appRow } from '../../daemons/fleetctl/dashboard/apps.ts'
import { LOCK_FOLDER } from '../../daemons/locksmith/client.ts'
import { freePort } from '../bench/etcd/host/stage.ts'
import { until } from '../fleet/lib/live.ts'
import { volume } from '../lib/apps/revisions.ts'
import { patience } from '../lib/pace.ts'
import { layReleased } from '../lib/released.ts'
import { BackupCluster } from './lib/backup-cluster.ts'
import { Laptop } from './lib/client.ts'
import { AppCluster } from './lib/cluster.ts'
import { Hooks } from './lib/hooks.ts'
import { Proxies, ROUND_MS } from './lib/proxies.ts'

const KEY = '/_orlop/images'
const WITHOUT_UPDATES = '9600a615'
const [REGISTRY, SECRET] = ['r.example:5000', 'marked-7c1e']
const IMAGE = `${REGISTRY}/web:1`
const DAY_MS = 86_400_000
const LOOK_MS = 200
const SOON_MS = 120_000
const labels = { 'io.containers.autoupdate': 'registry' }
const AT_ONCE = { ...labels, 'com.centurylinklabs.watchtower.cooldown-delay': '0' }

t.setTimeout(0)
const test = (name, run) => t.test(name, { timeout: patience(600_000) }, run)

async function open(t, machines) {
  const cluster = await AppCluster.open({ machines, images: [IMAGE, 'cache:1'], roundMs: ROUND_MS })
  const laptop = await Laptop.open(cluster)
  t.teardown(async () => {
    if (!t.passing()) console.error(cluster.log)
    await laptop.docker.close()
    await cluster.close()
  })
  return { cluster, laptop, ...(await toolsOf(t, cluster)) }
}

async function toolsOf(t, cluster) {
  const etcd = await cluster.fleet.connect()
  t.teardown(() => etcd.close())
  const stores = cluster.machines.map(({ docker }) => docker.store)
  return {
    etcd,
    stores,
    publish(name, ...Env) {
      for (const { registry } of stores)
        registry.set(name, { Config: { Healthcheck: { Test: ['CMD', 'true'] }, Env } })
    },
    /** Makes what the cluster knows of tags so many days older. An answer stays later than the pull of the deploy. */
    async age(days, more = {}) {
      const older = (key, value) =>
        typeof value === 'number' && !['format', 'answeredAt'].includes(key) ? value - days * DAY_MS : value
      await until(async () => {
        const { value, modifiedIndex: prevIndex } = (await etcd.keys.get(KEY)).node
        return await etcd.keys
          .set(KEY, JSON.stringify({ ...JSON.parse(value), ...more }, older), { prevIndex })
          .then(Boolean, () => false)
      })
    },
    /** Waits for a state of `shop` at rest, and of its images. */
    async shop(holds, machine = cluster.machines[0]) {
      let app = {}
      await until(async () => {
        await pause(LOOK_MS)
        app = await cluster.ask('GET', '/v1/apps/shop', undefined, machine)
        return app.phase === 'running' && Boolean(holds(app, ...(app.images ?? [])))
      }, SOON_MS).catch(error =>
        Promise.reject(new Error(`${error.message}: ${holds} of ${JSON.stringify(app)}`)),
      )
      return app
    },
    async leader() {
      const { node } = await etcd.keys.get('/_orlop/lease/rollout')
      return cluster.machines.find(({ fleet }) => node.value.includes(fleet.id))
    },
  }
}

async function setWindow({ machines }, opensInHours) {
  const start = new Date(Date.now() + opensInHours * 3_600_000).toTimeString().slice(0, 5)
  for (const { root } of machines) {
    await mkdir(`${root}/etc/coreos`, { recursive: true })
    await writeFile(
      `${root}/etc/coreos/update.conf`,
      `REBOOT_WINDOW_START=${start}\nREBOOT_WINDOW_LENGTH=3h\n`,
    )
  }
}

test('a moved tag of a private registry arrives without a lost request, and a broken one rolls back once', async t => {
  const { cluster, laptop, etcd, stores, publish, age, shop } = await open(t, 2)
  const [proxies, port] = [await Proxies.open(cluster), await freePort()]
  const containers = () => cluster.machines.flatMap(({ docker }) => [...docker.containers])
  // The fake's containers share one address, so this answers for the oldest that is healthy, and fails without any.
  const web = createServer((_, response) => {
    const [name] = containers()
      .filter(([name, { State }]) => name.includes('web') && State.Health?.Status === 'healthy')
      .map(([name]) => name)
      .sort()
    response.writeHead(name === undefined ? 503 : 200).end(name?.split('.')[2])
  })
  await once(web.listen(port, '127.0.1.1'), 'listening')
  t.teardown(async () => {
    web.close().closeAllConnections()
    await proxies.close()
  })
  proxies.names.set('web.shop', ['127.0.1.1'])
  await proxies.install()
  await setWindow(cluster, 6)
  for (const { accounts } of stores) accounts.set(REGISTRY, { username: 'robot', password: SECRET })
  await laptop.fleetctl(`login ${REGISTRY} -u robot --password-stdin`, SECRET)
  await laptop.write({ web: { image: IMAGE }, cache: {} })
  t.match(
    await laptop.fleetctl(`deploy -y --auto-update web --route http://shop.test=web:${port}`),
    /^0 .*web:1, auto-update: after 24h\n.*newer images of web by itself, in the reboot window\n/s,
  )
  t.match(await laptop.fleetctl('deploy -y'), /^0 shop: nothing to do/, 'the flag is remembered')
  await shop((_, image) => image.checkedAt)

  publish(IMAGE, 'BUILD=2')
  await age(1)
  const cooling = await shop((_, image) => image.newer)
  t.match(
    await laptop.fleetctl('apps shop'),
    /\nimage r.example:5000\/web:1 \(web\): newer image since \d{4}-\d\d-\d\d; its update waits until /,
  )
  t.match(
    await laptop.fleetctl('apps'),
    /note: shop: \S+web:1 has a newer image since \S+, whose update waits\n/,
  )
  t.match(JSON.parse((await laptop.fleetctl('apps --json shop')).slice(2)).images, [
    { services: ['web'], newer: { state: 'cooling' } },
  ])
  t.match(appRow(cooling, [], Date.now()).services[1].facts, 'newer image since')
  await age(1)
  await shop((_, image) => image.newer.why === 'the reboot window')
  const setLock = holders =>
    etcd.keys.set(
      `${LOCK_FOLDER}/semaphore`,
      JSON.stringify({ semaphore: 1 - holders.length, max: 1, holders }),
    )
  await setLock(['ann'])
  await setWindow(cluster, -1)
  await shop((_, image) => image.newer.why === 'the reboot lock to be free')
  cluster.down = ['core-09']
  await setLock([])
  await shop((_, image) => image.newer.why === 'core-09 to be up')

  const visit = at =>
    proxies
      .visit('http://shop.test/', cluster.machines[at % 2])
      .then(({ status, body }) => `${status} ${body}`, String)
  await until(async () => `${await visit(0)}, ${await visit(1)}` === '200 r1, 200 r1', SOON_MS)
  const visits = []
  const visitor = setInterval(() => visits.push(visit(visits.length)), 25)
  t.teardown(() => clearInterval(visitor))
  cluster.down = []
  await shop(({ good }) => good === 2)
  publish(IMAGE, 'CRASH=1')
  await age(1)
  await shop((_, image) => image.newer?.state === 'cooling')
  await age(1)
  await shop(({ failure }) => failure)
  clearInterval(visitor)
  const answers = await Promise.all(visits)
  t.comment(
    `${answers.length} requests through an update and a rollback: ${[...new Set(answers)].join(', ')}`,
  )
  t.strictSame([...new Set(answers)], ['200 r1', '200 r2'])

  for (const _ of [1, 2]) {
    const asked = Date.now()
    await age(8)
    await shop((_, image) => image.checkedAt > asked)
  }
  t.match(
    await laptop.fleetctl('apps shop'),
    /held, because it has failed or was rolled back.*revisions: 1, 2, 3\n.*3: deployed .* by auto-update/s,
  )
  t.strictSame(cluster.containers, ['shop.cache.r1.1', 'shop.web.r2.1'])

  for (const { accounts } of stores) accounts.set(REGISTRY, { username: 'robot', password: 'another' })
  await age(1)
  await shop((_, image) => image.failure)
  t.match(await laptop.fleetctl('apps shop'), `its registry fails since`)
  t.notMatch(laptop.printed + cluster.log + (await etcd.keys.get(KEY)).node.value, SECRET)
})

test("PostgreSQL's next major version is held, and a minor one has its backup and its alert", async t => {
  const rig = await BackupCluster.open(t, { machines: 2, minuteMs: ROUND_MS })
  const { cluster, laptop, fleetctl } = rig
  const [{ publish, age, shop }, hooks] = [await toolsOf(t, cluster), await Hooks.open()]
  t.teardown(() => hooks.close())
  const told = async pattern => {
    await until(() => hooks.bodies('/').some(text => pattern.test(text)), SOON_MS).catch(() => {})
    t.match(hooks.bodies('/').join('\n'), pattern)
  }
  const move = async (...variables) => {
    publish('postgres:latest', ...variables)
    await age(1)
  }
  await fleetctl(`alerts --to http://${hooks.host}/`)
  publish('postgres:latest', 'PG_MAJOR=17', 'PG_VERSION=17.1')
  await laptop.write({ db: { image: 'postgres', labels: AT_ONCE, volumes: [volume('db', '/data')] } })
  t.match(
    await fleetctl('deploy -y --home core-01'),
    /^0 .*an update of db can change data, so it needs backups/s,
  )
  await rig.write(1, 'rows of 17')
  await rig.row(({ last }) => last)
  await shop((_, image) => image.checkedAt)

  await move('PG_MAJOR=18', 'PG_VERSION=18.0')
  await shop((_, image) => image.newer?.state === 'reported')
  const said = await fleetctl('apps shop')
  t.comment(/^image .*/m.exec(said)[0])
  t.match(
    said,
    /^0 shop: revision 1, .*held, because it is another major version: PG_MAJOR is 18, and was 17\n/s,
  )
  // The simulation shows when the weekly message is due.
  await age(0, { reportedAt: Date.now() })
  await told(/1 image of apps is out of date. postgres \(shop, held\): fleetctl apps$/i)

  t.match(await fleetctl('backups shop --every off'), /^0 /)
  await move('PG_MAJOR=17', 'PG_VERSION=17.2', 'CRASH=1')
  await shop((_, image) => image.newer?.why === 'it can change data, and the app has no backups')
  t.match(await fleetctl('backups shop --every 24h'), /^0 /)
  const { failure } = await shop(({ failure }) => failure)
  await told(/shop: the automatic update to revision 2 failed.* unless you run fleetctl restore shop \d+/)
  await rig.write(1, 'half migrated')
  t.match(await fleetctl(`${failure.undo.replace('fleetctl ', '')} -y`), /^0 /)
  t.equal(await rig.read(1), 'rows of 17')
  t.match((await shop(() => true)).images[0].newer.why, 'not tried again')
})

test('a leader dies in its pull, and the next in the roll-out', async t => {
  const { cluster, laptop, stores, publish, age, shop, leader } = await open(t, 3)
  await laptop.write({ web: { image: IMAGE, labels: AT_ONCE } })
  t.match(await laptop.fleetctl('deploy -y'), /^0 .*at any hour/s)
  await shop((_, image) => image.checkedAt)
  const holdAll = hold => {
    for (const { docker } of cluster.machines) docker.before = hold
  }
  /** Kills the leader's appd while Docker holds a request, and returns that machine and another. */
  const killAt = async (request, begin, more = async _machine => {}) => {
    const [reached, released] = [Promise.withResolvers<void>(), Promise.withResolvers<undefined>()]
    holdAll(line => (line === request ? (reached.resolve() ?? released.promise) : undefined))
    await Promise.all([begin(), reached.promise])
    const dead = await leader()
    await cluster.killAppd(dead)
    await more(dead)
    holdAll(() => undefined)
    released.resolve(undefined)
    return [dead, cluster.machines.find(one => one !== dead)]
  }
  // No spare pull is left that could be taken for the update's.
  await until(() => stores.every(({ byName }) => byName.size > 0), SOON_MS)
  publish(IMAGE, 'BUILD=2')
  const [first, second] = await killAt('POST /images/create', () => age(1))
  await shop((_, image) => image.newer.why === `${first.name} to be up`, second)
  const [next, last] = await killAt(
    'POST /containers/create',
    () => cluster.startAppd(first, ROUND_MS),
    dead => cluster.stopFleet(dead),
  )
  const { revisions, failure, services } = await shop(({ good, failure }) => good === 2 || failure, last)
  const lookups = stores.flatMap(store => store.lookups)
  t.comment(
    `${first.name} and ${next.name} died; revisions ${revisions}; ${lookups.length} requests on two days`,
  )
  t.strictSame([revisions, failure, lookups], [[1, 2], undefined, [IMAGE, IMAGE]])
  t.match(services, [{ since: 2, ready: 1 }])
})

test('beside a release without updates', async t => {
  const { cluster, laptop, publish, age, shop } = await open(t, 2)
  const [first, second] = cluster.machines
  const old = await layReleased(join(cluster.fleet.folder, 'old'), WITHOUT_UPDATES)
  const boot = async (checkout, ...machines) => {
    for (const machine of machines) {
      await cluster.killAppd(machine)
      machine.checkout = checkout
      await cluster.startAppd(machine, ROUND_MS)
    }
  }
  const oldFleetctl = line => laptop.fleetctl(line, '', join(old, 'daemons/fleetctl/main.ts'))
  await boot(old, first, second)
  await laptop.write({ web: { image: IMAGE, labels: AT_ONCE } })
  t.match(
    await laptop.fleetctl('deploy -y'),
    /^1 .*the label io.containers.autoupdate of web needs a newer release/s,
  )
  t.match(await laptop.fleetctl('deploy -y --auto-update all'), /^1 .*--auto-update needs a newer release/s)
  t.match(await oldFleetctl('deploy -y'), /^0 /)
  await boot(undefined, first)
  t.match(await laptop.fleetctl('deploy -y'), /^1 .*auto-update: core-02 runs a release without it/s)
  await boot(undefined, second)
  t.equal((await shop(() => true)).images, undefined, 'a label counts from the next deploy')
  t.match(await laptop.fleetctl('deploy -y'), /^0 .*~ web +auto-update: without a wait\n/s)
  await shop((_, image) => image.checkedAt)

  // The registry drops the old digest, of which the old release has stored no ID and no major version.
  for (const { docker } of cluster.machines) docker.store.forget()
  publish(IMAGE, 'BUILD=2')
  await age(1)
  await shop(({ good }) => good === 3)

  await boot(old, first, second)
  t.match(await oldFleetctl('apps shop'), /^0 shop: revision 3, running\n.*by auto-update/s)
  t.match(await oldFleetctl('rollback shop'), /^0 .*runs revision 2\n$/s)
  await boot(undefined, first, second)
  t.match((await shop(() => true)).images[0].newer.why, 'not tried again')
})
