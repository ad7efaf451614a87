// One server, on which all goes wrong that may: a wrong gateway, a command that is killed, an apply that locks out.

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { NAME_SERVER } from './lib/addresses.ts'
import { Operator, openSite } from './lib/operator.ts'
import { eventually, inOrder, killInEach, siteFile } from './lib/steps.ts'

/** All that an old system has, apart from what each boot writes. */
const FILES =
  'cd / && find boot etc root srv usr/bin var/tmp -xdev -type f | sort | xargs sha256sum | sha256sum'
const BOOT_ID = 'cat /proc/sys/kernel/random/boot_id'
const DROP_SSH = `coreos:
  units:
    - name: closed.service
      command: start
      content: |
        [Service]
        ExecStart=nft 'add table inet closed; add chain inet closed in { type filter hook input priority 0; }; add rule inet closed in tcp dport 22 tcp flags syn drop'
`

t.setTimeout(0)

await t.test('on one server', { timeout: 0 }, async t => {
  const site = await openSite(t)
  const ann = await Operator.open(site, 'ann')
  const server = await site.rent({ key: ann.user.publicKey, network: 'static', root: 'md', cpus: 2 })
  const core = `core@${server.address}`
  const create = [
    'create',
    server.dest,
    '--quick',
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
        [/sending Orlop/, 4000],
        [/starting Orlop from memory/, 45_000],
        [/sending the installation/, 1000],
        [/proving disk/, 1000],
        [/installing on/, 5000],
        [/starting from its disk/, 2000],
        [/sending releases/, 3000],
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
    async 'an apply that takes the last key away undoes itself'(t) {
      const [logins, boot] = [await ann.read('cluster/authorized_keys'), await ann.ssh(core, BOOT_ID)]
      await ann.write({ 'cluster/authorized_keys': `${(await site.user('nobody')).publicKey}\n` })
      t.match(await ann.type(['apply']), { status: 1, text: /- login ann.*core-01 lets you in no more/s })
      await t.rejects(ann.ssh(core, 'true'), /Permission denied/)
      await eventually(
        'the login',
        async () => (await ann.ssh(core, 'ls /etc/systemd/system')).includes('undo') === false,
      )
      t.equal(await ann.ssh(core, BOOT_ID), boot, 'without a restart')
      await ann.write({ 'cluster/authorized_keys': logins })
      t.match(await ann.said('apply'), 'The machines are as the folder says.')
    },
    async 'an apply that closes the port of SSH undoes itself'(t) {
      await ann.write({ 'cluster/machines/core-01.yml': `#cloud-config\n${DROP_SSH}` })
      t.match(await ann.type(['apply']), {
        status: 1,
        text: /~ coreos\.units.*lets you in no more.*and restarts/s,
      })
      await eventually(
        'the login',
        async () => !(await ann.ssh(core, 'ls /etc/systemd/system')).includes('closed'),
      )
      await rm(join(ann.folder, 'cluster/machines/core-01.yml'))
      await serves('one')
      t.match(await ann.said('apply'), 'The machines are as the folder says.')
    },
    async 'the machine updates from its own server, and goes back'(t) {
      t.match(await ann.said('update', '--quick'), /All machines run \d{4}\.\d+\.0, which is up to date/)
      const first = await ann.ssh(core, '. /etc/os-release; echo $VERSION_ID')
      await ann.write({
        'cluster/cluster.yml': (await ann.read('cluster/cluster.yml')).replace(
          '- ingress',
          '- ingress\n  - tree',
        ),
      })
      t.match(
        await ann.said('update', '--builder', 'here', '--quick', '--now'),
        /The machines run \d{4}\.\d+\.\d/,
      )
      await ann.said('apply')
      t.not(await ann.ssh(core, '. /etc/os-release; echo $VERSION_ID'), first)
      await eventually('the new extension', async () =>
        (await ann.ssh(core, 'tree --version')).startsWith('tree'),
      )
      await serves('one')
      await ann.write({
        'cluster/cluster.yml': (await ann.read('cluster/cluster.yml')).replace('\n  - tree', ''),
      })
      t.match(await ann.said('apply'), 'the extension tree stays on the machine')
      await ann.ssh(core, 'sudo extensionctl remove tree')
      t.match(await ann.said('update', '--back', '--now'), `The machines run ${first}.`)
      await serves('one')
    },
  })
})
