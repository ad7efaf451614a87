// A machine of release 6acda97, with the keys that its builder made, updates itself from the server of this checkout.

import { execFile } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { DemoServer } from '../demo/server.ts'
import { layReleased, releasedIsMissing } from '../lib/released.ts'
import { FILE_TIMEOUT_MS, startMachine } from './lib/guest.ts'
import { openLaboratory } from './lib/image.ts'
import { Releases } from './lib/releases.ts'
import { asRoot, BOOT_MS, once, reboot } from './lib/shell.ts'

const [OLD, NEW] = ['0.1.0', '0.2.0']
const HEALTHY = once('test -e /run/orlop/boot-complete')
const INTACT = `systemctl is-system-running --wait; ${once('ETCDCTL_API=2 etcdctl get /message')}`
/** Has the machine's own timer elapse now. */
const TIMER = `mkdir -p /run/systemd/system/update-engine.timer.d
  printf '[Timer]\\nOnActiveSec=1\\nRandomizedDelaySec=0\\n' > /run/systemd/system/update-engine.timer.d/now.conf
  ${HEALTHY}; systemctl daemon-reload; systemctl restart update-engine.timer`

t.setTimeout(2 * FILE_TIMEOUT_MS)
t.test('a machine of 6acda97 updates itself, and can be put back', { skip: releasedIsMissing }, async t => {
  const work = await mkdtemp(join(tmpdir(), 'orlop-released-'))
  t.teardown(() => rm(work, { recursive: true, force: true }))
  const [keys, out] = [join(work, 'keys'), join(work, 'out')]
  const old = await layReleased(join(work, 'old'), '6acda97')
  const { stdout } = await promisify(execFile)(
    process.execPath,
    [join(old, 'build/cli/main.ts'), 'build', '--quick', '--json'],
    {
      env: { ...process.env, ORLOP_KEYS: keys, ORLOP_OUT: out },
    },
  )
  const disk = { base: JSON.parse(stdout).images.raw, format: 'raw' }
  const machine = await startMachine(t, await openLaboratory(), { disk })
  const releases = await Releases.open(join(work, 'releases'), keys)
  t.teardown(() => releases.close())
  await releases.offer(NEW)
  const server = await DemoServer.start(join(work, 'server'), releases.folder)
  t.teardown(() => server.close())
  await machine.waitBoot({ timeoutMs: BOOT_MS })
  const sh = (script: string) => asRoot(machine, script)
  const version = () => sh('. /etc/os-release; echo $VERSION_ID')
  const verdict = () => sh(`${TIMER}; ${once(`grep -o '"reason":"[^"]\\+"' /run/update_engine/status.json`)}`)

  t.equal(await version(), OLD)
  t.notMatch(await sh('update_engine_client -help'), /-scheduled/, 'this is the old agent')
  await sh(`mkdir -p /etc/coreos; echo SERVER=${server.forMachines} > /etc/coreos/update.conf
    systemctl enable --now etcd; etcdctl set /message kept; ${HEALTHY}; update_engine_client -update`)
  await server.targetWhenFound(NEW)
  await reboot(machine, TIMER)
  t.equal(await version(), NEW)
  t.match(await verdict(), `it runs version ${NEW}`)
  t.equal(await sh(INTACT), 'running\nkept')
  const { history, state } = await server.machine('')
  t.equal(state, 'current')
  t.comment(
    history
      .map(({ text }) => text)
      .toReversed()
      .join('; '),
  )

  await reboot(machine, 'slotctl set-active a && systemctl reboot')
  t.equal(await version(), OLD)
  await sh(`echo MIRROR=${releases.mirror} > /etc/coreos/update.conf`)
  const reason = await verdict()
  t.match(reason, /left by hand/, 'the old agent keeps away from the version too')
  t.comment(reason)
  t.equal(await sh(INTACT), 'running\nkept')
})
