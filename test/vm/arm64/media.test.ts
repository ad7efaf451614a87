// Other ways to start an arm64 machine: the disc and the network.

import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { ARCHITECTURES } from '#lib/architecture.ts'
import { qemuImg } from '../../../build/vm/machine/host/disk.ts'
import { openOriginals } from '../../compat/lib/programs.ts'
import { patience } from '../../lib/pace.ts'
import { FILE_TIMEOUT_MS, machineFolder, said, startMachine } from '../lib/guest.ts'
import { openLaboratory, testImage } from '../lib/image.ts'
import { Orlop } from '../lib/orlop.ts'

const BOOT_MS = patience(300_000)

t.setTimeout(FILE_TIMEOUT_MS)
const laboratory = await openLaboratory('arm64')
const { kits, version } = await testImage({ arch: 'arm64', kits: ['iso', 'pxe'] })

async function emptyDisk(folder) {
  await qemuImg(folder, ['create', '-q', '-f', 'qcow2', 'empty.qcow2', '4G'], laboratory.host.programs)
  return { file: join(folder, 'empty.qcow2'), format: 'qcow2' }
}

t.test('the disc starts, and finds no TPM', async t => {
  const extra = [
    ...['-drive', `if=none,id=disc,file=${kits.iso[0]},format=raw,media=cdrom,readonly=on`],
    ...['-device', 'virtio-scsi-pci', '-device', 'scsi-cd,drive=disc,bootindex=9'],
  ]
  const machine = await startMachine(t, laboratory, { disk: await emptyDisk(await machineFolder(t)), extra })
  await machine.console.waitFor(/core@\S+\$ /, { timeoutMs: BOOT_MS })
  await machine.ssh.waitReady(BOOT_MS)
  t.equal(await said(machine, 'uname -m'), 'aarch64')
  t.match(await said(machine, 'sudo orlop-install -d /dev/vda -y --encrypt tpm2 2>&1; true'), /no TPM 2\.0/)
  await machine.close()
})

t.test('a machine starts from the boot server', async t => {
  const [folder, mac] = [await machineFolder(t), '52:54:00:00:00:01']
  await writeFile(join(folder, 'machines.yml'), `machines:\n  - {mac: "${mac}", hostname: core-07}\n`)
  const words = ['--listen', '127.0.0.1:0', '--machines', join(folder, 'machines.yml'), '--image', version]
  const server = new Orlop(folder).open('pxe', '--arch', 'arm64', ...words)
  t.teardown(async () => {
    server.write('\x03')
    await server.ended
  })
  const [port] = /\d+(?=\/$)/.exec(await server.waitFor(/served at \S+:\d+\//, { timeoutMs: BOOT_MS }))
  const script = `http://10.0.2.2:${port}/boot.ipxe`
  const [file] = Object.values(ARCHITECTURES.arm64.pxeLoaders)
  // The firmware of this board offers no network boot, so QEMU hands it the iPXE that a TFTP server would.
  const extra = ['-kernel', (await openOriginals()).path(`usr/lib/ipxe/${file}`)]
  const machine = await startMachine(t, laboratory, {
    disk: await emptyDisk(folder),
    netboot: { script, mac },
    extra,
  })
  await machine.console.waitFor('ORLOP: initrd slot=none root mounted', { timeoutMs: BOOT_MS })
  await machine.ssh.waitReady(BOOT_MS)
  t.equal(
    await said(machine, 'systemctl is-system-running --wait; uname -m; hostname'),
    'running\naarch64\ncore-07',
  )
  await machine.close()
})
