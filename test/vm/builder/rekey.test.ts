// The user's computer is lost, and then the builder. Afterwards the last machine is removed, and started over.

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { eventually, inOrder, siteFile } from '../servers/lib/steps.ts'
import { BUILDER_MIB, openScene, QUICKEN, SYSTEM, URL } from './scene.ts'

/** The releases and the channel that the old keys have signed. */
const OLD = '/home/core/old'
const TAKE_OLD = `sudo update_engine_client -update -from=${OLD} 2>&1; echo status $?`

t.setTimeout(0)
await t.test('on two servers', { timeout: 0 }, async t => {
  // etcd's one member is the first update server. The builder must be the other machine, or the cluster would die with it.
  const { site, debian, schedule, ann, servers, on, told } = await openScene(
    t,
    [BUILDER_MIB, BUILDER_MIB],
    ['--quick', '--builder', 'here'],
  )
  const isHealthy = async () => (await ann.type(['status'])).status === 0
  const page = async () => (await site.visit(URL, servers[0])).body

  await inOrder(t, {
    async 'the second machine becomes the builder, and is lost with the keys'(t) {
      const settings = (await ann.read('cluster/cluster.yml'))
        .replace('builder: here', 'builder: cluster')
        .replace('update-server: core-01', 'update-server: core-02')
      await ann.write({ 'cluster/cluster.yml': settings })
      await ann.said('apply')
      t.equal(await on(1, 'sudo ls /var/lib/orlop-builder/keys/private'), 'channel-1.key\nrelease-1.key')
      await on(0, `sudo mv /var/lib/update-server/releases ${OLD}`)
      t.match(await on(0, TAKE_OLD), /status 0$/, 'the old keys count')
      await servers[1].powerOff()
      for (const place of ['.config/orlop', '.local/share/orlop'])
        await rm(join(ann.user.home, place), { recursive: true })
    },
    async 'the dead builder is removed without the root key'(t) {
      t.match(await ann.said('remove', 'core-02'), /LACKS THE ROOT KEY.*core-02 is removed/s)
      t.match(await ann.type(['status']), {
        status: 1,
        text: /note: this computer lacks the cluster's root key.*problem: the signing keys on the disk of core-02/s,
      })
    },
    async 'after `rekey` the machine refuses the old keys'(t) {
      t.match(await ann.said('rekey'), /The new root key goes to core-01/)
      t.equal(await on(0, 'sudo ls /var/lib/orlop-builder/keys/private'), 'channel-2.key\nrelease-2.key')
      t.match(await on(0, TAKE_OLD), /stable\.json has 0 of the 1 required signatures.*status 1$/s)
    },
    async 'the new builder releases a fix, and the machine takes it'(t) {
      debian.held.clear()
      await debian.publish()
      await on(0, QUICKEN)
      schedule.allowNight()
      const [, version] = /runs ([\d.]+\d)/.exec(await told(/The machine runs/))
      t.equal(await on(0, SYSTEM), `${version} ${debian.fixed('libssl3t64')}`)
      await eventually('the page', async () => (await page()) === 'hello\n')
      t.notMatch((await ann.type(['status'])).text, /root key|signing keys/)
    },
    async 'the last machine is removed, and the cluster starts over'(t) {
      const core = `core@${servers[0].address}`
      await on(0, 'sudo touch /var/lib/from-before')
      t.match(await ann.said('remove', 'core-01'), `\`orlop cluster create ${core}\` starts it over`)
      const deploy = ['--deploy', 'compose.yaml', '--route', `${URL.slice(0, -1)}=web:80`]
      await ann.write(siteFile('again'))
      t.match(await ann.said('create', core, '--quick', ...deploy), /The cluster has 1 machine/)
      t.equal(await on(0, 'ls /var/lib/from-before 2> /dev/null || echo gone'), 'gone')
      await eventually('the new page', async () => (await page()) === 'again\n')
      await eventually('a healthy cluster', isHealthy)
    },
  })
})
