// Three machines without a load balancer. Their zone is at a mock of Hetzner, whose changes take their real 20 s.

import { setTimeout as pause } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import t from 'tap'
import { HOST_FROM_GUEST } from '../../../build/vm/cluster/host/discovery.ts'
import { startProvider } from '../../apps/lib/dns/provider.ts'
import { failuresOf, lookUp, Visitor } from '../../apps/lib/dns/visitor.ts'
import { visit } from '../../apps/lib/proxies.ts'
import { Pebble } from '../../compat/lib/ingress.ts'
import { patience } from '../../lib/pace.ts'
import { MACHINES } from '../apps/lab.ts'
import { backUp, installBackup, runInOrder, untilBackups } from '../backups/steps.ts'
import { testImage } from '../lib/image.ts'
import { Site } from './site.ts'

const [HELLO, NOTES, ANY] = ['hello.example.com', 'notes.example.com', '*.hello.example.com']
const ADDRESSES = ['203.0.113.11', '203.0.113.12', '203.0.113.13']
const HOME = 'core-02'
const OUT_MS_MAX = patience(90_000)
const TTL_MS = 60_000
const LOOK_MS = 1_000
const seconds = ms => `${Math.round(ms / 1000)} s`

const appFile = (command, more = {}) =>
  JSON.stringify({
    services: { web: { image: 'busybox', init: true, command: ['sh', '-c', command], ...more } },
    ...(more.volumes && { volumes: { data: {} } }),
  })

