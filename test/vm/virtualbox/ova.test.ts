// The OVA in the real VirtualBox, as docs/vagrant.md has it typed: imported, given a config drive, booted, and logged in to.
// VirtualBox emulates the processor, so the boot takes an hour of one core.

import { copyFile, mkdir, readFile, writeFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import t from 'tap'
import { typed } from '../../lib/manual.ts'
import { patience } from '../../lib/pace.ts'
import { openLaboratory, testImage } from '../lib/image.ts'
import { unpackVirtualBox } from './lib/packages.ts'
import { HOME, VirtualBox } from './lib/virtualbox.ts'

const BOOT_MS_MAX = patience(120 * 60_000)
const CONSOLE = 'console.log'
const SSH_CONFIG = 'StrictHostKeyChecking accept-new\nBatchMode yes\n'

t.setTimeout(0)
const unpacked = await unpackVirtualBox(await openLaboratory())
const skip = unpacked.kind === 'missing' && unpacked.reason

t.test('the OVA boots, and SSH runs a command through the NAT', { skip, timeout: 0 }, async t => {
  if (unpacked.kind === 'missing') return
  t.comment(`VirtualBox ${unpacked.version}`)
  const [ova] = (await testImage({ kits: ['ova'] })).kits.ova!
  const host = await VirtualBox.open(t, unpacked.root)
  await mkdir(join(host.folder, 'out'))
  await copyFile(ova!, join(host.folder, 'out', basename(ova!)))
  await host.type("ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519")
  await writeFile(join(host.folder, '.ssh/config'), SSH_CONFIG, { mode: 0o600 })
  const key = await readFile(join(host.folder, '.ssh/id_ed25519.pub'), 'utf8')
  await writeFile(
    join(host.folder, 'user-data'),
    `#cloud-config\nhostname: boxed\nssh_authorized_keys:\n  - ${key}`,
  )
  await host.type('mkdir -p drive/openstack/latest && cp user-data drive/openstack/latest/user_data')
  await host.type(typed('sources.md', 'genisoimage -R -V config-2'))

  const imported = await host.type(typed('vagrant.md', 'VBoxManage import'))
  t.match(imported.stdout, 'Successfully imported the appliance')
  t.notMatch(imported.stderr, /warning/i)
  t.has(await host.settings('orlop'), {
    cpus: '2',
    memory: '1024',
    longmode: 'on',
    ioapic: 'on',
    rtcuseutc: 'on',
    storagecontrollertype0: 'IntelAhci',
    nic1: 'nat',
  })
  await host.type(typed('vagrant.md', 'VBoxManage storageattach'))
  await host.type(typed('vagrant.md', 'VBoxManage modifyvm'))

  // A second processor and 28 empty ports would only prolong the emulation.
  await host.manage('modifyvm', 'orlop', '--cpus', '1')
  await host.manage('storagectl', 'orlop', '--name', 'SATA', '--portcount', '2')
  await host.manage(
    'modifyvm',
    'orlop',
    '--uart1',
    '0x3F8',
    '4',
    '--uart-mode1',
    'file',
    `${HOME}/${CONSOLE}`,
  )
  await host.start('orlop')
  const markers = await host.untilMarker('orlop', CONSOLE, 'complete', BOOT_MS_MAX)
  t.strictSame(
    markers.flatMap(({ kind }) => (kind === 'login' ? [] : kind)),
    ['grub', 'initrd', 'complete'],
    'the first boot is complete',
  )

  const login = typed('vagrant.md', 'ssh -p 2222')
  const asked =
    'hostname; cat /sys/class/dmi/id/product_name; echo $SSH_CLIENT | cut -d" " -f1; systemctl --failed --no-legend'
  const { stdout } = await host.type(`${login} '${asked}'`)
  t.comment(`${login}:\n${stdout}`)
  t.equal(stdout, 'boxed\nVirtualBox\n10.0.2.2\n', 'the config drive is applied, and no unit has failed')
})
