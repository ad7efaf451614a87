// A disk that fills while the machine drains for an update.

import t from 'tap'
import { HELLO, Site } from './site.ts'

const MACHINE = 'core-01'
/** The last loop also takes what the daemons free while they stop. */
const FILL = `grep -q drain < <(journalctl --follow --lines=0 --unit=locksmithd)
for size in 1G 32M 1M; do while fallocate -l $size /var/fill.$((++n)); do :; done; done 2> /dev/null
while sleep 1; do cat /dev/zero >> /var/fill.rest; done 2> /dev/null
`

t.setTimeout(0)
await t.test('a disk that fills during the drain', { timeout: 0 }, async t => {
  await using site = await Site.open([MACHINE])
  const { lab, cluster } = site
  await site.offer('0.2.0')
  await site.boot()
  await site.deployHello()
  await lab.script(MACHINE, `cat > /run/fill <<'END'\n${FILL}END\nsystemd-run bash /run/fill`)
  await site.install(MACHINE, '0.2.0')

  t.match(await site.untilBack(MACHINE, 2), { version: '0.2.0', boots: 2 }, 'the version is kept')
  await site.journal(MACHINE, 'locksmithd', 'orlop-trial', 'orlop-boot-failed', 'etcd', 'appd')
  t.match(await lab.script(MACHINE, '/usr/lib/orlop/state-full'), /^STATE is full/)
  t.equal(await lab.script(MACHINE, 'locksmithctl status'), 'Available: 1\nMax: 1\n')

  await lab.script(MACHINE, 'rm /var/fill.*')
  const page = async () => (await cluster.visit(HELLO, MACHINE).catch(() => undefined))?.body
  await site.until('the app', async () => (await page()) === 'hello\n')
  t.notMatch(
    await lab.said('list-machines'),
    /orlop\./,
    'the app serves, and the machine is not left drained',
  )
})
