// redeploy and deploy --tag: the real fleetctl, appd, fleet and etcd on two machines. Docker and the registry are fakes.

import { rm } from 'node:fs/promises'
import t from 'tap'
import { call } from '../../daemons/apps/api/host/call.ts'
import { until } from '../fleet/lib/live.ts'
import { afterJob, volume } from '../lib/apps/revisions.ts'
import { patience } from '../lib/pace.ts'
import { Laptop } from './lib/client.ts'
import { AppCluster } from './lib/cluster.ts'

const REGISTRY = 'r.example:5000'
const REPOSITORY = `${REGISTRY}/shop`
const SECRET = 'marked-7c1e'
const image = `${REPOSITORY}:main`
const SHOP = {
  db: { volumes: [volume('db', '/data')] },
  migrate: { image },
  web: { image, depends_on: afterJob('migrate'), environment: { TOKEN: SECRET } },
}

t.setTimeout(0)
const cluster = await AppCluster.open({ machines: 2, images: ['db:1', image, `${REPOSITORY}:v2`] })
const laptop = await Laptop.open(cluster)
t.teardown(async () => {
  await laptop.docker.close()
  await cluster.close()
})
const test = (name, run) => t.test(name, { timeout: patience(240_000) }, run)
const stores = cluster.machines.map(({ docker }) => docker.store)
const asCi = tags =>
  call(cluster.machines[1].peer, '/v1/apps/shop/redeploy', { tags, isRestricted: true, by: 'ci' })
const startsOf = unit =>
  cluster.machines.reduce((sum, { systemd }) => sum + (systemd.starts.get(unit) ?? 0), 0)

function publish(tag, config = {}) {
  const Config = { Healthcheck: { Test: ['CMD', 'true'] }, ...config }
  for (const { registry } of stores) registry.set(`${REPOSITORY}:${tag}`, { Config })
}

/** Returns the containers with their images, once the old ones are gone. */
async function running() {
  await until(() => cluster.containers.length === 2)
  return cluster.machines
    .flatMap(({ docker }) => [...docker.containers])
    .map(([name, { request }]) => `${name} ${request.Image.split('@')[0]}`)
    .sort()
}

test('a tag of a private registry arrives without the file, after its job', async t => {
  for (const { accounts } of stores) accounts.set(REGISTRY, { username: 'robot', password: SECRET })
  await laptop.fleetctl(`login ${REGISTRY} -u robot --password-stdin`, SECRET)
  await laptop.write(SHOP)
  t.match(await laptop.fleetctl('deploy -y'), /^0 /)
  await rm(`${laptop.folder}/compose.yaml`)
  const plan = `shop, revision 2
  ~ migrate  image: ${REPOSITORY}:v2; the tag is remembered
  ~ web      image: ${REPOSITORY}:v2; the tag is remembered
`
  t.match(await laptop.fleetctl('redeploy shop web=v2 --dry-run'), `0 ${plan}note: a dry run does not pull`)
  t.notMatch(stores.flatMap(({ pulls }) => pulls).join(), ':v2')
  t.match(await laptop.fleetctl('redeploy shop web=v2'), /^2 .*add --yes/)
  const said = await laptop.fleetctl('redeploy shop web=v2 -y')
  t.match(said, plan)
  t.match(said, /^0 .*migrate: done\n.*shop runs revision 2\n$/s)
  t.strictSame(await running(), ['shop.db.r1.1 db:1', `shop.web.r2.1 ${REPOSITORY}:v2`])
  t.strictSame([startsOf('shop.migrate.r2@1.service'), startsOf('shop.db.r1@1.service')], [1, 1])
  t.match(await laptop.fleetctl('redeploy shop -y'), /^0 .*shop: nothing to do\n$/s)
})

