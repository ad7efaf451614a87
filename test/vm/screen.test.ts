// A machine with a screen and no serial port, as VirtualBox imports it and as most PCs are.
// With ORLOP_SHOTS=FOLDER, a picture of each screen is kept there.

import { join } from 'node:path'
import t from 'tap'
import { qemuImg } from '../../build/vm/machine/host/disk.ts'
import { patience } from '../lib/pace.ts'
import { FILE_TIMEOUT_MS, machineFolder, said, startMachine } from './lib/guest.ts'
import { openLaboratory, testImage } from './lib/image.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const BOOT_MS = patience(300_000)
const SCREEN_SECONDS = Math.round(patience(60_000) / 1000)
const ADDRESS = '10.0.2.15'
const BAD = {
  'opt/io.orlop/config':
    '#cloud-config\nhostname: web\nwrite_files:\n  - path: /etc/app\n    permissions: r\\nw\n',
}
/** The backslash is the user's text, and no escape of agetty. */
const MISTAKE = /line 5.*error.*r\\+nw.*not applied/s

const withPort = await openLaboratory()
const { programs } = withPort.host
const noSerial = args => args.filter((word, at) => word !== '-serial' && args[at - 1] !== '-serial')
const command = (program, args) => programs.command(program, noSerial(args))
const withoutPort = { ...withPort, host: { ...withPort.host, programs: { ...programs, command } } }
const { images, kits } = await testImage({ quick: true, kits: ['iso'] })
const disk = { base: images.raw, format: 'raw' } as const
const SCREEN = ['-device', 'VGA']

/** The text on the screen, once it has these words. Rows are joined, because long lines wrap. */
async function screenWith(machine, words) {
  const wait = `until grep -qF '${words}' /dev/vcs1; do sleep 0.5; done`
  return await said(machine, `sudo timeout ${SCREEN_SECONDS} sh -c "${wait}"; sudo cat /dev/vcs1`)
}

async function shoot(machine, name) {
  if (!process.env.ORLOP_SHOTS) return
  await machine.qmp.execute('screendump', {
    filename: join(process.env.ORLOP_SHOTS, `${name}.png`),
    format: 'png',
  })
}

/** The end of the boot, by SSH: no marker comes without a serial port. */
async function checkBoot(t, machine) {
  await machine.ssh.waitReady(BOOT_MS)
  await said(machine, 'systemctl is-system-running --wait; true')
  t.equal(await said(machine, 'sudo cat /sys/class/tty/ttyS0/type'), '0', 'the kernel found no port')
  t.equal(await said(machine, 'systemctl is-active orlop-mark-good.service'), 'active')
  t.equal(await said(machine, 'journalctl --list-boots --quiet | wc -l'), '1', 'it never restarted')
  t.equal(
    await said(machine, 'systemctl --failed --plain --no-legend | cut -d" " -f1'),
    'coreos-cloudinit.service',
    'only the bad user-data fails',
  )
}

t.test('a disk', async t => {
  const machine = await startMachine(t, withoutPort, { disk, extra: SCREEN, firmwareFiles: BAD })
  await checkBoot(t, machine)
  t.match(await said(machine, 'sudo slotctl status'), /slot a +good +tries 3/)
  const screen = await screenWith(machine, ADDRESS)
  await shoot(machine, 'disk')
  t.match(screen, ADDRESS)
  t.match(screen, MISTAKE)
  t.match(screen, (await said(machine, 'ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub')).split(' ')[1])

  await said(machine, 'sudo ip address add 10.0.2.77/24 dev $(ls /sys/class/net | grep ^e) scope global')
  await said(machine, 'sudo ip address add 2001:db8::77/64 dev $(ls /sys/class/net | grep ^e) nodad')
  t.match(await screenWith(machine, '2001:db8::77'), '2001:db8::77', 'an address that comes later')
  await machine.close()
})

for (const firmware of ['bios', 'uefi'] as const)
  t.test(`a disc with ${firmware}`, async t => {
    const folder = await machineFolder(t)
    await qemuImg(folder, ['create', '-q', '-f', 'qcow2', 'empty.qcow2', '1G'], programs)
    const disc = `if=none,id=disc,file=${kits.iso[0]},format=raw,media=cdrom,readonly=on`
    const machine = await startMachine(t, withoutPort, {
      firmware,
      disk: { file: join(folder, 'empty.qcow2'), format: 'qcow2' },
      extra: [...SCREEN, '-drive', disc, '-device', 'ide-cd,drive=disc,bootindex=9'],
      firmwareFiles: BAD,
    })
    await checkBoot(t, machine)
    const screen = await screenWith(machine, ADDRESS)
    await shoot(machine, `disc-${firmware}`)
    t.match(screen, ADDRESS)
    t.match(screen, MISTAKE)
    t.match(screen, 'core@', 'the screen logs in by itself')
    await machine.close()
  })

t.test('a serial port that nobody watches takes nothing from the screen', async t => {
  const machine = await startMachine(t, withPort, { disk, extra: SCREEN, firmwareFiles: BAD })
  await machine.waitBoot({ timeoutMs: BOOT_MS })
  t.equal(await said(machine, 'cat /sys/class/tty/console/active'), 'tty0 ttyS0')
  const screen = await screenWith(machine, ADDRESS)
  t.match(screen, ADDRESS)
  t.match(screen, MISTAKE)
  await said(machine, 'sudo /usr/lib/orlop/on-screen try sh -c "echo said later >&2"')
  t.match(await screenWith(machine, 'said later'), 'said later')
  await machine.close()
})
