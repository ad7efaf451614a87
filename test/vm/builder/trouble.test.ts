// A builder that cannot rehearse releases a broken package, and is then destroyed.

import t from 'tap'
import { eventually, inOrder } from '../servers/lib/steps.ts'
import { openScene, URL } from './scene.ts'

const VERSION = '. /etc/os-release; echo $VERSION_ID'
const BOOT_ID = 'cat /proc/sys/kernel/random/boot_id'

t.setTimeout(0)
await t.test('on three servers', { timeout: 0 }, async t => {
  const { site, debian, ann, servers, on, hurry, told, status } = await openScene(
    t,
    [2048, 1024, 2048],
    ['--quick'],
  )
  const all = (command, machines = [0, 1, 2]) => Promise.all(machines.map(index => on(index, command)))
  const [first] = await all(VERSION)

  await inOrder(t, {
    async 'a package that breaks the boot stops at the first machine'(t) {
      const boots = await all(BOOT_ID)
      await debian.upload('broken')
      await told(/fell back|roll(ed|s) back/)
      await eventually('the halt', async () => (await status()).rollout.state === 'halted')
      t.strictSame(await all(VERSION), [first, first, first])
      t.equal((await all(BOOT_ID)).filter(id => !boots.includes(id)).length, 1, 'one machine has restarted')
      const said = await ann.type(['status'])
      t.match(said, { status: 1, text: /1 fix waits:\n +dbus-broker .*CVE-2099-0001.*is halted/s })
    },
    async 'the next good one goes through'(t) {
      const version = await debian.upload('good')
      const message = await told(/All 3 machines run/)
      t.match(message, `→ ${version}, names CVE-2099-0002`)
      t.strictSame(await all(VERSION), Array(3).fill(/run ([\d.]+\d)/.exec(message)[1]))
    },
    async 'a destroyed builder is noticed, and replaced by a machine with new keys'(t) {
      const key = await on(0, 'sudo jq -r .spki /var/lib/orlop-builder/keys/private/release-1.key')
      await servers[0].powerOff()
      t.match(await told(/core-01 is away/), /builder.*orlop cluster remove core-01/s)
      debian.held.clear()
      await debian.publish()
      t.match(
        await ann.said('remove', 'core-01'),
        'core-03 then builds and serves the updates, with new keys.',
      )
      await hurry(2)
      const { payload } = JSON.parse(await ann.read('cluster/keys/root/2.json'))
      t.notMatch(atob(payload), key, 'the list of keys lacks the old one')
      t.equal(await on(2, 'sudo ls /var/lib/orlop-builder/keys/private'), 'channel-2.key\nrelease-2.key')
      const message = await told(/All 2 machines run/)
      t.match(message, `→ ${debian.fixed('libssl3t64')}`)
      t.strictSame(await all(VERSION, [1, 2]), Array(2).fill(/run ([\d.]+\d)/.exec(message)[1]))
      await eventually('a healthy cluster', async () => (await ann.type(['status'])).status === 0)
      t.equal((await site.visit(URL, servers[1])).body, 'hello\n')
    },
    async '`update` needs no key, and finds nothing to do'(t) {
      ann.env.XDG_CONFIG_HOME = `${ann.env.TMPDIR}/none`
      t.match(
        await ann.said('update', '--quick'),
        /core-03: The system is still that of .*which is up to date/s,
      )
    },
  })
})
