// The figures of routes and their alert, with Debian's HAProxy and the real fleetctl, appd, fleet and etcd.

import { mkdir, readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import t from 'tap'
import { routeTraffic } from '#lib/apps/traffic/routes.ts'
import { freePort } from '../bench/etcd/host/stage.ts'
import { until } from '../fleet/lib/live.ts'
import { patience } from '../lib/pace.ts'
import { Laptop } from './lib/client.ts'
import { AppCluster } from './lib/cluster.ts'
import { Hooks } from './lib/hooks.ts'
import { Proxies } from './lib/proxies.ts'

const SOON_MS = patience(40_000)

t.setTimeout(0)
t.test('a route fails only with enough errors, over minutes, without a known cause', async t => {
  const routes = [{ host: 'shop.test', path: '', isPlain: true, service: 'web', target: 80 }]
  const fails = (...rows) => {
    const minutes = rows.map(([requests, errors, isExplained], at) => {
      return { age: rows.length - at, requests, errors, waitedMs: 0, isExplained }
    })
    return (
      routeTraffic('shop', { routes }, [{ counters: { 'http:shop.web': minutes } }])[0].isFailing === true
    )
  }
  const bad = [4, 4]
  t.equal(fails([1, 1], [1, 1], [1, 1]), false, 'stray errors')
  t.equal(fails([900, 900], [900, 900]), false, 'a burst')
  t.equal(fails(bad, [4, 4, true], bad, bad), false, 'a service was down')
  t.equal(fails(bad, bad, bad), true)
  t.equal(fails(bad, bad, bad, [100, 40]), true, 'it does not flap')
  t.equal(fails(bad, bad, bad, [5, 0]), false)
})

t.test('two proxies count across a reload, and raise one alert', { timeout: 5 * SOON_MS }, async t => {
  const cluster = await AppCluster.open({ machines: 2, images: ['web:1'] })
  const [proxies, laptop, hooks] = [
    await Proxies.open(cluster),
    await Laptop.open(cluster),
    await Hooks.open(),
  ]
  const [first, second] = cluster.machines
  const [target, world] = [await freePort(), { status: 200 }]
  const web = createServer((_, response) => void setTimeout(() => response.writeHead(world.status).end(), 50))
  web.listen(target, '127.0.0.1')
  t.teardown(async () => {
    web.close().closeAllConnections()
    hooks.close()
    await laptop.docker.close()
    await cluster.close()
    await proxies.close()
  })
  const visitAll = () => Promise.all(cluster.machines.map(one => proxies.visit('http://shop.test/', one)))
  const isUp = one => proxies.visit('http://other.test/', one).then(Boolean, () => false)
  const figures = async () =>
    JSON.parse((await laptop.fleetctl('apps --json shop')).slice(2)).traffic.routes[0]
  proxies.names.set('web.shop', ['127.0.0.1'])
  await proxies.install()
  await laptop.write({ web: {} })
  await laptop.fleetctl(`deploy -y --route http://shop.test=web:${target}`)
  await until(async () => (await isUp(first)) && (await isUp(second)), SOON_MS)
  await visitAll()
  t.match(await laptop.fleetctl(`deploy -y --route http://www.shop.test=web:${target}`), /^0 /)
  // Only the new worker knows this host, so each proxy counts one more request after its reload.
  for (const one of cluster.machines)
    await until(async () => (await proxies.visit('http://www.shop.test/', one)).status === 200, SOON_MS)
  const counted = await figures()
  t.has(counted, { urls: ['http://shop.test', 'http://www.shop.test'], requests: 4, errors: 0 })
  t.ok(counted.latencyMs >= 45, `${counted.latencyMs} ms`)

  await mkdir(`${first.root}/run/metrics`)
  await cluster.ask('POST', '/v1/alerts', { to: [`http://${hooks.host}/`] })
  const alerts = () => hooks.bodies('/').filter(text => text.includes('5xx'))
  world.status = 500
  await until(async () => (await visitAll()) && alerts().length > 0, SOON_MS)
  t.equal(
    alerts()
      .join()
      .match(/shop: http:\/\/shop.test and 1 more mostly answer 5xx/g).length,
    1,
  )
  t.match(
    await readFile(`${first.root}/run/metrics/orlop.prom`, 'utf8'),
    /^orlop_route_errors\{app="shop".* \d\d/m,
  )
  await laptop.write({ web: { healthcheck: { test: ['NONE'] } } })
  t.match(
    await laptop.fleetctl('deploy -y'),
    /^0 .*\nnote: http:\/\/shop.test answers 500\n.*fleetctl logs shop\nshop runs revision 3\n/s,
    'a version that is no worse than the old one is deployed, with a word on its answer',
  )
  second.appd.kill('SIGSTOP')
  const said = await laptop.fleetctl('apps').finally(() => second.appd.kill('SIGCONT'))
  t.match(said, /a route mostly answers 5xx\n.*\nhttp:\/\/shop.test and 1 more +\d+ +\d+ \(\d+ %\) +\d+ ms\n/)
  t.match(said, 'note: requests through core-02 are missing')
})
