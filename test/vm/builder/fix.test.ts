// A fix reaches three machines past a broken package, while nobody is logged in. Their builder is too small to rehearse.

import t from 'tap'
import { inOrder } from '../servers/lib/steps.ts'
import { failuresOf, summaryOf, Traffic } from '../updates/traffic.ts'
import { BUILDER_MIB, openScene, SYSTEM, URL } from './scene.ts'

const BOOT_ID = 'cat /proc/sys/kernel/random/boot_id'

t.setTimeout(0)
await t.test('on three servers', { timeout: 0 }, async t => {
  const { debian, schedule, ann, on, halted, told, messages, reported, balancer } = await openScene(
    t,
    [BUILDER_MIB, 1024, 1024],
    ['--quick'],
  )
  const all = command => Promise.all([0, 1, 2].map(index => on(index, command)))
  const before = await all(SYSTEM)
  let [release, broken] = ['', '']

  await inOrder(t, {
    async 'a real fix and a package that breaks the boot come in one night, and stop at the first machine'(
      t,
    ) {
      const boots = await all(BOOT_ID)
      debian.held.clear()
      broken = await debian.upload('broken')
      schedule.allowNight()
      await halted(0)
      t.match(await ann.type(['status']), {
        status: 1,
        text: /2 fixes wait:\n +openssl .*\n +dbus-broker .*CVE-2099-0001.*is halted/s,
      })
      t.strictSame(await all(SYSTEM), before)
      t.equal((await all(BOOT_ID)).filter(id => !boots.includes(id)).length, 1, 'one machine has restarted')
    },
    async 'the next night holds the broken one, and all machines come to run the fix, under requests'(t) {
      await using front = await balancer()
      const reads = new Traffic(front, { url: URL, eachMs: 5_000 })
      schedule.allowNight()
      // The alert of the broken release takes ten minutes, in which a fast host would have replaced it.
      await schedule.holdChecksUntil(told(/rolled back from version/))
      const message = await told(/All 3 machines run/)
      const asked = await reads.end()
      release = /All 3 machines run ([\d.]+\d)/.exec(message)[1]
      t.match(message, `openssl ${before[0].split(' ')[1]} → ${debian.fixed('libssl3t64')}, names CVE-`)
      t.notMatch(message, `→ ${broken}`)
      t.match(await told(/dbus-broker is held, and other fixes go on/), 'has failed on a machine')
      t.strictSame(await all(SYSTEM), Array(3).fill(`${release} ${debian.fixed('libssl3t64')}`))
      t.strictSame(failuresOf(asked), [], summaryOf(asked))
      t.equal(front.mostDown, 1, 'one machine at a time is out of service')
      t.comment((await messages()).join('\n--\n'))
    },
    async 'the next run makes no release, and knows the culprit'(t) {
      const since = Date.now()
      schedule.allowNight()
      const report = await reported('the next run', 1, ({ ranAt }) => ranAt > since)
      t.strictSame([report.release.version, report.failure], [release, undefined])
      t.match(
        await on(0, 'sudo journalctl -b -u orlop-builder'),
        'Nothing has changed, so there is no release.',
      )
      const { text } = await ann.type(['status'])
      t.comment(text)
      t.match(
        text,
        /dbus-broker is held at \S+ since .*, because \S+test1 has failed on a machine: release \S+ was halted/,
      )
      t.match(text, /1 fix waits:\n +dbus-broker .*CVE-2099-0001.*it is held/)
      t.equal(
        (await messages()).filter(one => one.includes('dbus-broker is held, and')).length,
        1,
        'one alert',
      )
    },
  })
})
