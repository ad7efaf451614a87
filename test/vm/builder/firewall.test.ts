// The builder's account behind the firewall. A night without a fix asks all that a night with one does (the mirror, the
// update server and etcd), and spares the hour of an emulated build.

import t from 'tap'
import { openScene } from './scene.ts'

t.setTimeout(0)
await t.test('a night on one server with the firewall on', { timeout: 0 }, async t => {
  const { schedule, ann, on, reported } = await openScene(t, [2048], ['--quick', '--firewall'])
  schedule.allowNight()
  const report = await reported('the night', 0, ({ hasRun, running }) => hasRun === true && !running)
  const run = await on(0, 'sudo journalctl -o cat -u orlop-builder')
  t.comment(run)
  t.strictSame(report.failure, undefined)
  t.match(run, 'Nothing has changed, so there is no release.')
  const { text } = await ann.type(['status'])
  t.match(text, /^firewall: on/m)
  t.match(text, 'No fix waits')
})