test("a colleague's deploy keeps the tag, a failure leaves it, and a rollback takes it back", async t => {
  await laptop.write(SHOP)
  const kept = `0 shop: nothing to do\nnote: migrate, web: ${REPOSITORY}:v2 runs in place of the file's ${image}, until --tag migrate=\n`
  t.equal(await laptop.fleetctl('deploy -y'), kept)
  publish('broken', { Env: ['CRASH=1'] })
  t.match(await laptop.fleetctl('redeploy shop web=broken -y'), /^1 .*failed on .*is back at revision 2\n$/s)
  t.match(await laptop.fleetctl('deploy --dry-run'), /nothing restarts\n.*:v2 runs in place of/s)
  t.match(await laptop.fleetctl('rollback shop'), /^0 .*web +image: \S+:main; its remembered tag ends\n/s)
  t.equal(await laptop.fleetctl('deploy -y'), '0 shop: nothing to do\n')
  t.match(await laptop.fleetctl('deploy -y --tag web=v2'), /^0 .*runs revision 4\n$/s)
  t.match(await laptop.fleetctl('deploy --print --tag web=v2'), `Image=${REPOSITORY}:v2\n`)
  t.match(await laptop.fleetctl('deploy -y --tag web='), /^0 .*its remembered tag ends.*revision 5\n$/s)
  t.strictSame(await running(), ['shop.db.r1.1 db:1', `shop.web.r5.1 ${image}`])
})

test('a tag that has moved is resolved again, and a stopped service stays stopped', async t => {
  publish('main', { Env: ['BUILD=2'] })
  t.match(await laptop.fleetctl('stop shop db'), /^0 /)
  t.match(
    await laptop.fleetctl('redeploy shop -y'),
    /^0 .*web +image: a newer \S+:main\nnote: db stays stopped.*revision 6\n$/s,
  )
  t.equal(startsOf('shop.db.r1@1.service'), 1)
  t.match(await laptop.fleetctl('start shop db'), /^0 /)
})

test('a restricted caller is refused a label, and told to wait', async t => {
  publish('trusted', { Labels: { 'orlop.trusted': 'true', maintainer: 'x' } })
  t.match((await asCi({ web: 'trusted' })).refusals.at(-1), /^web: .* has the label orlop.trusted/)
  publish('slow', { Env: ['HANG=1'], Labels: { maintainer: 'x' } })
  const begun = await asCi({ web: 'slow' })
  t.match(begun, { kind: 'begun', app: { phase: 'preparing', target: 7 } })
  t.equal(begun.app.history.at(-1).by, 'ci')
  t.notMatch(JSON.stringify(begun), SECRET)
  t.equal((await asCi({ web: 'v2' })).kind, 'busy')
  t.match(
    await laptop.fleetctl('redeploy shop -y'),
    /^1 shop is rolling out revision 7; .*Nothing was changed/s,
  )
  t.match(await laptop.fleetctl('rollback shop'), /^0 /)
  t.equal((await asCi({ web: 'v2' })).kind, 'begun')
  t.equal((await cluster.settled('shop')).good, 8)
})

test('mistakes change nothing', async t => {
  for (const [line, expected] of [
    ['web=v2', /^2 .*name the app first/],
    ['shop web=', /^2 .*"web=" has no valid tag/],
    ['shop web=other/shop:1', /^2 .*the repository stays/],
    ['shpo web=v2', /^1 .*did you mean shop/],
    ['shop wbe=v2', /^1 wbe: the app has no such service. Did you mean web/],
    ['shop web=absent', /^1 .*cannot pull \S+:absent: .*Nothing was changed/s],
  ])
    t.match(await laptop.fleetctl(`redeploy -y ${line}`), expected)
  t.equal((await cluster.settled('shop')).target, 8)
  t.notMatch(laptop.printed, SECRET)
})

test('a first deploy that has failed is mended by another tag', async t => {
  await laptop.write({ web: { image: `${REPOSITORY}:broken` } }, 'blog')
  t.match(await laptop.fleetctl('deploy -y'), /^1 .*blog has failed/s)
  t.match(await laptop.fleetctl('redeploy blog web=v2 -y'), /^0 .*blog runs revision 2\n$/s)
})
