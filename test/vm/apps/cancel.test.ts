// The rollback of a start whose container ignores SIGTERM, as a program does that is process 1 and has no handler.

import t from 'tap'
import { keptSingle } from '../lib/kept.ts'
import { Lab } from './lab.ts'

const MACHINE = 'core-01'

t.setTimeout(0)
await t.test('on one machine', { timeout: 0 }, async t => {
  const { orlop } = await keptSingle(t)
  const lab = await Lab.open(orlop.home)
  await lab.untilListed([MACHINE])
  const write = (check: string) => {
    const healthcheck = { test: ['CMD', check], interval: '1s', start_period: '1h' }
    const web = { image: 'busybox', command: ['sleep', '9999'], healthcheck, stop_grace_period: '2s' }
    return lab.write({ 'deaf/compose.yaml': JSON.stringify({ services: { web } }) })
  }
  const containers = () => lab.script(MACHINE, "docker ps --format '{{.Names}}' -f name=deaf | sort")
  await write('true')
  t.match(await lab.shown('deploy', '--yes', 'deaf/compose.yaml'), /^0 /)
  await write('false')
  t.match(await lab.shown('deploy', '--yes', '--no-block', 'deaf/compose.yaml'), /^0 /)
  await orlop.until('the new container', async () => (await containers()).includes('.r2.'))

  t.match(await lab.shown('rollback', '--yes', 'deaf'), /^0 /)
  await orlop.until('its end', async () => (await containers()) === 'deaf.web.r1.1\n')
  const journal = await lab.script(MACHINE, "journalctl --sync; journalctl -o cat -u 'deaf.web.r2@*'")
  t.match(journal, /Starting/)
  t.notMatch(journal, /timed out/, "it ends after its grace period, and not by systemd's timeout")
})
