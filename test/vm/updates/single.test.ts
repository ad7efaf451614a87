// A cluster of one: an update, and trouble around the machine that must not condemn a version.

import t from 'tap'
import { HELLO, Site } from './site.ts'

const MACHINE = 'core-01'
const NOTES = `services:
  web:
    image: busybox
    init: true
    command: sh -c 'printf "started " >> /data/index.html; exec httpd -f -h /data'
    volumes: ["data:/data"]
volumes: {data: }
`
/** To the machine this is a switch that is off: its second interface has no link, in one boot. */
const SWITCH_OFF = `[Unit]
ConditionPathExists=/var/lib/switch-is-off
After=systemd-networkd.service
Before=orlop-health.service
[Service]
Type=oneshot
ExecStart=/bin/sh -c 'ip link set "$$(cat /var/lib/switch-is-off)" down; rm /var/lib/switch-is-off'
[Install]
WantedBy=multi-user.target
`

t.setTimeout(0)
await t.test('on one machine', { timeout: 0 }, async t => {
  await using site = await Site.open([MACHINE])
  const { lab, cluster } = site
  const page = async url => (await cluster.visit(url, MACHINE)).body
  await site.offer('0.2.0')
  await site.offer('0.3.0')
  await site.boot()
  t.notMatch(await site.deployHello(), /reboot lock/)
  await lab.write({ 'notes/compose.yaml': NOTES })
  await lab.said('deploy', '--yes', 'notes/compose.yaml', '--route', 'http://notes.test=web:80')
  t.equal(await page('http://any/.well-known/orlop/health'), 'ok')

  await t.test('it updates, and serves again when it frees the lock', { timeout: 0 }, async t => {
    await site.install(MACHINE, '0.2.0')
    t.match(await site.untilBack(MACHINE, 2), { version: '0.2.0', boots: 2 })
    t.strictSame([await page(HELLO), await page('http://notes.test/')], ['hello\n', 'started started '])
    const journal = await site.journal(
      MACHINE,
      'locksmithd',
      'orlop-trial',
      'orlop-working',
      'ingress',
      'appd',
    )
    t.match(journal, /the machine is drained.*Stopped ingress.*restarting into version 0\.2\.0/s)
    t.match(
      journal,
      /all that worked before the update works again.*the reboot lock is free: the machine is healthy/s,
    )
    t.notMatch(journal, /timed out\. Killing/, 'no daemon holds the shutdown up')
    t.notMatch(await lab.said('list-machines'), /orlop\./, 'it is not left drained')
    t.equal(await lab.script(MACHINE, 'docker images --quiet orlop-probe; systemctl --failed --quiet'), '')
  })

  await t.test('a version that meets a switch that is off is tried again', { timeout: 0 }, async t => {
    await lab.script(
      MACHINE,
      `cat > /etc/systemd/system/switch-off.service <<'END'\n${SWITCH_OFF}END
      systemctl enable switch-off
      ip -o address show to "$(fleetctl list-machines --no-legend --fields=ip)" | cut -d' ' -f2 | grep -v mesh0 > /var/lib/switch-is-off`,
    )
    await site.install(MACHINE, '0.3.0')
    t.match(await site.untilBack(MACHINE, 4), { version: '0.2.0', boots: 4 })
    t.match(
      await lab.script(MACHINE, 'locksmithctl status'),
      /^0\.3\.0 .*\(it tries again\) the network interface \S+ has no link/m,
    )
    await site.install(MACHINE, '0.3.0')
    t.match(await site.untilBack(MACHINE, 5), { version: '0.3.0', boots: 5 })
    t.equal(await lab.script(MACHINE, 'locksmithctl status'), 'Available: 1\nMax: 1\n')
    t.equal(await page(HELLO), 'hello\n')
    await site.journal(MACHINE, 'locksmithd', 'orlop-trial', 'update-engine-outcome')
  })
})
