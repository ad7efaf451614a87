// A machine of the first release, whose image had no agent, takes a release of this checkout by `orlop push`. Its disk, its
// boot loader and its grub.cfg are those of then, and what people have stored on it stays.

import { execFile } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { patience } from '../lib/pace.ts'
import { layReleased, releasedIsMissing } from '../lib/released.ts'
import { FILE_TIMEOUT_MS } from './lib/guest.ts'
import { keepMachines } from './lib/keeper.ts'
import { Orlop } from './lib/orlop.ts'

const UP_MS = 900_000
const run = promisify(execFile)

t.setTimeout(2 * FILE_TIMEOUT_MS)
t.test('a machine of the first release takes the next one', { skip: releasedIsMissing }, async t => {
  const home = await mkdtemp(join(tmpdir(), 'orlop-old-'))
  const machines = join(home, 'machines')
  const keeper = keepMachines(machines)
  t.teardown(async () => {
    await keeper.end()
    await rm(home, { recursive: true, force: true })
  })
  process.env.ORLOP_KEYS = join(home, 'keys')
  const releases = join(home, 'releases')
  const old = await layReleased(join(home, 'old'))
  await run(process.execPath, [join(old, 'build/cli/main.ts'), 'up', 'core-01', '--instances', '1'], {
    env: { ...process.env, ORLOP_HOME: machines, ORLOP_OUT: join(old, 'out') },
    timeout: patience(UP_MS),
  })

  const orlop = new Orlop(machines)
  const version = async () =>
    /VERSION_ID="?([^"\s]+)/.exec((await orlop.run('ssh', 'core-01', '--', 'cat /etc/os-release')).text)?.[1]
  t.equal(await version(), '0.1.0')
  t.match(await orlop.said('core-01', 'ls /usr/bin/update_engine || true'), /No such file/)
  await orlop.said('core-01', 'etcdctl set /message kept && echo kept > note')

  const made = /release (\S+),/.exec(await orlop.shown('release', '--out', releases))[1]
  const pushed = await orlop.shown('push', 'core-01', '--release', releases)
  t.match(pushed, `core-01 has installed ${made}`)
  await orlop.run('ssh', 'core-01', '--', 'sudo systemctl reboot')
  await orlop.until('the new version runs', async () => (await version()) === made)
  t.match(await orlop.said('core-01', 'systemctl is-system-running --wait'), 'running')
  // A slow member that is still loading its v3 API makes etcdctl warn.
  t.match(await orlop.said('core-01', 'cat note; etcdctl get /message 2>/dev/null'), /kept\s+kept/)
  t.match(await orlop.said('core-01', 'slotctl status'), /slot b +good/)

  const next = /release (\S+),/.exec(await orlop.shown('release', '--out', releases))[1]
  t.match(await orlop.shown('push', 'core-01', '--release', releases), `core-01 has installed ${next}`)
})