t.setTimeout(0)
await t.test('on three machines', { timeout: 0 }, async t => {
  await using site = await Site.open(MACHINES)
  const { lab, cluster } = site
  const mock = await startProvider(t, 'hetzner', { lagMs: [1_000, 3_000] })
  const pebble = await Pebble.start({
    folder: lab.orlop.home,
    httpPort: 80,
    dnsPort: mock.dnsPort,
    host: HOST_FROM_GUEST,
  })
  t.teardown(() => pebble.close())
  await site.releases.offerWith('0.2.0', ['backup', 'ingress'])
  await cluster.boot((await testImage({ quick: true })).images.raw)
  await installBackup(lab, MACHINES, 'ingress')

  const served = async name =>
    (await lookUp(name, mock.dnsPort).catch(() => [])).map(({ address }) => address).sort()
  const untilServed = (name, addresses) =>
    site.until(
      `${addresses} for ${name}`,
      async () => isDeepStrictEqual(await served(name), addresses),
      LOOK_MS,
    )
  const visitorOf = (t, name, page) => {
    const visitor = new Visitor({
      ...{ name, dnsPort: mock.dnsPort, eachMs: 1_000 },
      async ask(address) {
        const { status, body } = await cluster.visit(`http://${name}/`, MACHINES[ADDRESSES.indexOf(address)])
        if (status === 200 && body !== page) throw new Error(`another page: ${body}`)
        return status
      },
    })
    t.teardown(() => void visitor.end())
    return visitor
  }
  /** The worst case is that the machine which fails is the one that looks after DNS. */
  const giveLease = async machine => {
    await lab.script(machine, 'etcdctl set --ttl 30 /_orlop/lease/dns $(cat /etc/machine-id); sleep 40')
    const [holder, id] = (
      await lab.script(machine, 'etcdctl get /_orlop/lease/dns; cat /etc/machine-id')
    ).split('\n')
    return holder === id
  }

  await runInOrder(t, {
    async 'the names get the addresses, and a wildcard its certificate'(t) {
      Object.assign(lab.env, {
        HCLOUD_TOKEN: mock.token,
        HCLOUD_ENDPOINT: mock.api.replace('127.0.0.1', HOST_FROM_GUEST),
      })
      const flags = MACHINES.flatMap((name, at) => ['--address', `${name}=${ADDRESSES[at]}`])
      t.match(await lab.shown('dns', '--provider', 'hetzner', ...flags), /^0 /)
      await lab.write({
        'hello/compose.yaml': appFile('echo hello > /tmp/index.html; exec httpd -f -h /tmp'),
        'notes/compose.yaml': appFile('exec httpd -f -h /data', { volumes: ['data:/data'] }),
      })
      const routes = ['--route', `http://${HELLO}=web:80`, '--route', `${ANY}=web:80`, '--acme', pebble.url]
      t.match(await lab.shown('deploy', '--yes', 'hello/compose.yaml', ...routes), /^0 /)
      t.match(await lab.shown('backups', '--on', 'core-03'), /^0 /)
      const home = ['--home', HOME, '--route', `http://${NOTES}=web:80`]
      t.match(await lab.shown('deploy', '--yes', 'notes/compose.yaml', ...home), /^0 /)
      await lab.said('exec', 'notes', 'web', 'sh', '-c', 'echo precious > /data/index.html')
      await backUp(lab, 'notes')
      t.match(await lab.shown('backups', 'notes', '--failover', '3m'), /^0 /)
      for (const name of [HELLO, NOTES, 'any.hello.example.com']) await untilServed(name, ADDRESSES)
      await lab.until(
        'hello',
        'the certificate',
        ({ ingress }) => ingress.certificates[0].expiresAt || ingress.certificates[0].why,
      )
      t.match(await lab.shown('apps', 'hello'), /certificate: 89 days/)
      const port = cluster.portOf(MACHINES[0], 443)
      const page = () =>
        visit('https://any.hello.example.com/', '127.0.0.1', port, { ca: pebble.root }).catch(() => {})
      await site.until('HTTPS', async () => (await page())?.body === 'hello\n', LOOK_MS)
      t.strictSame(
        mock.list().filter(({ type }) => type === 'TXT'),
        [],
      )
      await untilBackups(lab, 'notes', 'the first test', ({ test }) => test)
      await lab.shown('dns')
    },
    async 'a release goes through, and the app without data loses no request'(t) {
      await site.setLock('lock')
      await Promise.all(MACHINES.map(machine => site.install(machine, '0.2.0')))
      await untilServed(HELLO, ADDRESSES)
      const [visitor, first] = [visitorOf(t, HELLO, 'hello\n'), mock.changes.length]
      const changes = () => mock.changes.slice(first).filter(({ name }) => name === HELLO)
      await site.setLock('unlock')
      await site.until(
        'three returns',
        async () => changes().filter(({ verb }) => verb === 'add').length >= 3,
      )
      for (const machine of MACHINES)
        t.match(await site.untilBack(machine, 2), { version: '0.2.0', boots: 2 }, machine)
      await untilServed(HELLO, ADDRESSES)
      const asked = await visitor.end()
      t.comment(
        changes()
          .map(({ at, verb, value }) => `${new Date(at).toISOString()} ${verb} ${value}`)
          .join('\n'),
      )
      for (const machine of MACHINES) await site.journal(machine, 'locksmithd', 'appd')
      t.strictSame(failuresOf(asked), [], `none of ${asked.length} requests has failed`)
    },
    async 'the token is in no journal, unit or support bundle'(t) {
      const script = `orlop-support --output - | tar --zstd -xO > /tmp/all; wc -c < /tmp/all
        { journalctl -a -o verbose -u appd; fleetctl list-unit-files --no-legend --fields=unit | xargs -n1 fleetctl cat; } >> /tmp/all
        grep -ac 'example.com: removed' /tmp/all; read -r token <<< ${mock.token}; grep -acF "$token" /tmp/all; rm /tmp/all`
      const [, name] = /(core-0\d)/.exec(
        (await lab.lines('journalctl -q -u appd -g "com: removed" | tail -n 1 || :')).join(),
      )
      t.match(await lab.script(name, script), /^\d{5,}\n[1-9]\d*\n0\n$/m)
      t.notMatch(lab.printed, mock.token)
    },
    async 'in a partition only the side with the quorum writes'(t) {
      t.ok(await giveLease('core-01'))
      const first = mock.changes.length
      await lab.orlop.shown('network', 'partition', 'core-01', '--', HOME, 'core-03')
      for (const name of [HELLO, NOTES]) await untilServed(name, ADDRESSES.slice(1))
      await pause(30_000)
      await lab.orlop.shown('network', 'heal')
      for (const name of [HELLO, NOTES]) await untilServed(name, ADDRESSES)
      t.strictSame([...new Set(mock.changes.slice(first).map(({ value }) => value))], [ADDRESSES[0]])
    },
    async 'the home dies: it leaves the zone, and both apps are served again'(t) {
      await lab.until('notes', 'its failover', ({ failover }) => failover?.state === 'ready')
      await lab.untilReady('hello')
      t.ok(await giveLease(HOME))
      const [hello, notes] = [visitorOf(t, HELLO, 'hello\n'), visitorOf(t, NOTES, 'precious\n')]
      await site.until('the first answers', async () => notes.ended.length > 5, LOOK_MS)
      t.strictSame(failuresOf(notes.ended), [])
      await lab.orlop.shown('halt', '--force', HOME)
      const diedAt = Date.now()
      await untilServed(NOTES, [ADDRESSES[0], ADDRESSES[2]])
      const outMs = Date.now() - diedAt
      t.ok(
        outMs <= OUT_MS_MAX,
        `it is out of the zone after ${seconds(outMs)}, of ${seconds(OUT_MS_MAX)} at most`,
      )
      const isBack = ({ ended }) =>
        ended.some(({ at, status }) => at > diedAt + outMs + TTL_MS && status === 200)
      await site.until('the failover', async () => isBack(notes) && isBack(hello), LOOK_MS)
      const backAt = Date.now()
      await pause(TTL_MS)
      for (const [name, visitor] of Object.entries({ hello, notes })) {
        const asked = await visitor.end()
        const lastAt = Math.max(diedAt, ...asked.flatMap(({ at, status }) => (status === 200 ? [] : at)))
        const later = asked.filter(({ at }) => at > backAt + 10_000)
        t.ok(later.length > 20)
        t.strictSame(
          failuresOf(later),
          [],
          `${name}: the last request that failed began ${seconds(lastAt - diedAt)} after the death`,
        )
      }
      t.match(await lab.shown('dns'), /notes.example.com +203.0.113.11, 203.0.113.13 /)
    },
  })
})
