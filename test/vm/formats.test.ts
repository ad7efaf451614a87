// The image for VirtualBox and VMware, on the controller and card that VirtualBox gives a machine, with little memory; and the box
// of Vagrant, which lets in whoever has the key that everybody has.

import { chmod, copyFile } from 'node:fs/promises'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { Machine } from '../../build/vm/machine/host/machine.ts'
import { Ssh } from '../../build/vm/machine/host/ssh.ts'
import { SSH_FILES } from '../../build/vm/machine/ssh-arguments.ts'
import { openArchive } from '../kits/lib/archive.ts'
import { checkHealthy } from './lib/checks.ts'
import { FILE_TIMEOUT_MS, machineFolder, said, startMachine } from './lib/guest.ts'
import { openLaboratory, ROOT, testImage } from './lib/image.ts'

t.setTimeout(FILE_TIMEOUT_MS)

/** `HARDWARE` names the devices that VirtualBox takes from the image's OVF. */
const HARDWARE = { diskBus: 'ahci', networkCard: 'e1000' } as const
const SSH_PORT = 22
const laboratory = await openLaboratory()

/** The machine as Vagrant reaches it. */
async function vagrantOf(t: Test, machine: Machine): Promise<Ssh> {
  const folder = await machineFolder(t)
  const key = join(folder, SSH_FILES.key)
  await copyFile(join(ROOT, 'test/vm/lib/vagrant.key'), key)
  await chmod(key, 0o600)
  return new Ssh(folder, laboratory.host.programs, { user: 'core', port: machine.ports.get(SSH_PORT)! })
}

t.test('a VMDK on AHCI with e1000 and 512 MiB', async t => {
  const { images } = await testImage({ formats: ['vmdk'] })
  const disk = { base: images.vmdk!, format: 'vmdk' } as const
  const machine = await startMachine(t, laboratory, { disk, ...HARDWARE, memoryMiB: 512 })
  t.match(await machine.waitBoot(), { slot: 'a', tries: 2, rooted: true })
  t.ok(Number(await said(machine, "awk '/MemTotal/ {print $2}' /proc/meminfo")) < 512 * 1024)
  t.match(await said(machine, 'readlink -f /run/orlop/dev/root-a'), '/dev/sd')
  t.match(await said(machine, 'readlink /sys/class/net/e*/device/driver'), /e1000$/)
  await checkHealthy(t, machine)
  const { code, stderr } = await (await vagrantOf(t, machine)).exec('true')
  t.match({ code, stderr }, { code: 255, stderr: /Permission denied \(publickey\)/ }, 'the key of Vagrant')
  await machine.close()
})

t.test('the box of Vagrant for VirtualBox', async t => {
  const { kits } = await testImage({ kits: ['vagrant'] })
  const box = kits.vagrant!.find(path => path.endsWith('orlop-virtualbox.box'))!
  const { folder } = await openArchive(t, box)
  const disk = { base: join(folder, 'box-disk001.vmdk'), format: 'vmdk' } as const
  const machine = await startMachine(t, laboratory, { disk, ...HARDWARE })
  await machine.waitBoot({ ssh: false })
  const vagrant = await vagrantOf(t, machine)
  await vagrant.waitReady(FILE_TIMEOUT_MS)
  t.equal((await vagrant.output('whoami; sudo whoami')).trim(), 'core\nroot')
})
