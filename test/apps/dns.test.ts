// DNS through real daemons, HAProxy, uacme and pebble, at mocks that also serve their zones. A minute lasts 3 s.

import t from 'tap'
import { call } from '../../daemons/apps/api/host/call.ts'
import { Pebble } from '../compat/lib/ingress.ts'
import { until } from '../fleet/lib/live.ts'
import { openDnsCluster, SOON_MS } from './lib/dns/cluster.ts'
import { failuresOf, Visitor } from './lib/dns/visitor.ts'
import { Hooks } from './lib/hooks.ts'
import { ROUND_MS, visit } from './lib/proxies.ts'

const [SHOP, OLD, ANY] = ['shop.example.com', 'old.example.com', '*.shop.example.com']
const FOREIGN = '198.51.100.7'

t.setTimeout(0)
for (const kind of ['cloudflare', 'hetzner'])
  await t.test(kind, { timeout: 0 }, async t => {
    const zones = ['example.com', 'example.org']
    const site = await openDnsCluster(t, kind, { zones, actionMs: 300, lagMs: [50, 1_200] })
    const { mock, cluster, proxies, laptop, etcd, addresses, port, untilValues, says } = site
    const pebble = await Pebble.start({
      folder: cluster.fleet.folder,
      httpPort: proxies.offset + 80,
      dnsPort: mock.dnsPort,
    })
    t.teardown(() => pebble.close())
    await proxies.trust(pebble.ca)
    const step = (name, run) => t.passing() && t.test(name, { timeout: 0 }, run)
    const deploy = async (...hosts) => {
      await laptop.write({ web: {} }, 'shop', {
        'x-routes': hosts.map(from => ({ from, to: `web:${port}` })),
      })
      return await laptop.fleetctl(`deploy -y --acme ${pebble.url}`)
    }
    const ask = (url, address) => visit(url, address, proxies.offset + 443, { ca: pebble.root })
    const untilServed = url =>
      until(async () => {
        const visits = await Promise.all(addresses.map(address => ask(url, address).catch(() => {})))
        return visits.every(one => one?.status === 200)
      }, SOON_MS).catch(async () =>
        Promise.reject(new Error(`${await laptop.fleetctl('apps shop')}${cluster.log}`)),
      )
    /** Does what locksmith does, and returns how long the drain has taken. */
    const restart = async machine => {
      const beganAt = performance.now()
      await until(
        async () => (await cluster.ask('POST', '/v1/restart/drain', {}, machine)).waiting === '',
        SOON_MS,
      )
      const ms = performance.now() - beganAt
      await call(machine.peer, '/v1/restart/leave', {})
      await cluster.killAppd(machine)
      await cluster.startAppd(machine, ROUND_MS)
      await until(
        async () => (await cluster.ask('GET', '/v1/serving', undefined, machine)).proxy.state === 'serves',
        SOON_MS,
      )
      return ms
    }
    const others = [
      { name: 'example.com', type: 'MX', value: '10 mail.example.net.' },
      { name: 'example.com', type: 'A', value: FOREIGN },
      { name: OLD, type: 'TXT', value: 'v=spf1 -all' },
      { name: `_acme-challenge.${SHOP}`, type: 'TXT', value: 'of another program' },
    ]
    for (const record of [...others, { name: OLD, type: 'A', value: FOREIGN, ttl: 3600 }]) mock.put(record)

    await step('a wrong token, right or zone is refused when it is set, and nothing is stored', async t => {
      t.match(await deploy(ANY), /^1 .*needs a DNS provider\. Run fleetctl dns --provider/s)
      const refusals = [
        ['', site.setting, /^1 .*_TOKEN is not set; set it to /],
        ['0'.repeat(mock.token.length), site.setting, /^1 .*cannot list the zones: \w+ answered 40[13]/],
        [
          mock.readOnlyToken,
          `${site.setting} --name ${SHOP}`,
          /^1 .*cannot write to example.com: \w+ answered 403/s,
        ],
        [
          mock.token,
          `${site.setting} --name shop.example.net`,
          /^1 .*the token is for example.com, example.org, and not for shop.example.net/,
        ],
        [mock.token, `dns --provider ${kind}`, /^1 .*no machine has a public address; give each its own/],
      ]
      for (const [token, line, pattern] of refusals) {
        site.useToken(token)
        t.match(await laptop.fleetctl(line), pattern)
      }
      t.match(await laptop.fleetctl(`${site.setting} --dry-run`), /^0 DNS is to be set at /)
      t.match(await laptop.fleetctl('dns'), /^0 No provider is set/)
      t.equal(mock.changes.length, others.length + 1)
    })

    await step(
      'a deploy gives a new name its records, and then its certificate at the first try',
      async t => {
        t.match(await laptop.fleetctl(site.setting), /^0 .*Stored/s)
        const said = await deploy(SHOP, OLD)
        t.comment(said)
        t.match(said, `DNS: ${SHOP} is to get A records that follow the machines`)
        t.match(
          said,
          `DNS: ${OLD} stays as it is: it has the foreign address ${FOREIGN}. To send its visitors here: fleetctl dns --take ${OLD}`,
        )
        await untilValues(SHOP, addresses)
        await untilServed(`https://${SHOP}/`)
        t.notMatch(cluster.log, `${SHOP}: no certificate`)
        t.strictSame(mock.values(OLD), [FOREIGN])
        t.comment(await laptop.fleetctl('dns'))
      },
    )

    await step(
      '--take replaces the foreign address, and the certificate follows without a deploy',
      async t => {
        t.match(await laptop.fleetctl('dns --take example.com'), /^1 .*no route has this host/)
        await says('apps shop', /old.example.com.*the CA refuses/)
        t.match(
          await laptop.fleetctl(`dns --take ${OLD}`),
          `${OLD} is to follow the machines, and LOSES ${FOREIGN}`,
        )
        await untilValues(OLD, addresses)
        await untilServed(`https://${OLD}/`)
        t.strictSame(
          [
            ...new Set(
              mock.list().flatMap(({ name, type, ttl }) => (name === OLD && type === 'A' ? ttl : [])),
            ),
          ],
          [60],
        )
      },
    )

    await step('a wildcard gets its certificate, also through a CNAME from another provider', async t => {
      mock.elsewhere('example.net', 'A', FOREIGN)
      t.match(
        await deploy(SHOP, OLD, '*.example.net'),
        /^1 .*no zone of the token has _acme-challenge.example.net; point a CNAME/s,
      )
      mock.put({ name: '*.example.org', type: 'A', value: FOREIGN })
      t.match(
        await deploy(SHOP, OLD, '*.blog.example.org'),
        /^1 .*no longer answers for blog.example.org and the names below/s,
      )
      mock.elsewhere('_acme-challenge.example.net', 'CNAME', '_acme-challenge.example.org')
      t.match(await deploy(SHOP, OLD, ANY, '*.example.net'), /^0 /)
      for (const url of ['https://any.shop.example.com/', 'https://any.example.net/']) await untilServed(url)
      t.notMatch(cluster.log, /\*\S+: no certificate/)
      await untilValues(ANY, addresses)
      await untilValues(`_acme-challenge.${SHOP}`, ['of another program'], 'TXT')
      await untilValues('_acme-challenge.example.org', [], 'TXT')
      t.match(await laptop.fleetctl('apps shop'), /\*.shop.example.com -> web:\d+, certificate: 89 days/)
    })

    await step('a wildcard is renewed', async t => {
      const key = `/_orlop/acme/${ANY}`
      const change = async fields => {
        const order = JSON.parse((await etcd.keys.get(key)).node.value)
        await etcd.keys.set(key, JSON.stringify({ ...order, dueAt: 0, ...fields }))
        await until(
          async () => JSON.parse((await etcd.keys.get(key)).node.value).dueAt > Date.now() + 3_600_000,
          SOON_MS,
        )
        return pebble.issued
      }
      const [issued, { serial }] = [pebble.issued, await ask('https://a.shop.example.com/', addresses[0])]
      t.equal(await change({}), issued, 'the daily check of a good certificate orders none')
      t.equal(await change({ issuer: 'another' }), issued + 1)
      await until(
        async () => (await ask('https://a.shop.example.com/', addresses[0])).serial !== serial,
        SOON_MS,
      )
    })

    await step('the TXT record of an order whose machine has died is removed', async t => {
      const name = '_acme-challenge.crash.example.com'
      t.match(await deploy(SHOP, OLD, ANY, '*.crash.example.com'), /^0 /)
      await until(async () => mock.values(name, 'TXT').length === 1, SOON_MS)
      await cluster.restartAll(ROUND_MS)
      t.equal(mock.values(name, 'TXT').length, 1)
      await untilValues(name, [], 'TXT', SOON_MS + 13 * ROUND_MS)
      t.match(await deploy(SHOP, OLD, ANY), /^0 /)
    })

    await step('a client that honours the TTL loses no request in a restart of all machines', async t => {
      const visitor = new Visitor({
        ...{ name: SHOP, dnsPort: mock.dnsPort, eachMs: 50, secondMs: ROUND_MS / 60 },
        ask: async address => (await ask(`https://${SHOP}/`, address)).status,
      })
      t.teardown(() => visitor.end())
      for (const machine of cluster.machines)
        t.ok((await restart(machine)) >= 2 * ROUND_MS, `${machine.name} serves two more minutes`)
      await untilValues(SHOP, addresses)
      const asked = await visitor.end()
      t.strictSame(failuresOf(asked), [], `none of ${asked.length} requests has failed`)
      t.strictSame([...new Set(asked.map(({ address }) => address))].sort(), addresses)
    })

    await step(
      'fleetctl drain, as in cluster remove, returns when clients have forgotten the address',
      async t => {
        t.match(await laptop.fleetctl('drain -y core-03'), /^0 .*waiting for clients to forget 127.0.0.13/s)
        const left = mock.changes.findLast(({ verb, value }) => verb === 'remove' && value === addresses[2])
        t.ok(Date.now() - left.at >= 2 * ROUND_MS)
        t.strictSame(mock.values(SHOP), addresses.slice(0, 2))
        t.match(await laptop.fleetctl('undrain -y core-03'), /^0 /)
        await untilValues(SHOP, addresses)
      },
    )

    await step('a provider that is down stops no deploy and no restart, and gives one alert', async t => {
      const hooks = await Hooks.open()
      t.teardown(() => hooks.close())
      const told = () =>
        hooks.bodies('/').flatMap(body => body.split('\n').filter(line => line.includes('DNS does')))
      t.match(await laptop.fleetctl(`alerts --to http://${hooks.host}/`), /^0 /)
      for (const name of [OLD, ANY]) await untilValues(name, addresses)
      const changes = mock.changes.length
      mock.fail('down')
      t.match(
        await deploy(SHOP, OLD, ANY, 'http://new.example.com'),
        /^0 .*DNS was not checked: \w+ answered 502/s,
      )
      const ms = await restart(cluster.machines[1])
      t.ok(
        ms >= 5 * ROUND_MS && ms < 5 * ROUND_MS + SOON_MS / 6,
        `the restart has waited ${ms / ROUND_MS} minutes`,
      )
      await until(async () => told().length > 0, SOON_MS)
      t.match(await laptop.fleetctl('dns'), /^1 .*Failing since .* answered 502/s)
      t.equal(mock.changes.length, changes)
      mock.fail()
      await untilValues('new.example.com', addresses)
      await until(async () => told().length > 1, SOON_MS)
      t.match(
        told().join('\n'),
        /^DNS does not follow the machines[^\n]*502[^\n]*\nResolved: DNS does not[^\n]*$/,
      )
    })

    await step(
      'no other record was touched, only a name without a route was emptied, and only etcd has the token',
      async t => {
        for (const { name, type, value } of others)
          t.ok(mock.values(name, type).includes(value), `${name} ${type}`)
        await untilValues('*.crash.example.com', [], 'A', SOON_MS + 60 * ROUND_MS)
        t.strictSame(
          mock.changes.flatMap(({ name, type, left }) => (type === 'A' && left.length === 0 ? name : [])),
          ['*.crash.example.com'],
        )
        const answers = await Promise.all(
          ['/v1/dns', '/v1/apps', '/v1/apps/shop'].map(path => cluster.ask('GET', path)),
        )
        const units = await etcd.keys.get('/_coreos.com/fleet', { recursive: true })
        t.notMatch(laptop.printed + cluster.log + JSON.stringify([answers, units]), mock.token)
        t.match((await etcd.keys.get('/_orlop/dns/settings')).node.value, mock.token)
      },
    )

    await step('after --provider= the records stay, and the provider is asked no more', async t => {
      t.match(await laptop.fleetctl('dns --provider='), /^0 .*The token is forgotten/s)
      t.strictSame((await etcd.keys.get('/_orlop/dns').catch(() => {}))?.node.nodes ?? [], [])
      const count = mock.requests.length
      t.ok((await restart(cluster.machines[2])) < SOON_MS)
      t.strictSame([mock.requests.length, mock.values(SHOP)], [count, addresses])
    })
  })
