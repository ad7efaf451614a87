// A disk with sectors of 4096 bytes: installed from memory, started by UEFI, grown and updated.

import { truncate, writeFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import { writeTailored } from '../../build/formats/host/tailor.ts'
import { readUserData } from '../../build/formats/host/user-data.ts'
import { buildWithParts } from '../../build/host/image.ts'
import { makeKits } from '../../build/kits/host/kits.ts'
import { serveFolder } from '../../build/release/host/serve.ts'
import { patience } from '../lib/pace.ts'
import { FILE_TIMEOUT_MS, machineFolder, restart, said, startMachine } from './lib/guest.ts'
import { openLaboratory, ROOT } from './lib/image.ts'
import { Releases } from './lib/releases.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const BOOT_MS = patience(300_000)
const INSTALL_MS = patience(400_000)
const GIB = 1 << 30
const NEXT = '93.0.0'
const LARGE_SECTORS = ['logical', 'physical'].flatMap(kind => ['-global', `nvme.${kind}_block_size=4096`])

const laboratory = await openLaboratory()
const out = process.env.ORLOP_OUT || join(ROOT, 'out')
const folder = await machineFolder(t)
const { parts, context } = await buildWithParts({
  root: ROOT,
  out,
  cache: laboratory.cache,
  progress: silent,
  quick: true,
})
// The installer copies OEM, so the boot below also shows that built-in user data acts.
await writeFile(join(folder, 'user-data'), '#cloud-config\nhostname: built-in\n')
const oem = [(await readUserData(join(folder, 'user-data'), t.fail)).file]
const own = { ...parts, out: join(out, 'configured'), name: 'sectors' }
const raw = await writeTailored({ ...own, format: 'raw', oem, isSecret: true }, context)
const [vmlinuz = '', initrd = '', pieces = ''] = (await makeKits(['pxe'], { ...own, raw }, context)).pxe!
const disk = { file: join(folder, 'disk.raw'), format: 'raw' } as const
await writeFile(disk.file, '')
await truncate(disk.file, 4 * GIB)
const hardware = { disk, diskBus: 'nvme', firmware: 'uefi', memoryMiB: 1536, extra: LARGE_SECTORS } as const

t.test('the installation', async t => {
  const server = await serveFolder(own.out)
  t.teardown(() => server.close())
  const commandLine = 'console=ttyS0,115200n8 panic=60 quiet loglevel=4 ro rootfstype=ramfs'
  const machine = await startMachine(t, laboratory, {
    ...hardware,
    kernel: { image: vmlinuz, initrd, commandLine },
  })
  await machine.ssh.waitReady(BOOT_MS)
  const type = (line: string) => machine.ssh.exec(`${line} 2>&1`, { timeoutMs: INSTALL_MS })
  const install = `orlop-install -d /dev/nvme0n1 -b ${server.url.replace('127.0.0.1', '10.0.2.2')}`
  const asBios = await type(`sudo unshare -m sh -c 'mount -t tmpfs none /sys/firmware; ${install}'`)
  t.equal(asBios.code, 1)
  t.match(asBios.stdout, /^orlop-install: \/dev\/nvme0n1 has sectors of 4096 bytes, which a BIOS .*UEFI.*\n$/)
  const { code, stdout } = await type(`sudo ${install}`)
  t.equal(code, 0, stdout)
  t.match(stdout, new RegExp(`by UEFI only.*${basename(pieces)}`, 's'))
})

t.test('its first start, and an update', async t => {
  const machine = await startMachine(t, laboratory, hardware)
  t.match(await machine.waitBoot({ timeoutMs: BOOT_MS }), { slot: 'a', tries: 2, rooted: true })
  t.equal(await said(machine, 'cat /sys/block/nvme0n1/queue/logical_block_size'), '4096')
  t.equal(await said(machine, 'systemctl is-system-running --wait || systemctl --failed'), 'running')
  t.equal(await said(machine, 'hostname'), 'built-in')
  t.ok(Number(await said(machine, 'df -B1 --output=size /var | tail -1')) > 2.5 * GIB, 'STATE has grown')
  t.notMatch(
    await said(machine, 'sudo dmesg'),
    /count of tries is on no disk|FAT-fs/,
    'GRUB has stored its count',
  )
  const slots = await said(machine, 'sudo slotctl status')
  t.comment(slots)
  t.match(slots, /^slot a +good/m)

  const releases = await Releases.open(join(folder, 'releases'))
  t.teardown(() => releases.close())
  await releases.offer(NEXT)
  await said(
    machine,
    `sudo mkdir -p /etc/coreos; echo MIRROR=${releases.mirror} | sudo tee /etc/coreos/update.conf`,
  )
  const update = await machine.ssh.exec('sudo update_engine_client -update 2>&1', { timeoutMs: INSTALL_MS })
  t.match(update.stdout, 'UPDATED_NEED_REBOOT')
  await restart(machine)
  t.match(machine.boots.at(-1), { slot: 'b', version: NEXT })
})
