import t from 'tap'
import { remotesOf } from '../fetch.ts'
import { describeStep, stepJson } from '../plan/describe.ts'
import type { Plan } from '../plan/plan.ts'
import { compileIgnition } from './compile.ts'
import { emitPlan } from './emit.ts'

const butane = (text: string) => compileIgnition(`variant: fcos\nversion: 1.5.0\n${text}`, 'butane')
const plain = ({ steps }: Plan) => steps.map(({ origin: _, ...step }) => step)
const partitionsOf = ({ steps }: Plan) =>
  steps.flatMap(step => (step.kind === 'partitions' ? step.partitions : []))

t.test('all keys survive a conversion, and no key of a volume is shown', async t => {
  const guid = '0fc63daf-8483-4772-8e79-3d69d8477de4'
  const { plan, findings } = butane(`kernel_arguments: {should_exist: [a=1], should_not_exist: [quiet]}
storage:
  disks:
    - device: /dev/vdb
      wipe_table: true
      partitions:
        - {label: a, start_mib: 5, size_mib: 0, resize: true, guid: ${guid}, type_guid: ${guid}}
        - {number: 2, should_exist: false, wipe_partition_entry: true}
  raid: [{name: r, level: mirror, devices: [/dev/vdb1, /dev/vdc, /dev/vdd], spares: 1, options: [-v]}]
  luks:
    - {name: l, device: /dev/md/r, key_file: {inline: s3cret}, label: L, discard: true, open_options: [-v]}
    - {name: m, device: /dev/vde, key_file: {source: "https://h/key"}, clevis: {tpm2: true}, wipe_volume: true}
  filesystems: [{device: /dev/mapper/l, format: btrfs}]`)
  t.strictSame(findings, [])
  t.strictSame(plan.steps.map(describeStep), [
    'kernel arguments +a=1 -quiet',
    '1 partition on /dev/vdb',
    'raid1 /dev/md/r of /dev/vdb1, /dev/vdc, /dev/vdd',
    'LUKS /dev/mapper/l on /dev/md/r, opened by a key file',
    'LUKS /dev/mapper/m on /dev/vde, opened by the TPM',
    'btrfs on /dev/mapper/l',
  ])
  for (const language of ['ignition', 'butane'] as const)
    t.strictSame(plain(compileIgnition(emitPlan(plan, language).text, language).plan), plain(plan), language)
  t.equal(stepJson(plan.steps[3]!).key, '(hidden)')
  t.strictSame(
    remotesOf(plan).map(({ url }) => url),
    ['https://h/key'],
  )
})

t.test('mistakes', async t => {
  const disk = (partitions: string, device = '/dev/vdb') =>
    `storage: {disks: [{device: ${device}, partitions: [${partitions}]}]}`
  for (const [text, message] of [
    [disk('{size_mib: 5}'), 'needs a number or a label'],
    [disk('{label: a}, {label: a}'), 'two partitions have the label a'],
    [disk('{label: a, start_mib: 1, size_mib: 9}, {label: b, start_mib: 9}'), 'overlaps'],
    [disk('{label: a, size_mib: -1}'), 'size_mib must be 0 to'],
    [disk('{label: "a\\nb"}'), 'at most 36 characters'],
    [disk('{label: a, should_exist: false}'), 'by its number alone'],
    [disk('{number: 1}, '.repeat(129)), 'more than 128 entries'],
    [
      disk('{label: data, number: 5}', '/dev/disk/by-id/coreos-boot-disk'),
      'partition 5 of the boot disk is OEM',
    ],
    ['storage: {raid: [{name: r, level: 6, devices: [/a, /b]}]}', 'raid6 needs 4'],
    ['storage: {luks: [{name: ../l, device: /a}]}', 'name must have'],
    [
      'storage: {luks: [{name: l, device: /a}], filesystems: [{device: /a, format: xfs}]}',
      'already used by storage.luks',
    ],
    ['storage: {luks: [{name: l, device: /a, clevis: {tang: [{url: x}]}}]}', 'not supported: storage.luks'],
    ['storage: {luks: [{name: root, device: /dev/disk/by-partlabel/root}]}', 'only with tpm2'],
    ['kernel_arguments: {should_exist: [a b]}', 'has a blank'],
    ["kernel_arguments: {should_exist: ['a\";reboot']}", 'may have only'],
    ['kernel_arguments: {should_exist: [a], should_not_exist: [a]}', 'both added and removed'],
  ])
    t.match(
      butane(text!)
        .findings.map(one => `${one.line}: ${one.message}`)
        .join('\n'),
      new RegExp(`^3: .*${message}.*$`),
      message,
    )
})

