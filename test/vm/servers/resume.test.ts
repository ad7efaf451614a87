// One server, on which all goes wrong that may: a wrong gateway, a command that is killed, and an etcd that comes late.

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { NAME_SERVER } from './lib/addresses.ts'
import { NO_BUILDER, Operator, openSite } from './lib/operator.ts'
import { BOOT_ID, eventually, FILES, inOrder, killInEach, siteFile } from './lib/steps.ts'

t.setTimeout(0)

await t.test('on one server', { timeout: 0 }, async t => {
  const site = await openSite(t)
  const ann = await Operator.open(site, 'ann')
  const server = await site.rent({ key: ann.user.publicKey, network: 'static', root: 'md' })
  const core = `core@${server.address}`
  const create = [
    'create',
    server.dest,
    ...NO_BUILDER,
    '--deploy',
    'compose.yaml',
    '--route',
    'http://site.test=web:80',
  ]
  const serves = (word: string) =>
    eventually(
      `the page ${word}`,
      async () => (await site.visit('http://site.test/', server)).body === `${word}\n`,
    )
  await ann.write(siteFile('one'))
  await server.untilLogin()

  await inOrder(t, {
    async 'with a wrong gateway the old system comes back by itself, whole'(t) {
      await ann.ssh(server.dest, 'echo precious > /srv/data')
      const [files, boot] = [await ann.ssh(server.dest, FILES), await ann.ssh(server.dest, BOOT_ID)]
      const network = `[Match]\nType=ether\n[Network]\nAddress=${server.address}/32\nDNS=${NAME_SERVER}\n[Route]\nGateway=192.0.2.254\nGatewayOnLink=yes\n`
      await ann.write({ 'cluster/machines/core-01/10-card.network': network })
      t.match(await ann.type([...create, '--way-back', '2']), {
        status: 1,
        text: /core-01 has not come up from memory .*no disk was erased/,
      })
      await server.untilLogin()
      t.not(await ann.ssh(server.dest, BOOT_ID), boot)
      t.equal(await ann.ssh(server.dest, FILES), files)
      t.match(await ann.ssh(server.dest, 'cat /proc/mdstat /srv/data'), /\[UU\].*precious/s)
      await rm(join(ann.folder, 'cluster/machines'), { recursive: true })
    },
    async 'the command is killed in each step, typed again, and ends well'(t) {
      await killInEach(t, ann, create, [
        [/Looking at the servers/, 500],
        [/Type ".*" to go on/, 0],
        [/Building the variant/, 2000],
        [/sending release \d/, 4000],
        [/starting Orlop from memory/, 45_000],
        [/sending the installation/, 1000],
        [/proving disk/, 1000],
        [/installing on/, 5000],
        [/starting from its disk/, 2000],
        [/copying its own system/, 1000],
        [/sending releases/, 1000],
        [/applying the configuration/, 4000],
        [/starting mesh, etcd/, 0],
        [/\+ web/, 3000],
      ])
      await ann.said(...create)
      await serves('one')
      t.equal(
        await ann.ssh(
          core,
          'lsblk -nro NAME,FSTYPE /dev/vdb; cat /proc/mdstat 2>&1 | grep -c raid1.*vd || :',
        ),
        'vdb \n0',
        'the mirror is erased',
      )
      t.match(
        await ann.ssh(core, 'ip -br address; cat /proc/cmdline'),
        /192\.0\.2\.11.*2001:db8:0:11::2\/64.*coreos\.configdrive=0 coreos\.oem\.id=none/s,
      )
      t.match(await ann.said('status'), /core-01 +192\.0\.2\.11 +healthy +member/)
    },
    async 'a Docker that has started before etcd answered joins the mesh, and its app is reached'(t) {
      const root = (...lines: string[]) => ann.ssh(core, `sudo sh -ec '${lines.join('; ')}'`)
      await root(
        'systemctl stop site.web.r1@1',
        'docker network rm site',
        'systemctl mask --runtime --now etcd',
        'rm /var/lib/mesh/lease.json',
        'systemctl restart mesh',
        'systemctl restart docker',
        'systemctl start --no-block site.web.r1@1',
      )
      t.match(await ann.type(['status']), { status: 1, text: /core-01 runs Docker outside the mesh/ })
      await eventually('the refusal', async () =>
        (await root('journalctl --namespace="*" -u site.web.r1@1')).includes('Docker is outside the mesh'),
      )
      await root('systemctl unmask --runtime etcd', 'systemctl start etcd')
      await serves('one')
      t.match(await root('journalctl -u mesh'), 'restarting Docker, which has started outside the mesh')
    },
  })
})
