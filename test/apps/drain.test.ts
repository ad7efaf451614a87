// Drains and planned restarts with the real fleetctl, appd, fleet, etcd and HAProxy, and locksmith's client.

import { once } from 'node:events'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import t from 'tap'
import { notServing, readServed } from '../../daemons/locksmith/core/apps.ts'
import { LocalApps } from '../../daemons/locksmith/host/apps.ts'
import { until } from '../fleet/lib/live.ts'
import { after, volume } from '../lib/apps/revisions.ts'
import { patience } from '../lib/pace.ts'
import { Laptop } from './lib/client.ts'
import { AppCluster } from './lib/cluster.ts'
import { Proxies, ROUND_MS } from './lib/proxies.ts'

const SOON_MS = patience(30_000)
const HEALTH = 'http://any/.well-known/orlop/health'

t.setTimeout(0)
const cluster = await AppCluster.open({ machines: 2, images: ['web:1', 'db:1'] })
const [proxies, laptop] = [await Proxies.open(cluster), await Laptop.open(cluster)]
const [first, home] = cluster.machines
const seen = []
const slow = Promise.withResolvers()
const server = createServer(async ({ url }, response) => {
  seen.push(url)
  if (url === '/slow') await slow.promise
  response.end('web')
})
await once(server.listen(0, '127.0.0.1'), 'listening')
t.teardown(async () => {
  server.close().closeAllConnections()
  await laptop.docker.close()
  await cluster.close()
  await proxies.close()
})
const test = (name, run) => t.test(name, { timeout: patience(120_000) }, run)
const answerOf = (url, machine) =>
  proxies.visit(url, machine).then(
    ({ status, body }) => `${status} ${body}`,
    error => error.code,
  )
const answers = (url, machine, answer) =>
  until(async () => (await answerOf(url, machine)) === answer, SOON_MS)
const containersOn = ({ docker }) => [...docker.containers.keys()].sort().join(' ')
const workerOf = async ({ root }) =>
  /^\d+(?= +worker)/m.exec(await text(connect(`${root}/run/master.sock`).end('show proc\n')))[0]
const isHeldOn = async ({ root }) =>
  (await readFile(`${root}/run/ingress/haproxy.cfg`, 'utf8')).includes('weight 0')
const DEPLOY = `deploy -y --home core-02 --route http://shop.test=web:${server.address().port}`

test('a plan warns of machines that restart without the lock', async t => {
  await proxies.install()
  proxies.names.set('web.shop', ['127.0.0.1'])
  await laptop.write({ db: { volumes: [volume('db', '/data')] }, web: { depends_on: after('db') } })
  const setStrategy = async ({ root }, text) => {
    await mkdir(`${root}/etc/coreos`, { recursive: true })
    await writeFile(`${root}/etc/coreos/update.conf`, text)
  }
  await setStrategy(first, 'REBOOT_STRATEGY=etcd-lock\n')
  await setStrategy(home, 'GROUP=stable\n')
  t.match(
    await laptop.fleetctl(`${DEPLOY} --dry-run`),
    /note: core-02 restarts for updates without the reboot lock.* etcd-lock/,
  )
  await setStrategy(home, 'REBOOT_STRATEGY=off\n')
  const said = await laptop.fleetctl(`${DEPLOY} --scale web=2`)
  t.match(said, /^0 /)
  t.notMatch(said, 'reboot lock')
  for (const machine of cluster.machines) await answers(HEALTH, machine, '200 ok')
})

