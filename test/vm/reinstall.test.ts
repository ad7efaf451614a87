// A machine is installed again, and its configuration finds the data on three disks: a partition on the boot disk, which
// has been enlarged, a partition behind one for /var, and one in an MBR.

import { execFile } from 'node:child_process'
import { truncate, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { attach, finish, JOURNAL } from './lib/disks.ts'
import { ONE_CPU } from './lib/encrypted.ts'
import { FILE_TIMEOUT_MS, machineFolder, startMachine } from './lib/guest.ts'
import { openLaboratory, testImage } from './lib/image.ts'
import { asRoot, BOOT_MS } from './lib/shell.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const GIB = 2 ** 30
const [GPT, MBR] = ['gpt', 'mbr'].map(name => `/dev/disk/by-id/virtio-${name}`)
const DISKS = {
  own: '{device: /dev/disk/by-id/coreos-boot-disk, partitions: [{label: own, size_mib: 200}]}',
  data: `{device: ${GPT}, wipe_table: true, partitions: [{label: var, size_mib: 200}, {label: data}]}`,
  old: `{device: ${MBR}, wipe_table: true, partitions: [{label: old}]}`,
}
const filesystem = (label, path = `/var/mnt/${label}`) =>
  `{device: /dev/disk/by-partlabel/${label}, format: ext4, path: ${path}, with_mount_unit: true}`
const butane = (labels, ...more) => `variant: fcos
version: 1.5.0
storage:
  disks: [${labels.map(label => DISKS[label])}]
  filesystems: [${[...more, ...labels.map(label => filesystem(label))]}]
`
const fill = folder => `head -c 1M /dev/urandom > ${folder}/rows && sha256sum < ${folder}/rows`
const format = device =>
  `udevadm settle; mkfs.ext4 -q ${device} && mount ${device} /mnt && ${fill('/mnt')} && umount /mnt`

t.test('no file system is lost', async t => {
  const laboratory = await openLaboratory()
  const { images, kits } = await testImage({ kits: ['pxe'], quick: true })
  const [image, initrd, pieces] = kits.pxe
  const folder = await machineFolder(t)
  const file = join(folder, 'disk.raw')
  const extra = await attach(folder, ['gpt', 'mbr'], 300)
  const start = more =>
    startMachine(t, laboratory, { ...ONE_CPU, folder, disk: { file, format: 'raw' }, extra, ...more })

  await promisify(execFile)('cp', ['--sparse=always', '--no-preserve=mode', images.raw, file])
  await truncate(file, 3 * GIB)
  let machine = await start({ firmwareFiles: { 'opt/io.orlop/config': butane(['own']) } })
  await machine.waitBoot({ count: 1, timeoutMs: BOOT_MS })
  const before = await asRoot(
    machine,
    `mountpoint -q /var/mnt/own && ${fill('/var/mnt/own')}
    printf 'label: gpt\\nsize=200M,name=var\\nname=data\\n' | sfdisk -q ${GPT}; ${format(`${GPT}-part2`)}
    mkfs.ext4 -q -L VAR ${GPT}-part1
    printf 'label: dos\\nstart=1M,size=100M\\n' | sfdisk -q ${MBR}; ${format(`${MBR}-part1`)}`,
  )
  t.match(before, /^(\w{64} {2}-\n?){3}$/, 'three disks have data')
  await finish(t, machine)

  await truncate(file, 4 * GIB)
  await writeFile(join(folder, 'config'), butane(Object.keys(DISKS), filesystem('var', '/var')))
  const commandLine = 'console=ttyS0,115200n8 panic=60 quiet ro rootfstype=ramfs'
  machine = await start({ kernel: { image, initrd, commandLine } })
  await machine.ssh.waitReady(BOOT_MS)
  await machine.ssh.copyIn(pieces, '/tmp/pieces')
  await machine.ssh.copyIn(join(folder, 'config'), '/tmp/config')
  const install = 'sudo orlop-install -d $(lsblk -no PKNAME /dev/disk/by-partlabel/own) --overwrite'
  const report = await machine.ssh.output(`${install} -f /tmp/pieces -c /tmp/config 2>&1`, {
    timeoutMs: BOOT_MS,
  })
  t.match(report, /keeps +own, 200 MiB/)
  await machine.quit()

  machine = await start({})
  await machine.waitBoot({ count: 1, timeoutMs: BOOT_MS })
  const sums = 'for name in own data old; do sha256sum < /var/mnt/$name/rows; done'
  t.comment(`${report}\n${await asRoot(machine, JOURNAL)}\n${before}`)
  t.equal(await asRoot(machine, 'systemctl is-system-running --wait'), 'running')
  t.equal(await asRoot(machine, sums), before)
  t.equal(await asRoot(machine, `lsblk -no LABEL ${GPT}-part1`), 'VAR', 'the ignored /var is still there')
  await finish(t, machine)
})
