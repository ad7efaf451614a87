// Storage of a configuration against the real tools: the boot disk, disks that hold something, and interruptions.

import t from 'tap'
import { patience } from '../lib/pace.ts'
import { apply, asRoot, attach, JOURNAL } from './lib/disks.ts'
import { FILE_TIMEOUT_MS, machineFolder, restart, startMachine } from './lib/guest.ts'
import { openLaboratory, testImage } from './lib/image.ts'
import { makeTpm } from './lib/tpm.ts'

t.setTimeout(2 * FILE_TIMEOUT_MS)
const laboratory = await openLaboratory()
const { images } = await testImage({ quick: true })
const folder = await machineFolder(t)
const BOOT = '/dev/disk/by-id/coreos-boot-disk'
const [A, B, C, D] = ['a', 'b', 'c', 'd'].map(name => `/dev/disk/by-id/virtio-${name}`)

const config = (storage: string) => `variant: fcos\nversion: 1.5.0\nstorage: {${storage}}`
const FIRST = config(`
  disks: [{device: ${BOOT}, partitions: [{label: root, number: 4, size_mib: 2000, resize: true}, {label: var}, {label: own, size_mib: 200}]}],
  luks: [{name: own-data, device: /dev/disk/by-partlabel/own, discard: true, open_options: [--perf-no_read_workqueue]}],
  filesystems: [{device: /dev/disk/by-partlabel/var, format: xfs, path: /var, with_mount_unit: true},
    {device: /dev/mapper/own-data, format: btrfs, path: /srv/own, with_mount_unit: true}],
  files: [{path: /srv/own/a, contents: {inline: kept}}]`)
const disks = await attach(folder, ['a', 'b', 'c', 'd'], 64)
const machine = await startMachine(t, laboratory, {
  folder,
  disk: { base: images.raw, format: 'raw', sizeBytes: 4 * 1024 ** 3 },
  firmwareFiles: { 'opt/io.orlop/config': FIRST },
  extra: [
    ...disks.map(word => word.replace('serial=d', '$&,logical_block_size=4096,physical_block_size=4096')),
    ...(await (await makeTpm(t)).plug()),
  ],
})
await machine.waitBoot({ count: 1, timeoutMs: patience(400_000) })
const root = (script: string) => asRoot(machine, script)

async function run(storage: string, flag?: string): Promise<string> {
  const output = await apply(machine, config(storage), flag)
  t.comment(output)
  return output
}

await t.test('a partition at the end of the boot disk', async t => {
  await root('systemctl is-system-running --wait')
  t.comment(await root(JOURNAL))
  t.match(
    await root(`lsblk -rno PARTLABEL,SIZE ${BOOT}-part[67] | xargs`),
    /^STATE (2\.\dG) \1 own 200M 184M$/,
  )
  await restart(machine)
  t.equal(await root('cat /srv/own/a; systemctl --failed --no-legend'), 'kept')
  t.match(await root('cryptsetup status own-data'), /flags: +discards no_read_workqueue/)
  t.equal(await root('stat -c %a /etc/luks /etc/luks/*'), '700\n400')
})

await t.test('one refusal keeps all disks as they are', async t => {
  await root(
    `echo -e 'label: gpt\\nsize=40M,name=old' | sfdisk -q ${A}; udevadm settle; mkfs.ext4 -q -L OLD ${A}-part1`,
  )
  const sums = `cksum ${A} ${B}; sfdisk --dump ${BOOT}`
  const before = await root(sums)
  const blank = `{device: ${B}, partitions: [{label: fresh}]}`
  for (const [disk, rest, line] of [
    [`{device: ${BOOT}, wipe_table: true}`, '', 'is the boot disk, and is never wiped'],
    [`{device: ${BOOT}, partitions: [{label: late, size_mib: 100}]}`, '', 'partition late does not fit'],
    [`{device: ${A}, partitions: [{number: 1, label: new}]}`, '', 'does not have the label new'],
    ['', `raid: [{name: r, level: 1, devices: [${A}-part1, ${B}-part1]}]`, 'holds ext4 labelled OLD'],
    ['', `luks: [{name: l, device: ${BOOT}-part4, wipe_volume: true}]`, "the system's partition ROOT-B"],
    ['', `luks: [{name: own-data, device: ${BOOT}-part7, key_file: {inline: wrong}}]`, 'does not open it'],
    ['', `luks: [{name: own-data, device: ${BOOT}-part7, wipe_volume: true}]`, 'is in use at'],
    [
      '',
      'filesystems: [{device: /dev/disk/by-partlabel/fresh, format: xfs}]',
      'has 62 MiB, and xfs needs 300',
    ],
    ['', 'filesystems: [{device: /dev/vdx, format: ext4}]', '/dev/vdx did not appear'],
  ])
    t.match(
      await run(`disks: [${blank}, ${disk}], ${rest}`),
      new RegExp(`error: .*${line}.*\n.* 1 failed$`),
      line,
    )
  const esp = `filesystems: [{device: ${BOOT}-part2, format: ext4, wipe_filesystem: true}]`
  t.match(await run(esp), "is the system's partition ESP, and is never wiped")
  t.equal(await root(sums), before)
})

