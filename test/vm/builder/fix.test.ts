// Fixes reach three machines while nobody is logged in. Their builder is too small to rehearse, and is destroyed later.

import t from 'tap'
import { eventually, inOrder } from '../servers/lib/steps.ts'
import { failuresOf, summaryOf, Traffic } from '../updates/traffic.ts'
import { openScene, SYSTEM, URL } from './scene.ts'

const BOOT_ID = 'cat /proc/sys/kernel/random/boot_id'
/** Only the dead builder knew of `--quick`, and an emulated machine compresses fully for twenty minutes. */
const QUICKEN = [
  'sudo systemctl stop orlop-builder',
  String.raw`sudo sed -i '/isQuick/s/\(isQuick": *\)false/\1true/' /var/lib/orlop-builder/cluster/builder.json`,
  'sudo systemctl start --no-block orlop-builder',
].join(' && ')

t.setTimeout(0)
await t.test('on three servers', { timeout: 0 }, async t => {
  const { site, debian, ann, servers, on, hurry, halted, told, messages, reported, balancer } =
    await openScene(t, [2048, 1024, 2048], ['--quick'])
  const all = command => Promise.all([0, 1, 2].map(index => on(index, command)))
  const before = await all(SYSTEM)
  let release = ''

  await inOrder(t, {
    async 'a package that breaks the boot stops at the first machine'(t) {
      const boots = await all(BOOT_ID)
      await debian.upload('broken')
      await halted(0)
      t.match(await ann.type(['status']), {
        status: 1,
        text: /1 fix waits:\n +dbus-broker .*CVE-2099-0001.*is halted/s,
      })
      t.strictSame(await all(SYSTEM), before)
      t.equal((await all(BOOT_ID)).filter(id => !boots.includes(id)).length, 1, 'one machine has restarted')
    },
    async 'the mirror gains a real fix and a good package, and all machines come to run them, under requests'(
      t,
    ) {
      debian.held.clear()
      const good = await debian.upload('good')
      await using front = await balancer()
      const reads = new Traffic(front, { url: URL, eachMs: 5_000 })
      const message = await told(/All 3 machines run/)
      const asked = await reads.end()
      release = /All 3 machines run ([\d.]+\d)/.exec(message)[1]
      t.match(message, `openssl ${before[0].split(' ')[1]} → ${debian.fixed('libssl3t64')}, names CVE-`)
      t.match(message, `→ ${good}, names CVE-2099-0002`)
      t.strictSame(await all(SYSTEM), Array(3).fill(`${release} ${debian.fixed('libssl3t64')}`))
      t.strictSame(failuresOf(asked), [], summaryOf(asked))
      t.equal(front.mostDown, 1, 'one machine at a time is out of service')
      const sent = (await messages()).join('\n--\n')
      t.comment(sent)
      t.match(sent, 'fell back from version', 'the broken release has given an alert')
    },
    async 'the next run makes no release'(t) {
      const since = Date.now()
      const report = await reported('the next run', 1, ({ ranAt }) => ranAt > since)
      t.strictSame([report.release.version, report.failure], [release, undefined])
      t.match(
        await on(0, 'sudo journalctl -b -u orlop-builder'),
        'Nothing has changed, so there is no release.',
      )
      t.match(await ann.said('status'), 'No fix waits')
    },
    async 'a destroyed builder is noticed, and replaced by a machine with new keys'(t) {
      const key = await on(0, 'sudo jq -r .spki /var/lib/orlop-builder/keys/private/release-1.key')
      await servers[0].powerOff()
      t.match(await told(/core-01 is away/), /builder.*orlop cluster remove core-01/s)
      const good = await debian.upload('good')
      t.match(
        await ann.said('remove', 'core-01'),
        'core-03 then builds and serves the updates, with new keys.',
      )
      await hurry(2)
      await on(2, QUICKEN)
      const { payload } = JSON.parse(await ann.read('cluster/keys/root/2.json'))
      t.notMatch(atob(payload), key, 'the list of keys lacks the old one')
      t.equal(await on(2, 'sudo ls /var/lib/orlop-builder/keys/private'), 'channel-2.key\nrelease-2.key')
      const message = await told(/All 2 machines run/)
      t.match(message, `→ ${good}`)
      const system = `${/run ([\d.]+\d)/.exec(message)[1]} ${debian.fixed('libssl3t64')}`
      t.strictSame([await on(1, SYSTEM), await on(2, SYSTEM)], [system, system])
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
