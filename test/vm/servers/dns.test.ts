// One command leads from two Debian servers to a name that resolves and has its certificate. `remove` then withdraws
// an address before its machine stops.

import t from 'tap'
import { startProvider } from '../../apps/lib/dns/provider.ts'
import { failuresOf, lookUp, Visitor } from '../../apps/lib/dns/visitor.ts'
import { NO_BUILDER, Operator, openSite } from './lib/operator.ts'
import { eventually, inOrder, siteFile } from './lib/steps.ts'

const NAME = 'site.example.com'

t.setTimeout(0)

await t.test('on two servers', { timeout: 0 }, async t => {
  const site = await openSite(t)
  const ann = await Operator.open(site, 'ann')
  const servers = [await site.rent({ key: ann.user.publicKey }), await site.rent({ key: ann.user.publicKey })]
  const addresses = servers.map(({ address }) => address)
  const mock = await startProvider(t, 'cloudflare', { lagMs: [1_000, 5_000] })
  const served = async () => (await lookUp(NAME, mock.dnsPort)).map(({ address }) => address).sort()
  const pebble = await site.authority(() => servers[0])
  // The API's URL is on this computer's loopback. The machines reach it as if through a company's proxy.
  const proxy = `http://${await site.expose(Number(new URL(mock.api).port))}`
  const dropIn = { name: 'proxy.conf', content: `[Service]\nEnvironment=HTTP_PROXY=${proxy}\n` }
  await ann.write({
    ...siteFile('hello'),
    'cluster/user-data.yml': `${site.userData}coreos: ${JSON.stringify({ units: [{ name: 'appd.service', 'drop-ins': [dropIn] }] })}\n`,
  })
  const create = [
    ...['create', ...servers.map(({ dest }) => dest), '--quick', ...NO_BUILDER, '--dns', 'cloudflare'],
    ...['--deploy', 'compose.yaml', '--route', `${NAME}=web:80`, '--', '--acme', pebble.url],
  ]
  for (const server of servers) await server.untilLogin()

  await inOrder(t, {
    async 'a token that cannot write is refused before any server is erased'(t) {
      Object.assign(ann.env, { CLOUDFLARE_API_TOKEN: mock.readOnlyToken, CLOUDFLARE_BASE_URL: mock.api })
      t.match(await ann.type(create), { status: 1, text: /--dns: cannot write to example.com/ })
      t.match(await ann.ssh(servers[0].dest, 'cat /etc/os-release'), 'Debian')
    },
    async 'the command ends with a name that resolves and has its certificate'(t) {
      ann.env.CLOUDFLARE_API_TOKEN = mock.token
      const said = await ann.said(...create)
      t.match(said, new RegExp(`${NAME} resolves to [\\d., ]+, and has its certificate`))
      const [first] = await served()
      const { body } = await site.visit(`https://${NAME}/`, servers[addresses.indexOf(first)])
      t.strictSame([body, pebble.issued], ['hello\n', 1])
      await eventually('both addresses', async () => (await served()).length === 2)
      t.strictSame(await served(), addresses.toSorted())
      t.notMatch(said + JSON.stringify(await ann.files()), mock.token)
    },
    async 'remove withdraws the address first, and no request is lost'(t) {
      const visitor = new Visitor({
        ...{ name: NAME, dnsPort: mock.dnsPort, eachMs: 1_000 },
        ask: async address =>
          (await site.visit(`https://${NAME}/`, servers[addresses.indexOf(address)])).status,
      })
      t.teardown(() => void visitor.end())
      t.match(await ann.said('remove', 'core-02'), `Its address ${addresses[1]} leaves DNS first`)
      const asked = await visitor.end()
      t.strictSame(failuresOf(asked), [], `none of ${asked.length} requests has failed`)
      t.ok(asked.some(({ address }) => address === addresses[1]))
      t.strictSame(await served(), [addresses[0]])
      const { machines } = JSON.parse(await ann.ssh(`core@${addresses[0]}`, 'fleetctl dns --json'))
      t.strictSame(
        machines.map(({ address }) => address),
        [addresses[0]],
      )
    },
  })
})
