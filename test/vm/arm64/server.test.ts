// A rented arm64 server with Debian builds its own image, and becomes a cluster of one.

import { join } from 'node:path'
import t from 'tap'
import { namesIn } from '#lib/host/files.ts'
import { buildOnServers } from '../servers/lib/mirror.ts'
import { installPackage, NO_BUILDER, Operator, openSite } from '../servers/lib/operator.ts'
import { eventually, inOrder, siteFile } from '../servers/lib/steps.ts'

t.setTimeout(0)

await t.test('on an arm64 server', { timeout: 0 }, async t => {
  const site = await openSite(t, 'arm64')
  const ann = await Operator.open(site, 'ann', await installPackage(t))
  const server = await site.rent({ key: ann.user.publicKey, firmware: 'uefi', memoryMib: 2048, cpus: 2 })
  await buildOnServers(t, site, ann, 'arm64')
  await server.untilLogin()
  t.equal(
    await ann.ssh(
      ['-o', 'StrictHostKeyChecking=accept-new', server.dest],
      '. /etc/os-release; echo $ID $(uname -m)',
    ),
    'debian aarch64',
  )

  await inOrder(t, {
    'the server builds, and is taken over': async t => {
      t.match(
        await ann.said('create', server.dest, '--quick', ...NO_BUILDER),
        /core-01: Composing the disk.*core-01: fetching the parts/s,
      )
      const debs = await namesIn(join(ann.env.ORLOP_CACHE, 'debs'))
      t.equal(debs.length, 1, 'this computer has built nothing, and has only libatomic1')
      t.match(await ann.said('status'), /core-01 +203\.0\.113\.11 +healthy +member/)
      t.match(await ann.read('cluster/cluster.yml'), /^architecture: arm64$/m)
      t.match(
        await ann.said('ssh', 'core-01', '--', '. /etc/os-release; echo $ID $(uname -m)'),
        'orlop aarch64',
      )
    },
    'an app answers through the proxy': async t => {
      await ann.write(siteFile('arm'))
      await ann.said('fleetctl', 'deploy', '--yes', '--route', 'http://site.test=web:80')
      await eventually('the page', async () => (await site.visit('http://site.test/', server)).status === 200)
      t.equal((await site.visit('http://site.test/', server)).body, 'arm\n')
    },
  })
})