test('fleetctl drain moves what can move, and undrain ends it', async t => {
  for (const [name, lines] of [
    ['free', ''],
    ['tied', `MachineID=${home.fleet.id}`],
  ])
    await writeFile(
      `${laptop.folder}/${name}.service`,
      `[Service]\nExecStart=/bin/true\n[X-Fleet]\n${lines}\n`,
    )
  t.match(await laptop.fleetctl('drain --no-block core-01'), /^0 /)
  t.match(await laptop.fleetctl('start free.service tied.service'), /^0 /)
  t.match(
    await laptop.fleetctl('drain core-01'),
    /^0 .*core-01 is drained; fleetctl undrain core-01 ends that\n$/s,
  )
  t.equal(containersOn(first), '')
  t.equal(
    await laptop.fleetctl('undrain core-01'),
    '0 core-01 is to take work again\ncore-01 takes work again\n',
  )
  t.equal(await laptop.fleetctl('undrain core-01'), '0 core-01 is not drained\n')
  t.equal(
    await laptop.fleetctl('drain core-09'),
    '1 "core-09" names no machine that is up; those are: core-01, core-02\n',
  )

  await until(() => !containersOn(home).includes('r1.3'), SOON_MS)
  t.equal(
    await laptop.fleetctl('drain --dry-run core-02'),
    `0 core-02:
  moves  shop web.1    its replacement serves first
  moves  shop web.2    its replacement serves first
  moves  free.service  it stops first
  stays  shop db.1     its data is here
  stays  tied.service  MachineID ties it to this machine
`,
  )
  t.match(JSON.parse((await laptop.fleetctl('drain --dry-run --json core-02')).slice(2)), {
    machine: { id: home.fleet.id, name: 'core-02' },
    instances: { length: 3 },
    units: [{ unit: 'free.service' }, { unit: 'tied.service', stays: 'MachineID ties it to this machine' }],
  })
  t.match(
    await laptop.fleetctl('drain core-02'),
    /^0 waiting for shop\.web\n.*core-02 still has:\n {2}shop db\.1: its data is here\n {2}tied\.service/s,
  )
  t.equal(containersOn(home), 'shop.db.r1.1')
  t.ok(first.systemd.running.includes('free.service'))
  await answers(HEALTH, home, '503 drained')
  t.strictSame(
    [await answerOf(HEALTH, first), await answerOf('http://shop.test/', home)],
    ['200 ok', '200 web'],
  )
  await laptop.fleetctl('undrain core-02')
  await answers(HEALTH, home, '200 ok')
})

test('a restart stops the proxy softly, and the others hold the requests for its data', async t => {
  const apps = new LocalApps(home.root)
  const served = await readServed(apps)
  const workers = [await workerOf(first), await workerOf(home)]
  t.match(served, { services: { 'shop.db': 1, 'shop.web': 2 }, hasProxy: true })
  await until(async () => (await apps.drain()) === '', SOON_MS)
  await answers(HEALTH, home, '503 drained')
  t.equal(await workerOf(home), workers[1], 'a drain needs no reload')
  const inFlight = answerOf('http://shop.test/slow', home)
  await until(() => seen.includes('/slow'), SOON_MS)
  const leaving = apps.leave()
  await answers(HEALTH, home, '503 stopping')
  t.equal(await answerOf('http://shop.test/', home), '200 web', 'it serves while its health path fails')
  await answers(HEALTH, home, 'ECONNREFUSED')
  slow.resolve()
  t.equal(await inFlight, '200 web', 'it finishes its requests')
  await leaving

  await until(() => isHeldOn(first), SOON_MS)
  // The new configuration is written just before the proxy takes it.
  let held = Promise.resolve('')
  await until(async () => {
    held = answerOf('http://shop.test/held', first)
    return await Promise.race([
      held.then(() => false),
      new Promise(resolve => setTimeout(resolve, 2_000, true)),
    ])
  }, SOON_MS)
  seen.length = 0
  t.notOk(proxies.runs(home), 'appd does not start the proxy again')
  await apps.stay()
  t.strictSame([await held, seen], ['200 web', ['/held']], 'a request that has waited is delivered')
  t.equal(await workerOf(first), workers[0], 'nor does a hold')
  await answers(HEALTH, home, '200 ok')
  await until(async () => notServing(served, await apps.serving()).length === 0, SOON_MS)
  t.match(await laptop.fleetctl('stop shop db'), /^0 /)
  t.strictSame(
    notServing(served, await apps.serving()),
    [],
    'a service that a person has stopped is not missed',
  )
})

test('a daemon that dies in a drain leaves no machine drained', async t => {
  await new LocalApps(first.root).drain()
  t.match(await laptop.fleetctl('list-machines'), 'orlop.restarting=')
  t.equal(
    await laptop.fleetctl('undrain core-01'),
    '0 core-01 is about to restart, and takes work again after that\n',
  )
  await cluster.killAppd(first)
  await cluster.startAppd(first, ROUND_MS)
  await until(async () => !(await laptop.fleetctl('list-machines')).includes('orlop.'), SOON_MS)
  await answers(HEALTH, first, '200 ok')
})
