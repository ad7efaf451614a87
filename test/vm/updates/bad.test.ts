// Releases that boot, and pass the basic health checks, but cannot do their work.

import t from 'tap'
import { MACHINES } from '../apps/lab.ts'
import { Balancer } from './balancer.ts'
import { HELLO, Site } from './site.ts'
import { failuresOf, summaryOf, Traffic } from './traffic.ts'

const [FIRST, SECOND] = MACHINES
const BAD = [
  [
    '0.2.1',
    'no driver for the interface',
    'module_blacklist=virtio_net',
    /the network interface \S+ \(\S+\) is missing/,
  ],
  [
    '0.2.2',
    'a Docker that starts no container',
    'module_blacklist=veth',
    /docker\.service starts no container: .*veth/,
  ],
  [
    '0.2.3',
    'a proxy that does not start',
    'systemd.mask=ingress.service',
    /the proxy does not serve: ingress\.service/,
  ],
]

t.setTimeout(0)
await t.test('on three machines', { timeout: 0 }, async t => {
  await using site = await Site.open(MACHINES)
  const { lab, cluster } = site
  for (const [version, , word] of BAD) await site.offer(version, [word])
  await site.boot()
  await site.deployHello()
  await lab.orlop.said(FIRST, 'docker info')
  await using balancer = await Balancer.start(cluster)
  const reads = new Traffic(balancer, { url: HELLO, eachMs: 2_000 })

  for (const [at, [version, name, , reason]] of BAD.entries())
    await t.test(name, { timeout: 0 }, async t => {
      await site.install(FIRST, version)
      await site.until('the lock', async () => (await site.stateOf(FIRST))?.mayHoldLock !== false)
      await site.install(SECOND, version)
      const boots = 3 + 2 * at
      t.match(await site.untilBack(FIRST, boots), { version: '0.1.0', boots }, 'the first machine rolls back')
      const status = await lab.script(SECOND, 'locksmithctl status')
      t.match(status, new RegExp(`^${version} +\\w+ +\\S+ +${reason.source}`, 'm'))
      t.comment(
        status
          .split('\n')
          .find(line => line.startsWith(version))
          ?.slice(0, 250),
      )
      await site.until('the decision of the second', async () =>
        (await lab.script(SECOND, 'journalctl --unit=locksmithd')).includes(
          `version ${version} was rolled back on`,
        ),
      )
      t.match(
        await site.stateOf(SECOND),
        { version: '0.1.0', boots: 1, isUpdateWaiting: true, mayHoldLock: false },
        'the second stays',
      )
    })

  const read = await reads.end()
  await site.journal(FIRST, 'locksmithd', 'orlop-trial')
  t.strictSame(failuresOf(read), [], summaryOf(read))
  t.equal(balancer.mostDown, 1)
})
