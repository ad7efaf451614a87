// A machine of 2 GiB builds a real fix from an empty cache, with full compression, beside etcd and an app.

import t from 'tap'
import { Readme } from '../lib/readme.ts'
import { inOrder } from '../servers/lib/steps.ts'
import { openScene, SYSTEM, URL } from './scene.ts'

const ALIVE = `systemctl show -p InvocationID -p NRestarts etcd fleet mesh; docker inspect -f '{{.Id}} {{.State.StartedAt}}' $(docker ps -q | sort)`

t.setTimeout(0)
await t.test('on one server', { timeout: 0 }, async t => {
  const { site, debian, schedule, ann, servers, created, on, told, reported } = await openScene(t, [2048], [])

  await inOrder(t, {
    async 'the builder has two keys, which the update server cannot read'(t) {
      t.match(created, /core-01 .*; builds and serves the updates/)
      t.equal(await on(0, 'sudo ls /var/lib/orlop-builder/keys/private'), 'channel-1.key\nrelease-1.key')
      t.match(
        await on(0, 'sudo runuser -u updates -- ls /var/lib/orlop-builder/keys 2>&1 || :'),
        'Permission denied',
      )
    },
    async 'nothing is killed'(t) {
      // The machine must not restart before it has been looked at.
      await on(0, 'sudo locksmithctl lock test')
      const before = await on(0, ALIVE)
      debian.held.clear()
      await debian.publish()
      schedule.allowNight()
      const report = await reported(
        'a release',
        0,
        one => !one.running && Boolean(one.release ?? one.failure),
      )
      t.strictSame(report.failure, undefined)
      t.match(report.release.unrehearsed, 'it needs 1.5 GiB of free memory')
      t.equal(await on(0, ALIVE), before)
      t.equal((await site.visit(URL, servers[0])).body, 'hello\n')
      t.equal(await on(0, "sudo journalctl -k | grep -ci 'out of memory\\|oom-kill' || :"), '0')
      await on(0, 'while [ "$(systemctl is-active orlop-builder)" != inactive ]; do sleep 5; done')
      t.equal(await on(0, 'tail -n +2 /proc/swaps'), '', 'the swap file is gone')
      const run = await on(0, 'sudo journalctl -o short-iso -u orlop-builder | cut -c 12-200')
      t.comment(run)
      t.match(run, /Compressing the root file system: 1[0-4]\d\.\d MB/, 'a quick root has 200 MB')
      t.comment(await on(0, 'sudo sh -c "du -sm /var/lib/orlop-builder/* /var/lib/update-server"'))
    },
    async 'it updates from its own release'(t) {
      await on(0, 'sudo locksmithctl unlock test')
      const [, release] = /runs ([\d.]+\d)/.exec(await told(/The machine runs/))
      t.equal(await on(0, SYSTEM), `${release} ${debian.fixed('libssl3t64')}`)
      t.comment(
        await on(0, 'sudo journalctl -o cat -u update-engine -u update-engine-check --grep "were fetched"'),
      )
    },
    async 'the update of production.md builds the same system again, and makes no release'(t) {
      const page = new Readme(ann, 'docs/production.md')
      while (page.left[0].line !== 'orlop cluster update') page.left.shift()
      // The timer would take the run that is allowed for the command.
      await on(0, 'sudo systemctl stop orlop-builder.timer orlop-builder.service')
      schedule.allowNight()
      const said = await page.type(t, 'update')
      t.match(said, /The system is still that of .*which is up to date/s)
      t.notMatch(said, 'pam_unix')
    },
  })
})
