// DNS that follows three machines through a release, and a wildcard certificate by the image's own uacme.

import t from 'tap'
import { HOST_FROM_GUEST } from '../../../build/vm/cluster/host/discovery.ts'
import { failuresOf } from '../../apps/lib/dns/visitor.ts'
import { visit } from '../../apps/lib/proxies.ts'
import { Pebble } from '../../compat/lib/ingress.ts'
import { MACHINES } from '../apps/lab.ts'
import { runInOrder } from '../backups/steps.ts'
import { Site } from './site.ts'
import { ADDRESSES, HELLO, LOOK_MS, openZone } from './zone.ts'

t.setTimeout(0)
await t.test('on three machines', { timeout: 0 }, async t => {
  await using site = await Site.open(MACHINES)
  const { lab, cluster } = site
  const { mock, deployHello, untilServed, visitorOf } = await openZone(t, site)
  const pebble = await Pebble.start({
    folder: lab.orlop.home,
    httpPort: 80,
    dnsPort: mock.dnsPort,
    host: HOST_FROM_GUEST,
  })
  t.teardown(() => pebble.close())
  await site.offer('0.2.0')

  await runInOrder(t, {
    async 'the names get the addresses, and a wildcard its certificate'(t) {
      await deployHello(t, [], '--route', `*.${HELLO}=web:80`, '--acme', pebble.url)
      await untilServed(`any.${HELLO}`, ADDRESSES)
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
    },
    async 'a release goes through, and the app without data loses no request'(t) {
      await site.setLock('lock')
      await Promise.all(MACHINES.map(machine => site.install(machine, '0.2.0')))
      await untilServed(HELLO, ADDRESSES)
      const [visitor, first] = [visitorOf(t, HELLO, 'hello\n'), mock.changes.length]
      const changes = () => mock.changes.slice(first).filter(({ name }) => name === HELLO)
      await site.setLock('unlock')
      for (const count of [1, 2, 3]) {
        await site.until(
          `return ${count}`,
          async () => changes().filter(({ verb }) => verb === 'add').length >= count,
        )
        site.note(`return ${count}; ${failuresOf(visitor.ended).length} requests have failed so far`)
      }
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
      const lines = MACHINES.map(name => lab.script(name, 'journalctl -q -u appd | grep "com: removed"'))
      const name = MACHINES[(await Promise.all(lines)).findIndex(text => text.includes('com: removed'))]
      t.match(await lab.script(name, script), /^\d{5,}\n[1-9]\d*\n0\n$/m)
      t.notMatch(lab.printed, mock.token)
    },
  })
})
