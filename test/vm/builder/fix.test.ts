// A real fix of Debian reaches three machines while nobody is logged in. The builder has 2 GiB, and compresses fully.

import t from 'tap'
import { eventually, inOrder } from '../servers/lib/steps.ts'
import { failuresOf, summaryOf, Traffic } from '../updates/traffic.ts'
import { openScene, URL } from './scene.ts'

const MACHINES = [0, 1, 2]
const SYSTEM = `. /etc/os-release; echo $VERSION_ID $(jq -r '.packages[] | select(.name == "libssl3t64") | .versionInfo' /usr/share/orlop/*.spdx.json)`
/** An app that stays on the builder's machine, and would show a restart. */
const NEIGHBOUR = 'docker run -d --name neighbour --init busybox sleep 1000000'
const journal = (boot, words) => `sudo journalctl --no-pager -o short-iso -b ${boot} ${words}`

t.setTimeout(0)
await t.test('on three servers', { timeout: 0 }, async t => {
  const { debian, ann, created, on, told, messages, status, balancer } = await openScene(
    t,
    [2048, 1024, 1024],
    [],
  )
  const all = command => Promise.all(MACHINES.map(index => on(index, command)))
  let release = ''

  await inOrder(t, {
    async 'the machine with most memory builds, and has the keys but the root key'(t) {
      t.match(created, /core-01 .*; builds and serves the updates/)
      t.equal(await on(0, 'sudo ls /var/lib/orlop-builder/keys/private'), 'channel-1.key\nrelease-1.key')
      t.match(
        await on(0, 'sudo runuser -u updates -- ls /var/lib/orlop-builder/keys 2>&1 || :'),
        'Permission denied',
      )
      await on(0, NEIGHBOUR)
      await eventually('the first run', async () => (await status()).builder.hasRun)
      const { builder, waiting } = await status()
      t.strictSame([builder.failure, builder.release, waiting], [undefined, undefined, []])
    },
    async 'the mirror gains a fix, and all machines come to run it, one at a time, under requests'(t) {
      const [before] = await all(SYSTEM)
      await using front = await balancer()
      const reads = new Traffic(front, { url: URL, eachMs: 2_000 })
      debian.held.clear()
      await debian.publish()
      const message = await told(/All 3 machines run/)
      const asked = await reads.end()
      release = /All 3 machines run ([\d.]+\d)/.exec(message)[1]
      t.match(message, `openssl ${before.split(' ')[1]} → ${debian.fixed('libssl3t64')}, names CVE-`)
      t.strictSame(await all(SYSTEM), Array(3).fill(`${release} ${debian.fixed('libssl3t64')}`))
      t.strictSame(failuresOf(asked), [], summaryOf(asked))
      t.equal(front.mostDown, 1, 'one machine at a time is out of service')
      t.comment((await messages()).join('\n--\n'))
    },
    async 'etcd and the app beside the builder were not killed'(t) {
      const run = await on(0, journal(-1, '-u orlop-builder.service'))
      t.comment(run)
      t.match(run, /Compressing the root file system.*is offered, without a rehearsal: it needs 1\.5 GiB/s)
      t.equal(await on(0, `${journal(-1, '-k')} | grep -ci 'out of memory\\|oom-kill' || :`), '0')
      t.equal(await on(0, `${journal(-1, '-u etcd.service')} | grep -c 'Main process exited' || :`), '0')
      const [ended, offeredAt] = [
        await on(0, 'docker inspect -f {{.State.FinishedAt}} neighbour'),
        /^(\S+) .*is offered/m.exec(run)[1],
      ]
      t.ok(Date.parse(ended) > Date.parse(offeredAt), `the container ran until the restart, at ${ended}`)
      t.comment(await on(0, 'sudo du -sm /var/lib/orlop-builder/* /var/lib/update-server; cat /proc/swaps'))
    },
    async 'the next run makes no release'(t) {
      const since = Date.now()
      await eventually('the next run', async () => (await status()).builder.ranAt > since)
      const said = await ann.said('status')
      t.match(said, `Release ${release} was made`)
      t.match(said, 'No fix waits')
      t.match(
        await on(0, journal(0, '-u orlop-builder.service')),
        'Nothing has changed, so there is no release.',
      )
      t.equal((await on(0, 'sudo ls /var/lib/update-server/releases/install')).split('\n').length, 2)
    },
  })
})