t.test('the root and /var of other systems are STATE', async t => {
  const { plan, findings } = butane(`storage:
  disks: [{device: /dev/vdb, wipe_table: true, partitions: [{label: var}]}]
  luks: [{name: root, device: /dev/disk/by-partlabel/root, wipe_volume: true, clevis: {tpm2: true}}]
  filesystems:
    - {device: /dev/mapper/root, format: xfs, wipe_filesystem: true}
    - {device: /dev/disk/by-partlabel/var, format: xfs, path: /var, with_mount_unit: true}`)
  t.strictSame(plain(plan), [{ kind: 'encrypted-state' }])
  t.strictSame(
    findings.map(({ severity, line }) => [severity, line]),
    [['warning', 8]],
  )
  const converted = emitPlan(butane('boot_device: {luks: {tpm2: true}}').plan, 'ignition').text
  t.strictSame(plain(compileIgnition(converted, 'ignition').plan), plain(plan))
})

t.test('merged configurations, and the older languages', async t => {
  const ignition = { version: '3.4.0' }
  const disks = (...partitions: object[]) => ({ disks: [{ device: '/dev/vdb', partitions }] })
  const child = {
    ignition,
    storage: disks({ number: 0, label: 'b', sizeMiB: 9 }),
    kernelArguments: { shouldNotExist: ['x'] },
  }
  const parent = {
    ignition: { ...ignition, config: { merge: [{ source: `data:,${JSON.stringify(child)}` }] } },
    storage: disks({ number: 0, label: 'a', sizeMiB: 1 }, { label: 'b' }),
    kernelArguments: { shouldExist: ['x', 'y'] },
  }
  const sizes = ({ plan }: { plan: Plan }) => partitionsOf(plan).map(({ sizeMiB }) => sizeMiB)
  const merged = compileIgnition(JSON.stringify(parent), 'ignition')
  t.strictSame([describeStep(merged.plan.steps[0]!), sizes(merged)], ['kernel arguments +y -x', [1, 9]])
  const old = { ignition: { version: '2.2.0' }, storage: disks({ label: 'a', size: 4096, start: 0 }) }
  t.strictSame(sizes(compileIgnition(JSON.stringify(old), 'ignition')), [2])
  const yaml = `storage: ${JSON.stringify(disks({ label: 'a', size: '1.5GiB', type_guid: 'raid_partition' }))}`
  t.strictSame(sizes(compileIgnition(yaml, 'container-linux')), [1536])
})

t.test('the place of /var on a data disk survives a conversion', async t => {
  const { plan } = butane(`storage:
  disks: [{device: /dev/vdb, partitions: [{label: var, size_mib: 9}, {label: data}]}]
  filesystems: [{device: /dev/disk/by-partlabel/var, format: xfs, path: /var}]`)
  t.strictSame(plain(compileIgnition(emitPlan(plan, 'ignition').text, 'ignition').plan), plain(plan))
})

t.test('a root on another device is invalid, unless it is mounted as data', async t => {
  const said = (entry: string) =>
    butane(`storage:
  raid: [{name: r, level: raid1, devices: [/dev/vdb, /dev/vdc]}]
  luks: [{name: l, device: /dev/md/r}]
  filesystems: [{format: xfs, ${entry}}]`)
      .findings.map(one => `${one.isInvalid} ${one.message}`)
      .join()
  t.match(said('device: /dev/mapper/l, label: root'), /^true .*the boot disk cannot be mirrored/)
  t.match(said('device: /dev/vdd, label: ROOT'), /^true .*the root stays on the boot disk/)
  t.equal(said('device: /dev/mapper/l, label: root, path: /mnt/old'), '')
})
