// Kernel arguments of a configuration: the first boot, a bad one on a machine with one slot, an update and a fall-back.

import t from 'tap'
import type { Machine } from '../../build/vm/machine/host/machine.ts'
import { patience } from '../lib/pace.ts'
import { asRoot, finish, JOURNAL } from './lib/disks.ts'
import { FILE_TIMEOUT_MS, machineFolder, restart, startMachine } from './lib/guest.ts'
import { openLaboratory, testImage } from './lib/image.ts'
import { Releases } from './lib/releases.ts'

t.setTimeout(FILE_TIMEOUT_MS)
const laboratory = await openLaboratory()
const { images } = await testImage({ quick: true })
const releases = await Releases.open(await machineFolder(t))
t.teardown(() => releases.close())
await releases.offer('90.0.0')
const folder = await machineFolder(t)

/** Boots until a boot is complete. */
async function start(added: string): Promise<Machine> {
  const config = `variant: flatcar
version: 1.1.0
kernel_arguments: {should_exist: [${added}], should_not_exist: [edd=off]}
systemd:
  units:
    - name: witness.service
      enabled: true
      contents: |
        [Unit]
        Before=orlop-health.service
        [Service]
        Type=oneshot
        ExecStart=/bin/sh -c 'cat /proc/cmdline >> /var/witness'
        [Install]
        WantedBy=multi-user.target
`
  const disk = { base: images.raw, format: 'raw' } as const
  const machine = await startMachine(t, laboratory, {
    folder,
    disk,
    firmwareFiles: { 'opt/io.orlop/config': config },
  })
  await machine.console.waitFor('ORLOP: boot complete', { timeoutMs: patience(600_000) })
  await machine.waitBoot({ count: machine.boots.length })
  return machine
}

const words = (machine: Machine, file = '/proc/cmdline') =>
  asRoot(machine, `grep -oE 'swappiness=\\S+|edd=off|rdinit\\S+|orlop.(slot|trial)=.' ${file} | xargs`)

await t.test('the first boot restarts once, before units start', async t => {
  const machine = await start('sysctl.vm.swappiness=7')
  t.equal(machine.boots.length, 2)
  await asRoot(machine, 'systemctl is-system-running --wait')
  t.equal(await words(machine, '/var/witness'), 'swappiness=7 orlop.slot=a orlop.trial=1')
  t.equal(await asRoot(machine, 'cat /proc/sys/vm/swappiness; systemctl --failed --no-legend'), '7')
  await finish(t, machine)
})

await t.test('an argument that keeps the machine from booting, an update, and a fall-back', async t => {
  const machine = await start('sysctl.vm.swappiness=9, rdinit=/nowhere')
  t.equal(machine.boots.length, 4, 'one boot asks for it, two panic')
  t.equal(await words(machine), 'swappiness=7 orlop.slot=a', 'it is undone')
  const journal = await asRoot(machine, JOURNAL)
  t.comment(journal)
  t.match(journal, /warning: the kernel arguments .*rdinit.* were undone/)

  await releases.update(machine)
  await restart(machine)
  t.equal(await words(machine), 'swappiness=7 orlop.slot=b', 'an update keeps the good ones, and not the bad')

  const edit = 'echo +sysctl.vm.swappiness=11 > /etc/orlop/kernel-arguments; slotctl kernel-arguments'
  t.match(await asRoot(machine, edit), /take effect at the next boot$/)
  await restart(machine, 'sudo slotctl mark-bad b && sudo systemctl reboot')
  t.equal(
    await words(machine),
    'edd=off swappiness=11 orlop.slot=a orlop.trial=1',
    'the old slot has the latest',
  )
  await finish(t, machine)
})