await t.test('a partition grows with its data, and a wipe acts once', async t => {
  const seen = () => root(`udevadm settle; lsblk -rno PARTLABEL,SIZE,LABEL ${A}-part* | xargs`)
  await run(`disks: [{device: ${A}, partitions: [{label: old, size_mib: 0, resize: true}]}]`)
  t.equal(await seen(), 'old 62M OLD')
  const wipe = (device = A, size = 20) =>
    `disks: [{device: ${device}, wipe_table: true, partitions: [{label: new, size_mib: ${size}}]}]`
  t.match(await run(wipe(), '--dry-run'), 'DESTROYS partition 1 (old, 62 MiB) with ext4 labelled OLD')
  t.equal(await seen(), 'old 62M OLD')
  await run(wipe())
  t.equal(await seen(), 'new 20M')
  await root(`mkfs.ext4 -q -L MINE ${A}-part1`)
  t.match(await run(wipe(await root(`readlink -f ${A}`), 10)), 'cannot shrink to 10 MiB')
  t.equal(await seen(), 'new 20M MINE')
  await run(
    `disks: [{device: ${A}, partitions: [{number: 1, should_exist: false, wipe_partition_entry: true}, {label: b}]}]`,
  )
  t.equal(await seen(), 'b 62M MINE', 'a partition at the old start has the old data')
})

/** Kills the configuration after each kind of write, the first time that it comes. */
const INTERRUPTER = `#!/bin/bash
PATH=/usr/sbin:/usr/bin \${0##*/} "$@" || exit
write=$(grep -oE -- 'wipefs.*|--delete \\S+|never /dev/\\w+|-N 1 \\S+|--create|luksFormat|--tpm2-device|luksRemoveKey|mkfs' <<< "$0 $*") || exit 0
grep -qsxF -- "$write" /run/cuts && exit
echo "$write" >> /run/cuts
kill -KILL $PPID`
const RUNS_MAX = 20

await t.test('an interruption after each write, on used disks with sectors of both sizes', async t => {
  const stack = `
    disks: [{device: ${C}, wipe_table: true, partitions: [{label: c, size_mib: 40}]}, {device: ${D}, wipe_table: true, partitions: [{label: d, size_mib: 40}]}],
    raid: [{name: cut, level: mirror, devices: [${C}-part1, /dev/disk/by-partlabel/d]}],
    luks: [{name: cut, device: /dev/md/cut, wipe_volume: true, clevis: {tpm2: true}}],
    filesystems: [{device: /dev/mapper/cut, format: ext4, wipe_filesystem: true, path: /mnt/cut, with_mount_unit: true}]`
  await root(`mkfs.ext4 -q ${D}; echo -e 'label: gpt\\n,' | sfdisk -q ${C}; udevadm settle
    mdadm -q --create /dev/md/former --run --level 1 -n 2 ${C}-part1 missing
    mkdir /opt/cut; cd /opt/cut; cat > tool <<'END'\n${INTERRUPTER}\nEND
    chmod +x tool; for name in wipefs sfdisk mdadm cryptsetup systemd-cryptenroll mkfs.ext4; do ln -s tool $name; done`)
  await run(stack, '--dry-run')
  let output = ''
  for (let runs = 0; runs < RUNS_MAX && !output.includes('applied butane'); runs++)
    output =
      await root(`{ udevadm settle; cryptsetup close cut; udevadm settle; mdadm --stop /dev/md/cut; } &> /dev/null
      PATH=/opt/cut:$PATH coreos-cloudinit --from-file /run/config`)
  const cuts = await root('cat /run/cuts')
  t.comment(`interrupted after:\n${cuts}`)
  t.match(cuts, /wipefs.*--delete.*-N.*--create.*luksFormat.*tpm2.*luksRemoveKey.*mkfs/s)
  t.match(output, /0 failed$/)
  await root('echo whole > /mnt/cut/a')
  await restart(machine)
  t.match(await run(`${stack}, `), /0 failed$/)
  t.match(await root('cat /mnt/cut/a; systemd-cryptenroll /dev/md/cut'), /^whole\nSLOT TYPE\n +\d tpm2$/)
})
