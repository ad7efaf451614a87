// Containers and their volumes pass between the runc of release 9600a615 and that of Debian's testing, in both directions.

import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { LOADERS_COMMAND, loadersOf } from '../../build/cluster/loaders.ts'
import { readLock } from '../../build/deb/host/repository.ts'
import { layReleased, releasedIsMissing } from '../lib/released.ts'
import { checkPair, createPair, runcOf } from './lib/containers.ts'
import { FILE_TIMEOUT_MS, machineFolder, startMachine } from './lib/guest.ts'
import { openLaboratory, ROOT } from './lib/image.ts'
import { Releases } from './lib/releases.ts'
import { asRoot, BOOT_MS, once, reboot } from './lib/shell.ts'

const HEALTHY = once('test -e /run/orlop/boot-complete')

t.setTimeout(2 * FILE_TIMEOUT_MS)
t.test('an update from 9600a615, and a fall-back to it', { skip: releasedIsMissing }, async t => {
  const work = await machineFolder(t)
  const keys = join(work, 'keys')
  const old = await layReleased(join(work, 'old'), '9600a615')
  const { stdout } = await promisify(execFile)(
    process.execPath,
    [join(old, 'build/cli/main.ts'), 'build', '--quick', '--json'],
    { env: { ...process.env, ORLOP_KEYS: keys, ORLOP_OUT: join(work, 'out') } },
  )
  const disk = { base: JSON.parse(stdout).images.raw, format: 'raw' }
  const machine = await startMachine(t, await openLaboratory(), { disk })
  const releases = await Releases.open(join(work, 'releases'), keys)
  t.teardown(() => releases.close())
  await Promise.all([machine.waitBoot({ timeoutMs: BOOT_MS }), releases.offer('86.0.0')])
  const lock = await readLock(ROOT)
  const locked = lock.packages.find(({ name }) => name === 'runc')!
  const [oldRunc, newRunc] = ['1.1.15', /^[\d.]+/.exec(locked.version)![0]]
  t.not(newRunc, oldRunc)

  t.equal(await runcOf(machine), oldRunc, `9600a615 has runc ${oldRunc}`)
  const loaders = await asRoot(machine, `${HEALTHY} > /dev/null; ${LOADERS_COMMAND} | sort -u`)
  t.equal(`${loaders}\n`, loadersOf(lock), 'and names its boot loader to `status`')
  const before = await createPair(machine, 'before', 8081)
  await checkPair(t, machine, before, 1)

  await releases.update(machine)
  await reboot(machine)
  t.equal(await runcOf(machine), newRunc, `the update has runc ${newRunc}`)
  await checkPair(t, machine, before, 2)
  const after = await createPair(machine, 'after', 8082)
  await checkPair(t, machine, after, 1)

  await reboot(machine, `${HEALTHY}; slotctl set-active a && systemctl reboot`)
  t.equal(await runcOf(machine), oldRunc, `the fall-back has runc ${oldRunc}`)
  await checkPair(t, machine, before, 3)
  await checkPair(t, machine, after, 2)
  t.equal(await asRoot(machine, 'systemctl is-system-running --wait'), 'running')
})
