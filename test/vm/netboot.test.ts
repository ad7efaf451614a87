// Kernel and initrd of --format pxe, in machines whose disk is empty.

import { truncate, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { Machine } from '../../build/vm/machine/host/machine.ts'
import { patience } from '../lib/pace.ts'
import { checkRoot } from './lib/checks.ts'
import { FILE_TIMEOUT_MS, machineFolder, said, startMachine } from './lib/guest.ts'
import { openLaboratory, testImage } from './lib/image.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const BOOT_MS = patience(240_000)
const MIB = 1 << 20

const laboratory = await openLaboratory()
const [vmlinuz = '', initrd = ''] = (await testImage({ kits: ['pxe'] })).kits.pxe!

async function startFromNetwork(t: Test, words: string): Promise<Machine> {
  const folder = await machineFolder(t)
  const disk = join(folder, 'empty.raw')
  await writeFile(disk, '')
  await truncate(disk, MIB)
  const commandLine = `console=ttyS0,115200n8 panic=60 quiet loglevel=4 ro ${words}`
  return await startMachine(t, laboratory, {
    folder,
    disk: { file: disk, format: 'raw' },
    memoryMiB: 512,
    kernel: { image: vmlinuz, initrd, commandLine },
  })
}

t.test('a machine with 512 MiB runs from memory', async t => {
  const machine = await startFromNetwork(t, 'rootfstype=ramfs')
  await machine.console.waitFor('ORLOP: initrd slot=none root mounted', { timeoutMs: BOOT_MS })
  await machine.ssh.waitReady(BOOT_MS)
  t.equal(await said(machine, 'systemctl is-system-running --wait'), 'running')
  t.match(await said(machine, 'findmnt -no FSTYPE,TARGET /var'), /^tmpfs/)
  await checkRoot(t, machine)
  // Docker runs there too, and takes minutes: the root has a third of the memory.
  t.match(await said(machine, 'sudo ctr version'), /Server:\s+Version:/)
})

t.test('with too little room for the root, the console says what to do', async t => {
  const machine = await startFromNetwork(t, '')
  await machine.console.waitFor(/root is incomplete, \d+ of \d+ MiB: .*rootfstype=ramfs/, {
    timeoutMs: BOOT_MS,
  })
  t.notMatch(machine.console.boots, [{ rooted: true }])
})
