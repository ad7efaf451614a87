// Images from registries: the real fleetctl, appd, fleet and etcd. Docker and the registries are fakes.

import { once } from 'node:events'
import { readdir, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { isDeepStrictEqual } from 'node:util'
import { gzipSync } from 'node:zlib'
import t from 'tap'
import { call } from '../../daemons/apps/api/host/call.ts'
import { until } from '../fleet/lib/live.ts'
import { projectOf } from '../lib/apps/revisions.ts'
import { patience } from '../lib/pace.ts'
import { Laptop } from './lib/client.ts'
import { AppCluster } from './lib/cluster.ts'

const ROUND_MS = 1_500
const SOON_MS = patience(20_000)
const QUICK = { update_config: { monitor: '1ms' } }
const PASSWORD = 'marked-7c1e'
const REGISTRY = 'r.example:5000'

t.setTimeout(0)
const cluster = await AppCluster.open({ machines: 3, roundMs: ROUND_MS })
const laptop = await Laptop.open(cluster)
t.teardown(async () => {
  await laptop.docker.close()
  await cluster.close()
})
const test = (name, run) => t.test(name, { timeout: patience(240_000) }, run)
const stores = cluster.machines.map(({ docker }) => docker.store)
const setTrouble = trouble => stores.map(store => Object.assign(store, { trouble }))
const containersOf = app =>
  cluster.machines.flatMap(({ docker }) =>
    [...docker.containers].filter(([name]) => name.startsWith(`${app}.`)),
  )
const imagesOf = app => [...new Set(containersOf(app).map(([, { request }]) => request.Image))]

async function undeploy(app) {
  await cluster.ask('DELETE', `/v1/apps/${app}`)
  await until(async () => !(await cluster.ask('GET', '/v1/apps')).apps.some(({ name }) => name === app))
}

/** `becomes` waits for a value, and shows the difference if it does not come. */
async function becomes(t, look, expected, message) {
  await until(() => isDeepStrictEqual(look(), expected), SOON_MS).catch(() => {})
  t.strictSame(look(), expected, message)
}

test('the services of one name run one build', async t => {
  cluster.publish('example/shop')
  const web = { build: { context: '.' }, image: 'example/shop' }
  await laptop.write({ web, worker: { image: 'docker.io/example/shop:latest' } }, 'one')
  laptop.docker.layers.build('example/shop', [Buffer.from('new code')])
  const said = await laptop.fleetctl('deploy -y')
  t.match(said, /^0 building web\n.*runs revision 1\n$/s)
  t.equal(said.match(/image sent/g).length, 1)
  t.match(imagesOf('one').join(), /^localhost\/one\/web:\w{12}$/)
  t.strictSame(
    stores.flatMap(({ pulls }) => pulls),
    [],
  )

  await laptop.write({ web: { ...web, build: { context: '/absent' } } }, 'one')
  t.match(
    await laptop.fleetctl('deploy -y --pull'),
    /^0 .*note: example\/shop now comes from its registry.*note: web is not built, since \/absent\/Dockerfile is missing/s,
  )
  // A service that the revision lacks is removed after the roll-out.
  await becomes(t, () => imagesOf('one').map(name => name.split('@')[0]), ['example/shop'])
  await undeploy('one')
})

test("the laptop's copy stands in only for an image that the registry lacks, and then stays", async t => {
  await laptop.write({ tool: {} }, 'tools')
  laptop.docker.layers.build('tool:1', [Buffer.from('mine')])
  setTrouble('limited')
  t.match(
    await laptop.fleetctl('deploy -y'),
    /^1 services\.tool\.image: cannot pull tool:1: toomanyrequests: .*fleetctl login docker\.io\. .*pull_policy: never .*\nNothing was changed\.\n$/,
  )
  setTrouble(undefined)
  t.match(
    await laptop.fleetctl('deploy -y'),
    /^0 .*note: cannot pull tool:1: pull access denied .*; this computer's copy is used instead\n/s,
  )
  cluster.publish('tool:1')
  laptop.docker.images.delete('tool:1')
  t.equal(
    await laptop.fleetctl('deploy -y'),
    '0 tools: nothing to do\nnote: tool:1 stays a copy that a computer has sent; --pull asks its registry\n',
  )
  await undeploy('tools')
  await laptop.write({ arm: {} }, 'tools')
  laptop.docker.layers.build('arm:1', [], 'arm64')
  t.match(
    await laptop.fleetctl('deploy -y'),
    /^1 services\.arm\.image: cannot pull arm:1: pull access denied .* of no use: arm:1 is an image for linux\/arm64/,
  )
})

test('all machines pull with the login, and only etcd has its password', async t => {
  const image = `${REGISTRY}/team/web:1`
  cluster.publish(image)
  for (const { accounts } of stores) accounts.set(REGISTRY, { username: 'ci', password: PASSWORD })
  const project = projectOf({ web: { image, deploy: { ...QUICK, replicas: 3 } } }, { app: 'private' })
  const refusals = async () => (await cluster.plan(project, { pull: true })).refusals.join()
  t.match(
    await refusals(),
    `no basic auth credentials; check the name; a private image needs fleetctl login ${REGISTRY}`,
  )
  const login = `login https://${REGISTRY} -u ci`
  t.match(await laptop.fleetctl(login), /^2 there is no terminal to ask on; .*--password-stdin\n$/)
  t.match(
    await laptop.fleetctl(`${login} --password-stdin`, `${PASSWORD}-wrong\n`),
    /^1 the cluster is to pull .*\ncannot log in to r\.example:5000 as ci: .*unauthorized: .*Nothing was changed\n$/,
  )
  t.strictSame(await cluster.ask('GET', '/v1/logins'), { logins: [] })
  const done = `the cluster pulls from ${REGISTRY} as ci\n`
  const planned = `the cluster is to pull from ${REGISTRY} as ci`
  const replacing = `${planned}, in place of the login of ci\n`
  t.equal(
    await laptop.onTerminal(login, `${PASSWORD}\r`),
    `0 ${planned}\nPassword of ci at ${REGISTRY}: \n${done}`,
  )
  t.equal(
    await laptop.onTerminal(login, 'x\x03'),
    `1 ${replacing}Password of ci at ${REGISTRY}: \nNothing was changed.\n`,
  )
  t.equal(await laptop.fleetctl(`${login} --password-stdin`, `${PASSWORD}\n`), `0 ${replacing}${done}`)
  t.equal(await laptop.fleetctl('login'), `0 REGISTRY\tUSER\n${REGISTRY}\tci\n`)
  const plan = await cluster.plan(project)
  await plan.deploy()
  const app = await cluster.settled('private')
  t.strictSame(
    [app.phase, stores.map(store => store.find(plan.images.web.reference) !== undefined)],
    ['running', [true, true, true]],
  )

  for (const { accounts } of stores) accounts.set(REGISTRY, { username: 'ci', password: 'changed' })
  const refused = await refusals()
  t.match(refused, 'check the name, and that ci may read it')

  const etcd = await cluster.fleet.connect()
  t.teardown(() => etcd.close())
  const keys = key => etcd.keys.get(key, { recursive: true })
  t.strictSame(JSON.parse((await keys(`/_orlop/logins/${REGISTRY}`)).node.value), {
    format: 1,
    username: 'ci',
    password: PASSWORD,
  })
  const files = []
  for (const root of [laptop.folder, ...cluster.machines.map(({ root }) => root)])
    for (const entry of await readdir(root, { recursive: true, withFileTypes: true }))
      if (entry.isFile())
        files.push(await readFile(join(entry.parentPath, entry.name), 'utf8').catch(() => ''))
  const commands = cluster.machines.map(({ docker }) => docker.commands)
  const stored = [await keys('/_coreos.com/fleet'), await keys('/_orlop/apps')]
  const all = JSON.stringify([
    plan,
    app,
    refused,
    files,
    commands,
    stored,
    containersOf('private'),
    cluster.log,
    laptop.printed,
  ])
  t.match(all, 'team/web')
  for (const form of [PASSWORD, btoa(`ci:${PASSWORD}`)]) t.notMatch(all, form)

  t.equal(await laptop.fleetctl('logout'), `1 the cluster has no login for docker.io; it has: ${REGISTRY}\n`)
  t.equal(
    await laptop.fleetctl(`logout ${REGISTRY}`),
    `0 the cluster is to pull from ${REGISTRY} without the login of ci\nthe cluster's login for ${REGISTRY} is removed\n`,
  )
  t.match(await refusals(), 'no basic auth credentials')
  await etcd.keys.set('/_orlop/logins/new.example', '{"format":2,"username":"a","password":"b"}')
  t.strictSame(await cluster.ask('GET', '/v1/logins'), { logins: [{ registry: 'new.example' }] })
  for (const body of [
    { username: 'a:b', password: 'c' },
    { username: 'a' },
    { username: 'a', password: 'c'.repeat(1 << 15) },
  ])
    await t.rejects(call(cluster.machines[0].peer, `/v1/logins/${REGISTRY}`, body), { status: 400 })
  await undeploy('private')
})

test('after 20 deploys only the images of kept revisions remain, and none after undeploy', async t => {
  const [first] = cluster.machines
  cluster.publish('own:1')
  first.docker.store.pull('own:1')
  const idsOn = store => [...new Set(store.byName.values().map(({ Id }) => Id))].sort()
  const own = [[first.docker.store.find('own:1').Id], [], []]
  const idsByRevision = []
  const bothOn = async ({ images }) => {
    const references = Object.values(images).map(({ reference }) => reference)
    await until(() => stores.every(store => references.every(one => store.find(one))), SOON_MS)
    return references.map(one => stores[0].find(one).Id)
  }
  for (let number = 1; number <= 20; number++) {
    // The tag moves in every other deploy, and is new in the rest.
    const image = `web:${Math.ceil(number / 2)}`
    cluster.publish(image, `${number}`)
    laptop.docker.layers.build('front', [Buffer.from(`${number}`)])
    const reference = `localhost/shop/front:${laptop.docker.store.find('front').Id.slice(7, 19)}`
    laptop.docker.store.name(laptop.docker.store.find('front'), reference)
    const archive = Readable.from([gzipSync(await laptop.docker.layers.save(reference))])
    await call(first.peer, `/v1/images?reference=${reference}`, archive)
    const services = {
      web: { image, deploy: QUICK },
      front: { build: { context: '.' }, deploy: QUICK },
      own: { deploy: QUICK },
    }
    const images = { front: { reference, volumes: [], hasHealthCheck: true, startPeriodMs: 0 } }
    const plan = await cluster.plan(projectOf(services), { pull: true, images })
    await plan.deploy()
    await cluster.settled('shop')
    idsByRevision[number] = await bothOn(plan)
    if (number === 10) await cluster.restartAll(ROUND_MS)
  }
  const { revisions } = await cluster.settled('shop')
  t.strictSame(revisions, [16, 17, 18, 19, 20])
  const kept = [...new Set(revisions.flatMap(number => idsByRevision[number]))].sort()
  t.equal(kept.length, 11)
  await becomes(t, () => stores.map(idsOn), [kept, kept, kept])

  setTrouble('away')
  await cluster.ask('POST', '/v1/apps/shop/rollback', { revision: 16 })
  const back = await cluster.settled('shop')
  t.strictSame(
    [back.good, back.failure],
    [16, undefined],
    'any machine starts a kept revision without the registry',
  )
  setTrouble(undefined)

  await undeploy('shop')
  const exits = cluster.machines.map(({ appd }) => once(appd, 'exit'))
  for (const { root } of cluster.machines) await rm(`${root}/run/fleet/active`)
  await Promise.all(exits)
  t.strictSame(stores.map(idsOn), own, "the daemons exit only when all but the user's image are gone")
  t.notMatch(cluster.log, /^\s+at /m)
})
