// `recover` brings the token to a new cluster, which leaves the old one's names alone until `--take`.

import { tmpdir } from 'node:os'
import t from 'tap'
import { temporaryFolder } from '../cli/lib/folder.ts'
import { until } from '../fleet/lib/live.ts'
import { resticTools, startRest } from '../lib/offsite.ts'
import { installBackup } from './lib/backups.ts'
import { openDnsCluster, SOON_MS } from './lib/dns/cluster.ts'
import { startProvider } from './lib/dns/provider.ts'
import { ROUND_MS } from './lib/proxies.ts'

const SHOP = 'shop.example.com'
const [OLD, NEW] = ['203.0.113.1', '203.0.113.2']

t.setTimeout(0)
await t.test(
  'a trial changes nothing, and a real recovery takes a name only by --take',
  { timeout: 0 },
  async t => {
    const folder = await temporaryFolder(t, tmpdir(), 'orlop-dns-')
    const [server, kit] = [await startRest(`${folder}/rest`), `${folder}/shop.kit`]
    t.teardown(() => server.stop())
    const mock = await startProvider(t, 'cloudflare')
    const open = async () => {
      const site = await openDnsCluster(t, 'cloudflare', { mock, machines: 1 })
      const [machine] = site.cluster.machines
      machine.env = { ...machine.env, ...(await installBackup(machine.root, (await resticTools()).programs)) }
      await site.cluster.restartAll(ROUND_MS)
      return site
    }
    const old = await open()
    await old.laptop.write({ web: {} })
    t.match(await old.laptop.fleetctl(`dns --provider cloudflare --address core-01=${OLD}`), /^0 /)
    t.match(await old.laptop.fleetctl(`deploy -y --route http://${SHOP}=web:80`), /^0 /)
    await old.untilValues(SHOP, [OLD])
    t.match(
      await old.laptop.fleetctl(`backups --to rest:http://127.0.0.1:${server.port}/shop --kit ${kit}`),
      /^0 /,
    )
    await until(
      async () => (await old.cluster.ask('GET', '/v1/backups')).cluster?.offsite !== undefined,
      SOON_MS,
    )

    const { laptop, says, untilValues } = await open()
    const changes = mock.changes.length
    t.match(
      await laptop.fleetctl(`recover -y --trial ${kit}`),
      /^0 .*Unless this is a trial, run fleetctl dns --take NAME/s,
    )
    t.match(await laptop.fleetctl('dns'), /^0 No provider is set/)
    t.match(
      await laptop.fleetctl(`dns --provider cloudflare --address core-01=${NEW} --take ${SHOP}`),
      /^1 this cluster is a trial/,
    )

    t.match(await laptop.fleetctl(`recover -y ${kit}`), /^0 /)
    t.match(await laptop.fleetctl(`dns --address core-01=${NEW}`), /^0 /)
    t.match(await says('dns', /foreign.*/), `note: ${SHOP}: it has the foreign address ${OLD}`)
    t.equal(mock.changes.length, changes)
    t.match(await laptop.fleetctl(`dns --take ${SHOP}`), `LOSES ${OLD}`)
    await untilValues(SHOP, [NEW])
    t.match(
      await old.says('dns', /not followed/),
      `it has the foreign address ${NEW}`,
      'the old cluster gives the name up',
    )
    t.strictSame(mock.values(SHOP), [NEW])
  },
)
