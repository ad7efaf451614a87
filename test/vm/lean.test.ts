// The lean boot of `orlop up` without KVM: it skips most devices and the login, and nothing that somebody needs.

import t from 'tap'
import { FILE_TIMEOUT_MS, restart, said, startMachine } from './lib/guest.ts'
import { openLaboratory, testImage } from './lib/image.ts'

const RULE = 'KERNEL=="tty42", SYMLINK+="mine"'

t.setTimeout(FILE_TIMEOUT_MS)

t.test('a lean machine', async t => {
  const { images } = await testImage()
  const disk = { base: images.raw, format: 'raw' } as const
  const credentials = { 'agetty.autologin': 'core', 'login.noauth': 'yes' }
  const machine = await startMachine(t, await openLaboratory(), { disk, isLean: true, credentials })
  if (machine.accelerator === 'kvm') return t.plan(0, 'only emulated machines are lean')
  await machine.waitBoot()
  const modeOf = (device: string) => said(machine, `sudo udevadm settle; stat -c '%a %G' ${device}`)

  t.equal(await said(machine, 'systemctl is-system-running --wait'), 'running')
  t.equal(await modeOf('/dev/tty42'), '600 root', 'udev has not heard of this one')
  t.equal(await modeOf('/dev/ptmx'), '666 tty')
  t.equal(await modeOf('-L /dev/disk/by-label/STATE'), '660 disk')
  t.equal(await modeOf('/dev/watchdog0'), '600 root', 'the driver of the watchdog is loaded')
  t.match(await said(machine, 'cat /sys/class/input/input*/name'), 'Power Button')
  t.equal(await said(machine, 'systemctl show -P ActiveState getty@tty1'), 'inactive')
  t.equal(await said(machine, 'systemctl --user is-system-running --wait'), 'running', 'a user has a systemd')

  const sessions = () => said(machine, 'loginctl list-sessions')
  await machine.console.waitFor('[press ENTER to login]', { timeoutMs: FILE_TIMEOUT_MS, from: 0 })
  t.notMatch(await sessions(), 'ttyS0')
  await machine.console.write('\r')
  await machine.console.waitFor('$ ', { timeoutMs: FILE_TIMEOUT_MS })
  t.match(await sessions(), 'ttyS0', 'Enter logs in on the console')

  await said(
    machine,
    `sudo mkdir -p /etc/udev/rules.d; echo '${RULE}' | sudo tee /etc/udev/rules.d/90-my.rules`,
  )
  await restart(machine)
  t.match(await modeOf('-L /dev/mine'), / tty$/, "a user's rule sees every device")
})
