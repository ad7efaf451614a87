// Certificates by Debian's uacme from pebble, through three real proxies.

import t from 'tap'
import { Pebble } from '../compat/lib/ingress.ts'
import { until } from '../fleet/lib/live.ts'
import { patience } from '../lib/pace.ts'
import { Laptop } from './lib/client.ts'
import { AppCluster } from './lib/cluster.ts'
import { Proxies } from './lib/proxies.ts'

const LIFE_SECONDS = Math.round(patience(24_000) / 1000)
const SOON_MS = patience(60_000)

t.setTimeout(0)
const cluster = await AppCluster.open({ machines: 3, images: ['web:1'] })
const [proxies, laptop] = [await Proxies.open(cluster), await Laptop.open(cluster)]
let alive = cluster.machines
const astray = new Set(['elsewhere.test'])
const start = lifeSeconds =>
  Pebble.start({
    folder: cluster.fleet.folder,
    httpPort: proxies.offset + 80,
    addressesOf: name => [astray.has(name) ? '127.0.0.99' : proxies.addressOf(alive.at(-1))],
    lifeSeconds,
  })
const pebbles = [await start(LIFE_SECONDS), await start(undefined)]
const [brief, lasting] = pebbles
t.teardown(async () => {
  for (const pebble of pebbles) pebble.close()
  await laptop.docker.close()
  await cluster.close()
  await proxies.close()
})
await proxies.install()
await proxies.trust(brief.ca)
await laptop.write({ web: {} })
const test = (name, run) => t.test(name, { timeout: patience(180_000) }, run)

/** Waits until all machines serve one certificate of this authority, other than `old`. */
async function served({ root }, old = '') {
  let serials = []
  await until(async () => {
    const visits = alive.map(machine =>
      proxies.visit('https://shop.test/', machine, { ca: root, headers: { host: 'none' } }),
    )
    serials = await Promise.all(
      visits.map(visit =>
        visit.then(
          ({ serial }) => serial,
          () => old,
        ),
      ),
    )
    return new Set(serials).size === 1 && serials[0] !== old
  }, SOON_MS)
  return serials[0]
}

async function says(pattern) {
  let said = ''
  await until(async () => {
    said = await laptop.fleetctl('apps shop')
    return pattern.test(said)
  }, SOON_MS).catch(() => {})
  return said
}

test('three machines serve one certificate from one order, and renew it after its machine has died', async t => {
  const logs = new Map(alive.map(machine => [machine, '']))
  for (const machine of alive)
    machine.appd.stderr.on('data', text => logs.set(machine, logs.get(machine) + text))
  const said = await laptop.fleetctl(`deploy -y --route shop.test=web:80 --acme ${brief.url}`)
  t.match(said, `+ https://shop.test  -> web:80 (${brief.url}, under its terms)`)
  const first = await served(brief)
  t.equal(brief.issued, 1)
  const orderers = alive.filter(machine => logs.get(machine).includes('shop.test: got a certificate'))
  t.equal(orderers.length, 1)
  alive = alive.filter(machine => machine !== orderers[0])
  await cluster.killAppd(orderers[0])
  await proxies.kill(orderers[0])
  laptop.endpoint = `${alive[0].root}/run/fleet.sock`
  const second = await served(brief, first)
  t.comment(`${orderers[0].name} ordered ${first}; the others serve ${second}`)
  t.equal(brief.issued, 2)
})

test('another authority replaces the certificate at once', async t => {
  t.match(await laptop.fleetctl(`deploy -y --acme ${lasting.url}`), /^0 .*~ https:\/\/shop.test/s)
  await served(lasting)
  t.match(await says(/days/), /https:\/\/shop.test -> web:80, certificate: 89 days\n/)
  t.equal(lasting.issued, 1)
})

test('a name that leads elsewhere, and a CA that is unreachable, leave the rest as it is', async t => {
  const before = await served(lasting)
  t.match(await laptop.fleetctl('deploy -y --route elsewhere.test=web:80'), /^0 /)
  const refused = await says(/refuses/)
  t.comment(refused)
  t.match(
    refused,
    /elsewhere.test -> web:80, certificate: none yet; the CA refuses: .*connection refused; elsewhere.test must lead to port 80 .*next try in 2 min/,
  )
  astray.clear()
  t.match(await laptop.fleetctl('deploy -y'), /^0 .*~ certificate of elsewhere.test +is ordered again\n/s)
  t.match(
    await says(/elsewhere.test -> web:80, certificate: 89/),
    /elsewhere.test -> web:80, certificate: 89 days\n/,
  )
  t.equal(await laptop.fleetctl('deploy -y'), '0 shop: nothing to do\n')
  brief.close()
  t.match(await laptop.fleetctl(`deploy -y --route elsewhere.test= --acme ${brief.url}`), /^0 /)
  const away = await says(/the CA does not answer/)
  t.comment(away)
  t.match(away, /certificate: 89 days; the CA does not answer: /)
  t.equal(await served(lasting), before)
  t.notMatch(laptop.printed + cluster.log, 'PRIVATE KEY')
})

test('a guarded host and a redirect get certificates of their own', async t => {
  const routes = [
    { from: 'admin.test', to: 'web:80', allow: ['192.0.2.1'], users: ['ann:secret'] },
    { from: 'www.shop.test', redirect: 'shop.test' },
  ]
  await laptop.write({ web: {} }, 'shop', { 'x-routes': routes })
  t.match(await laptop.fleetctl(`deploy -y --acme ${lasting.url}`), /^0 /)
  for (const machine of alive)
    for (const [host, status] of Object.entries({ 'admin.test': 403, 'www.shop.test': 308 })) {
      const ask = () => proxies.visit(`https://${host}/`, machine, { ca: lasting.root }).catch(() => {})
      await until(async () => (await ask()) !== undefined, SOON_MS)
      t.equal((await ask()).status, status)
    }
  t.match(
    await says(/ann, certificate: 89/),
    'https://admin.test -> web:80, only from 192.0.2.1, with the password of ann, certificate: 89 days\n',
  )
})

test('the status names a proxy until it serves a new certificate', async t => {
  const certificate = async () => {
    const { ingress } = JSON.parse((await laptop.fleetctl('apps shop --json')).slice('0 '.length))
    return ingress.certificates.find(({ host }) => host === 'late.test')
  }
  // The machine whose appd has died is still up in fleet, and lags for good.
  const [slow, dead] = [alive[0], cluster.machines.find(machine => !alive.includes(machine))]
  const visit = machine =>
    proxies.visit('https://late.test/', machine, { ca: lasting.root, headers: { host: 'none' } })
  {
    using _ = proxies.pause(slow)
    t.match(await laptop.fleetctl('deploy -y --route late.test=web:80'), /^0 /)
    await until(async () => {
      const { expiresAt, laggingProxies = [] } = await certificate()
      return expiresAt !== undefined && laggingProxies.length <= 2
    }, SOON_MS)
    t.strictSame((await certificate()).laggingProxies, [slow.name, dead.name].sort())
    await t.rejects(visit(slow), /unrecognized name/)
  }
  await until(async () => !(await certificate()).laggingProxies.includes(slow.name), SOON_MS)
  for (const machine of alive) t.ok((await visit(machine)).serial, machine.name)
})
