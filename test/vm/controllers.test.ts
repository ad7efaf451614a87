// The initrd mounts the root from each disk controller that QEMU has, and q35 gets its hardware watchdog.

import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { open, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import { buildImage, buildSlot } from '../../build/host/image.ts'
import { readContent } from '../../build/rootfs/host/read-content.ts'
import { comma, cpuModel } from '../../build/vm/machine/arguments.ts'
import { chooseAccelerator } from '../../build/vm/machine/host/accelerator.ts'
import { convertTable, TABLE_BYTES } from '../../update-engine/install/large-table.ts'
import { encodeSlotConfig } from '../../update-engine/slots/slotcfg.ts'
import { patience } from '../lib/pace.ts'
import { FILE_TIMEOUT_MS, machineFolder, said, startMachine } from './lib/guest.ts'
import { openLaboratory, ROOT, testImage } from './lib/image.ts'
import { BOOT_MS } from './lib/shell.ts'

interface Controller {
  /** The values of `-device`. The last one gets the disk. */
  devices: string[]
  /** Why the kernel is started directly, and not by the BIOS and GRUB from this disk. */
  direct?: string
  /** Its sectors have 4096 bytes. */
  isLarge?: true
}

const SCSI = ['lsi53c895a', 'megasas', 'megasas-gen2', 'pvscsi', 'virtio-scsi-pci']
const NO_DRIVER = 'the BIOS has no driver for it'
const SLOW = 'the BIOS reads the kernel from it too slowly'
const NO_WRITE = 'the BIOS hangs on it before GRUB has counted the try'
const CONTROLLERS: Controller[] = [
  ...SCSI.map(name => ({ devices: [name, 'scsi-hd'] })),
  // Linux ignores a SAS disk without an address.
  { devices: ['mptsas1068', 'scsi-hd,wwn=0x5000000000000001'] },
  { devices: ['lsi53c810', 'scsi-hd'], direct: NO_DRIVER },
  { devices: ['am53c974', 'scsi-hd'], direct: NO_WRITE },
  { devices: ['dc390', 'scsi-hd'], direct: NO_WRITE },
  { devices: ['virtio-blk-pci'] },
  { devices: ['nvme,serial=orlop', 'nvme-ns'] },
  { devices: ['ich9-ahci,id=sata', 'ide-hd,bus=sata.0'] },
  // The board has this controller built in.
  { devices: ['ide-hd,bus=ide.0'] },
  { devices: ['qemu-xhci', 'usb-storage'] },
  { devices: ['usb-ehci', 'usb-bot', 'scsi-hd'], direct: SLOW },
  { devices: ['qemu-xhci', 'usb-uas', 'scsi-hd,scsi-id=0,lun=0'], direct: 'the BIOS finds no disk on it' },
  { devices: ['sdhci-pci', 'sd-card'], direct: SLOW },
  { devices: ['ufs', 'ufs-lu'], direct: NO_DRIVER, isLarge: true },
]

/** Storage devices of QEMU that no line above names. */
const EXCUSED: [names: RegExp, why: string][] = [
  [/^piix[34]-ide$/, "the board's own controller, which ide-hd is tried on; Linux has one driver for both"],
  [/^isa-ide$/, 'for boards without PCI'],
  [/^(floppy|isa-fdc)$/, 'too small for a system'],
  [/^(ide|scsi)-cd$/, 'a disc holds no installed system'],
  [
    /^(ide-cf|scsi-block|scsi-generic|nvme-subsys)$/,
    'not a controller; the guest uses the driver of one that is tried',
  ],
  [/^sd-card-spi$/, 'no PC has an SPI bus for it'],
  [/^(cxl-type3|nvdimm|virtio-pmem(-pci)?)$/, 'memory, from which no BIOS boots'],
  [/^(usb-mtp|virtio-9p-.*|vhost-user-fs-.*)$/, 'shares files, and has no blocks'],
  [/^vhost-(scsi|user-blk|user-scsi)/, 'the guest sees virtio-blk or virtio-scsi'],
  [/^virtio-(blk|scsi)-(device|pci-(non-)?transitional)$/, 'another form of a device that is tried'],
]

const MOUNTED = 'ORLOP: initrd slot=a root mounted'
/** The lines of GRUB, the initrd and the BIOS when they give up. */
const FAILED = /ORLOP: (grub can not|initrd failed).*\n|No bootable device/
const MOUNT_MS = patience(150_000)
const SIDE_BY_SIDE = 2

t.setTimeout(FILE_TIMEOUT_MS)
const laboratory = await openLaboratory()
const { cache, host } = laboratory
const accelerator = await chooseAccelerator(host.programs, cache.root, undefined)
const { images } = await testImage({ quick: true })
const work = await machineFolder(t)
const kernel = await slotKernel()

async function slotKernel(): Promise<{ image: string; initrd: string; commandLine: string }> {
  const slot = await buildSlot({ root: ROOT, cache, progress: silent, quick: true })
  const files = { image: join(work, 'vmlinuz'), initrd: join(work, 'initrd') }
  await writeFile(files.image, readContent(slot.vmlinuz))
  await writeFile(files.initrd, readContent(slot.initrd))
  const config = encodeSlotConfig({ ...slot, slot: 'a', verity: slot.root.verity })
  return { ...files, commandLine: /slotargs="(.*)"/.exec(config)![1]! }
}

/** A copy of the image with the partition table that the installer writes for sectors of 4096 bytes. */
async function withLargeTable(): Promise<string> {
  const copy = join(work, 'large.raw')
  await laboratory.tools.run('qemu-img', ['convert', '-f', 'raw', '-O', 'raw', images.raw, copy])
  await using file = await open(copy, 'r+')
  const { buffer: head } = await file.read(Buffer.alloc(TABLE_BYTES), 0, TABLE_BYTES, 0)
  const { patches } = convertTable(head, (await file.stat()).size)
  for (const { at, bytes } of patches) await file.write(bytes, 0, bytes.length, at)
  return copy
}

/** Boots until the root is mounted or the boot fails, and returns the console's text. */
async function boot({ devices, direct }: Controller, name: string, raw = images.raw): Promise<string> {
  const disk = join(work, `${name}.qcow2`)
  // The size of an SD card is a power of two.
  await laboratory.tools.run('qemu-img', ['create', '-q', '-f', 'qcow2', '-F', 'raw', '-b', raw, disk, '2G'])
  // biome-ignore format: each flag stands beside its value
  const { file, args, env } = host.programs.command('qemu-system-x86_64', [
    '-nodefaults', '-no-user-config', '-no-reboot', '-nographic', '-serial', 'stdio', '-m', '512',
    ...host.programs.dataFolders.flatMap(folder => ['-L', folder]),
    '-machine', 'pc', '-accel', accelerator, '-cpu', cpuModel(accelerator),
    '-drive', `if=none,id=disk,format=qcow2,cache=unsafe,file=${comma(disk)}`,
    ...devices.flatMap((device, at) => [
      '-device',
      at === devices.length - 1 ? `${device},drive=disk` : device,
    ]),
    ...(direct ? ['-kernel', kernel.image, '-initrd', kernel.initrd, '-append', kernel.commandLine] : []),
  ])
  const qemu = spawn(file, args, {
    env,
    stdio: ['ignore', 'pipe', 'pipe'],
    timeout: MOUNT_MS,
    killSignal: 'SIGKILL',
  })
  let text = ''
  for (const stream of [qemu.stdout, qemu.stderr])
    stream.on('data', bytes => {
      text += bytes
      if (text.includes(MOUNTED) || FAILED.test(text)) qemu.kill('SIGKILL')
    })
  await once(qemu, 'close')
  return text
}

t.test('each storage device of QEMU is tried or excused', async t => {
  const { file, args, env } = host.programs.command('qemu-system-x86_64', ['-device', 'help'])
  const { stdout } = await promisify(execFile)(file, args, { env })
  const section = stdout.split('\n\n').find(text => text.startsWith('Storage devices:')) ?? ''
  const listed = [...section.matchAll(/^name "([^"]+)"/gm)].map(([, name]) => name!)
  t.ok(listed.includes('nvme'), 'the list was read')
  const tried = CONTROLLERS.flatMap(({ devices }) => devices.map(device => device.split(',')[0]))
  t.strictSame(
    listed.filter(name => !tried.includes(name) && !EXCUSED.some(([names]) => names.test(name))),
    [],
  )
})

t.test('the root is mounted from each controller', async t => {
  t.jobs = SIDE_BY_SIDE
  for (const [index, controller] of CONTROLLERS.entries()) {
    const how = controller.direct ? `kernel started directly: ${controller.direct}` : 'by BIOS and GRUB'
    t.test(`${controller.devices.join(' + ')} (${how})`, async t => {
      const text = await boot(controller, String(index), controller.isLarge && (await withLargeTable()))
      t.ok(text.includes(MOUNTED), 'root mounted', { console: text.slice(-1500) })
    })
  }
})

t.test('the root of minimal is mounted from the default controller of Proxmox', async t => {
  const minimal = await buildImage({
    root: ROOT,
    out: work,
    cache,
    progress: silent,
    variant: 'minimal',
    quick: true,
  })
  const text = await boot({ devices: ['lsi53c895a', 'scsi-hd'] }, 'minimal', minimal.images.raw)
  t.ok(text.includes(MOUNTED), 'root mounted', { console: text.slice(-1500) })
})

t.test('on q35 the watchdog is that of the chipset', async t => {
  const machine = await startMachine(t, laboratory, {
    disk: { base: images.raw, format: 'raw' },
    // Our machines have a further watchdog on a card, which a plain q35 lacks.
    kernel: { ...kernel, commandLine: `${kernel.commandLine} module_blacklist=i6300esb` },
  })
  // `waitBoot` counts boots by the line of GRUB.
  await machine.console.waitFor('ORLOP: boot complete', { timeoutMs: BOOT_MS })
  await machine.ssh.waitReady(BOOT_MS)
  t.equal(await said(machine, 'cat /sys/class/watchdog/*/identity'), 'iTCO_wdt', 'and there is no softdog')
  const armed = 'until grep -qx active /sys/class/watchdog/watchdog0/state; do sleep 1; done; echo armed'
  t.equal(await said(machine, armed), 'armed')
})
