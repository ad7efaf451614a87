// The worst death, with minutes of 60 s: that of the lease's holder, with 100 names at a provider whose changes take 20 s.

import t from 'tap'
import { until } from '../fleet/lib/live.ts'
import { openDnsCluster } from './lib/dns/cluster.ts'
import { lookUp } from './lib/dns/visitor.ts'

const NAMES = Array.from({ length: 100 }, (_, at) => `n${at}.example.com`)
const OUT_MS_MAX = 90_000

t.setTimeout(0)
await t.test('a dead machine is out of the zone within 90 s', { timeout: 0 }, async t => {
  const site = await openDnsCluster(t, 'hetzner')
  const { mock, cluster, proxies, laptop, etcd, addresses, port } = site
  await cluster.restartAll()
  await laptop.write({ web: {} }, 'shop', {
    'x-routes': NAMES.map(name => ({ from: `http://${name}`, to: `web:${port}` })),
  })
  t.match(await laptop.fleetctl('deploy -y'), /^0 /)
  t.match(await laptop.fleetctl(site.setting), /^0 /)
  const untilAll = (wanted, ms) =>
    until(async () => {
      for (const name of NAMES) {
        const found = await lookUp(name, mock.dnsPort).catch(() => [])
        if (`${found.map(({ address }) => address).sort()}` !== `${wanted}`) return false
      }
      return true
    }, ms)
  await untilAll(addresses, 3 * OUT_MS_MAX)
  const holder = await site.holder()
  // It dies just after a renewal, so that its lease lasts longest.
  const indexOf = async () => (await etcd.keys.get('/_orlop/lease/dns')).node.modifiedIndex
  const [index, asked] = [await indexOf(), mock.requests.length]
  await until(async () => (await indexOf()) !== index, OUT_MS_MAX)
  const diedAt = performance.now()
  await cluster.killAppd(holder)
  await proxies.kill(holder)
  await untilAll(
    addresses.filter(address => address !== proxies.addressOf(holder)),
    3 * OUT_MS_MAX,
  )
  const ms = performance.now() - diedAt
  t.ok(ms <= OUT_MS_MAX, `${Math.round(ms / 1000)} s, and ${mock.requests.length - asked} requests`)
})
