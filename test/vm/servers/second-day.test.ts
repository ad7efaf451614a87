// One blank server starts from the disc of `orlop cluster iso`, survives two lock-outs, takes an update with new keys,
// and starts over.

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { NO_BUILDER, Operator, openSite } from './lib/operator.ts'
import { BOOT_ID, eventually, inOrder } from './lib/steps.ts'

/** It is slow, so that a login which does not wait for it always gets in. */
const DROP_SSH = `coreos:
  units:
    - name: closed.service
      command: start
      content: |
        [Service]
        ExecStartPre=sleep 15
        ExecStart=nft 'add table inet closed; add chain inet closed in { type filter hook input priority 0; }; add rule inet closed in tcp dport 22 tcp flags syn drop'
`

t.setTimeout(0)

await t.test('on one server', { timeout: 0 }, async t => {
  const site = await openSite(t)
  const ann = await Operator.open(site, 'ann')
  ann.env.ORLOP_OUT = join(ann.folder, 'out')
  const said = await ann.said(
    'iso',
    '--locked',
    '--quick',
    '--variant',
    'default',
    '--ssh-key',
    join(ann.user.home, '.ssh/id_ed25519.pub'),
  )
  const server = await site.rent({ key: ann.user.publicKey, disc: /^\/\S+\.iso$/m.exec(said)[0] })
  const core = `core@${server.address}`
  await server.untilLogin()

  await inOrder(t, {
    async 'a blank server becomes a cluster from the disc'(t) {
      const created = await ann.said('create', core, ...NO_BUILDER)
      t.match(created, /runs the disc.*ERASES vda, 8\.6 GB, serial server-1-disk0, empty/s)
      t.notMatch(created, /from memory|Building/)
      await ann.write({ ssh_config: await ann.said('ssh-config') })
      t.equal(await ann.ssh(['-F', join(ann.folder, 'ssh_config'), 'core-01'], 'hostname'), 'core-01')
      t.match(await ann.type(['ssh', 'core-01', 'exit', '7']), { status: 7 })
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
      await eventually('the cluster', async () => (await ann.type(['status'])).status === 0)
      t.match(await ann.said('apply'), 'The machines are as the folder says.')
    },
    async 'the machine updates from its own server, and goes back'(t) {
      t.match(
        await ann.said('update', '--quick', '--locked'),
        /All machines run \d{4}\.\d+\.0, which is up to date/,
      )
      // The rehearsal and the machine then start from an image that knows only the old root key.
      t.match(await ann.said('rekey'), 'The new root key goes to core-01.')
      const first = await ann.ssh(core, '. /etc/os-release; echo $VERSION_ID')
      await ann.write({
        'cluster/cluster.yml': (await ann.read('cluster/cluster.yml')).replace(
          '- ingress',
          '- ingress\n  - tree',
        ),
      })
      t.match(
        await ann.said('update', ...NO_BUILDER, '--quick', '--now'),
        /Rehearsing the update .*passed.*The machines run \d{4}\.\d+\.\d/s,
      )
      await ann.said('apply')
      t.not(await ann.ssh(core, '. /etc/os-release; echo $VERSION_ID'), first)
      await eventually('the new extension', async () =>
        (await ann.ssh(core, 'tree --version')).startsWith('tree'),
      )
      await ann.write({
        'cluster/cluster.yml': (await ann.read('cluster/cluster.yml')).replace('\n  - tree', ''),
      })
      t.match(await ann.said('apply'), 'the extension tree stays on the machine')
      await ann.ssh(core, 'sudo extensionctl remove tree')
      t.match(await ann.said('update', '--back', '--now'), `The machines run ${first}.`)
      t.match(await ann.said('status'), new RegExp(`healthy +member +${first}`))
    },
    async 'the cluster starts over with an extension that its release lacks'(t) {
      t.match(await ann.said('remove', 'core-01'), /THE CLUSTER ENDS.*nothing can be restored/s)
      await ann.write({
        'cluster/cluster.yml': (await ann.read('cluster/cluster.yml')).replace(
          '- ingress',
          '- ingress\n  - tree',
        ),
      })
      t.match(
        await ann.said('create', core, ...NO_BUILDER),
        /core-01 gets tree with its next update.*The cluster has 1 machine/s,
      )
      await ann.said('update', ...NO_BUILDER, '--quick', '--now', '--no-rehearsal')
      await eventually('the extension', async () =>
        (await ann.ssh(core, 'tree --version')).startsWith('tree'),
      )
      await eventually('a healthy cluster', async () => (await ann.type(['status'])).status === 0)
    },
  })
})
