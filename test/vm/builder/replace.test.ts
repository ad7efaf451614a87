// The builder of three machines is destroyed. test/refresh/replaced.test.ts has one that takes releases with it.

import t from 'tap'
import { eventually, inOrder } from '../servers/lib/steps.ts'
import { BUILDER_MIB, openScene, QUICKEN, SYSTEM, URL } from './scene.ts'

t.setTimeout(0)
await t.test('on three servers', { timeout: 0 }, async t => {
  const { site, debian, schedule, ann, servers, on, hurry, told } = await openScene(
    t,
    [BUILDER_MIB, 1024, BUILDER_MIB],
    ['--quick'],
  )

  await inOrder(t, {
    async 'a destroyed builder is noticed, and replaced by a machine with new keys'(t) {
      const key = await on(0, 'sudo jq -r .spki /var/lib/orlop-builder/keys/private/release-1.key')
      await servers[0].powerOff()
      t.match(await told(/core-01 has been unreachable/), /builder.*orlop cluster remove core-01/s)
      debian.held.clear()
      await debian.publish()
      t.match(
        await ann.said('remove', 'core-01'),
        'core-03 then builds and serves the updates, with new keys.',
      )
      await on(2, QUICKEN)
      schedule.allowNight()
      await hurry(2)
      const { payload } = JSON.parse(await ann.read('cluster/keys/root/2.json'))
      t.notMatch(atob(payload), key, 'the list of keys lacks the old one')
      t.equal(await on(2, 'sudo ls /var/lib/orlop-builder/keys/private'), 'channel-2.key\nrelease-2.key')
      const message = await told(/All 2 machines run/)
      t.match(message, `→ ${debian.fixed('libssl3t64')}`)
      const system = `${/run ([\d.]+\d)/.exec(message)[1]} ${debian.fixed('libssl3t64')}`
      t.strictSame([await on(1, SYSTEM), await on(2, SYSTEM)], [system, system])
      await eventually('a healthy cluster', async () => (await ann.type(['status'])).status === 0)
      t.equal((await site.visit(URL, servers[1])).body, 'hello\n')
    },
    async '`update` needs no key, and finds nothing to do'(t) {
      // The timer would take the run that is allowed for the command.
      await on(2, 'sudo systemctl stop orlop-builder.timer orlop-builder.service')
      schedule.allowNight()
      ann.env.XDG_CONFIG_HOME = `${ann.env.TMPDIR}/none`
      t.match(
        await ann.said('update', '--quick'),
        /core-03: The system is still that of .*which is up to date/s,
      )
    },
  })
})
