// The image on a machine that starts only what Microsoft's keys vouch for, as computers are delivered.

import { join } from 'node:path'
import t from 'tap'
import { patience } from '../lib/pace.ts'
import { buildReleased, releasedIsMissing } from '../lib/released.ts'
import { checkHealthy } from './lib/checks.ts'
import { FILE_TIMEOUT_MS, machineFolder, said, startMachine } from './lib/guest.ts'
import { openLaboratory, testImage } from './lib/image.ts'
import { damageKernel, SECURE_MACHINE, withSecureBoot } from './lib/secure.ts'

t.setTimeout(FILE_TIMEOUT_MS)

/** From power on to a system that is whole, on one processor. */
const BOOT_MS = patience(240_000)
/** From a restart to what GRUB says of a kernel. */
const GRUB_MS = patience(120_000)

t.test('a machine with Secure Boot', async t => {
  const laboratory = withSecureBoot(await openLaboratory())
  const { images, version } = await testImage()
  const machine = await startMachine(t, laboratory, {
    disk: { base: images.raw, format: 'raw' },
    ...SECURE_MACHINE,
  })
  t.match(await machine.waitBoot({ timeoutMs: BOOT_MS }), { slot: 'a', tries: 2, rooted: true, version })

  await t.test('is healthy, and its kernel is locked down', async t => {
    t.match(await said(machine, 'cat /sys/kernel/security/lockdown'), '[integrity]')
    await checkHealthy(t, machine)
  })

  await t.test('refuses a kernel with one byte changed', async t => {
    await damageKernel(machine)
    const from = machine.console.mark()
    await machine.ssh.exec('sudo systemctl reboot')
    await machine.console.waitFor('bad shim signature', { from, timeoutMs: GRUB_MS })
    await t.resolves(
      machine.console.waitFor('ORLOP: grub can not load slot=a', { timeoutMs: GRUB_MS }),
      'GRUB refuses the slot',
    )
  })
})

t.test(
  'the firmware refuses the first release, whose GRUB nobody signed',
  { skip: releasedIsMissing },
  async t => {
    const base = await buildReleased(join(await machineFolder(t), 'released'))
    const machine = await startMachine(t, withSecureBoot(await openLaboratory()), {
      disk: { base, format: 'raw' },
      ...SECURE_MACHINE,
    })
    await machine.console.waitFor('Access Denied', { timeoutMs: GRUB_MS })
    t.strictSame(machine.boots, [])
  },
)
