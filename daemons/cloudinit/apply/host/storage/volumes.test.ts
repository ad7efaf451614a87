// Butane files are applied to simulated disks. Each test compares all commands that would change one.
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { basename, dirname, join } from 'node:path'
import t from 'tap'
import { compileIgnition } from '../../../ignition/compile.ts'
import { MIB } from '../../storage/table.ts'
import { WIPES_FILE } from '../../wipes.ts'
import { applyPlan } from '../apply.ts'
import { STATE_LOST, type Target } from '../machine.ts'

/** Sizes are in MiB. `holds` has what blkid finds at each offset, and `parts` the start, size and label by number. */
interface Disk {
  holds: Record<number, string>
  parts?: Record<number, [number, number, string?]>
  mounted?: string
}

const [EXT4, GPT, MBR, LUKS] = ['TYPE=ext4', 'PTTYPE=gpt', 'PTTYPE=dos', 'TYPE=crypto_LUKS\nUUID=u']
const SECTORS = MIB / 512
const READS = /^(lsblk|blkid|udevadm|partx|systemctl|sfdisk --json|mdadm --examine|cryptsetup open)/
const folder = t.testdir()

function machineWith(disks: Record<string, Disk>) {
  const root = mkdtempSync(join(folder, 'machine-'))
  const put = (path: string, text = '') => {
    mkdirSync(dirname(root + path), { recursive: true })
    writeFileSync(root + path, text)
  }
  for (const tool of ['sfdisk', 'mdadm', 'cryptsetup']) put(`/usr/sbin/${tool}`)
  for (const path of ['/etc/passwd', '/etc/group', '/run/orlop/dev/state', '/sys/block/vda/vda2']) put(path)
  symlinkSync(`${root}/sys/block/vda/vda2`, `${root}/run/orlop/dev/esp`)
  put(WIPES_FILE, '{"version":1,"complete":true,"wipes":[]}')
  const writes: string[] = []
  const opened = new Set<string>()

  const block = (kname: string, disk: Disk, part?: [number, number, string?]) => ({
    kname,
    type: part ? 'part' : 'disk',
    start: part && part[0] * SECTORS,
    size: (part?.[1] ?? 100) * MIB,
    'log-sec': 512,
    mountpoints: disk.mounted === kname ? ['/mnt'] : [],
    children: opened.has(kname)
      ? [{ name: '/dev/mapper/l', mountpoints: [] }]
      : Object.entries((!part && disk.parts) || {}).map(([number, one]) => block(kname + number, disk, one)),
  })
  const sfdisk = (disk: Disk, args: readonly string[], input: string) => {
    if (input.startsWith('label: gpt')) Object.assign(disk, { parts: {} }).holds[0] = GPT
    if (args.includes('--delete')) for (const word of args) delete disk.parts[word]
    for (const [, number, start, size] of input.matchAll(/(\d+): start=(\d+), size=(\d+)/g)) {
      disk.parts[number] = [+start / SECTORS, +size / SECTORS]
      if (args.includes('always')) delete disk.holds[+start / SECTORS]
    }
    const partitions = Object.entries(disk.parts).map(([node, [start, size, name]]) => ({
      node,
      name,
      start: start * SECTORS,
      size: size * SECTORS,
      type: '83',
      uuid: node,
    }))
    return JSON.stringify({ partitiontable: { label: disk.holds[0].slice(-3), firstlba: 34, partitions } })
  }
  const answer = (program: string, args: readonly string[], input = ''): string | undefined => {
    const line = [program, ...args].join(' ')
    const [node, name, number] = /\/dev\/(vd.)(\d*)/.exec(line) ?? [args.at(-1)]
    if (!READS.test(line))
      writes.push(
        [
          program,
          ...(line.match(/--(create|add|delete)|luks[A-Z]\w+/) ?? []).slice(0, 1),
          basename(node),
        ].join(' '),
      )
    const disk = disks[name]
    if (disk === undefined) return ''
    const part = disk.parts?.[number]
    const at = part?.[0] ?? Number(/--offset (\d+)/.exec(line)?.[1] ?? 0) / MIB
    if (program === 'lsblk') return JSON.stringify({ blockdevices: [block(node, disk, part)] })
    if (program === 'blkid') return disk.holds[at]
    if (program === 'sfdisk') return sfdisk(disk, args, input)
    if (program === 'mdadm') return 'MD_LEVEL=raid1\nMD_DEVICES=2'
    if (program === 'wipefs') delete disk.holds[at]
    if (args[0] === 'luksFormat') disk.holds[at] = LUKS
    if (args[0] === 'open' && args.at(-1) === 'l') opened.add(node)
    return args.includes('--token-only') ? undefined : ''
  }
  const target: Target = {
    root,
    chown: false,
    today: 0,
    log: () => undefined,
    devices: async names =>
      new Map(names.filter(name => name.slice(5, 8) in disks).map(name => [name, name])),
    run: async (...words) => {
      const stdout = answer(...words)
      return { status: stdout === undefined ? 2 : 0, stdout: stdout ?? '', stderr: '' }
    },
  }
  /** Each application is a new boot. */
  const apply = async (storage: string, waiting?: string) => {
    const planOf = text => compileIgnition(`variant: fcos\nversion: 1.5.0\nstorage: {${text}}`, 'butane').plan
    const plan = planOf(storage)
    const pending = waiting && { pending: planOf(waiting).steps }
    if (plan.steps.length === 0) throw new Error(`invalid configuration: ${storage}`)
    opened.clear()
    const { failures } = await applyPlan(plan, { startEnabled: true, workspace: '/w', ...pending }, target)
    return [
      ...writes.splice(0),
      ...failures.slice(0, 1).map(line => line.replace(/^line \d+: \S+ |;.*/g, '')),
    ]
  }
  return { root, put, apply }
}

const table = (partitions: string, wipe = true, name = 'vdb') =>
  `disks: [{device: /dev/${name}, wipe_table: ${wipe}, partitions: [${partitions}]}]`
const ext4 = (name: string, more = '') => `filesystems: [{device: /dev/${name}, format: ext4, ${more}}]`
const luks = (more = '', name = 'vdb') => `luks: [{name: l, device: /dev/${name}, ${more}}]`
const raid = (name = 'vdc') => `raid: [{name: r, level: raid1, devices: [/dev/vdb, /dev/${name}]}]`
const whole = (held?: string): Disk => ({ holds: { 0: held } })
const used = (scheme = GPT, size = 50): Disk => ({ holds: { 0: scheme, 1: EXT4 }, parts: { 1: [1, size] } })
const member = (name: string) => whole(`TYPE=linux_raid_member\nLABEL=any:${name}`)
const SMALLER = '{number: 1, size_mib: 10}'

t.test('a refusal changes no disk', async t => {
  const inUse = (disk: Disk, name: string) => ({ ...disk, mounted: `/dev/${name}` })
  const boot = '/dev/vda is the boot disk, and is never wiped'
  const end = 'partition 1 (99 MiB) of /dev/vdb reaches the end of the disk, which a GPT would overwrite'
  // biome-ignore format: a line for each case
  const cases: [Disk, string, string][] = [
    [whole(EXT4), table(SMALLER, false), '/dev/vdb holds ext4 and no GPT, and wipeTable is not set'],
    [used(MBR), table(SMALLER, false), '/dev/vdb holds partitions and no GPT, and wipeTable is not set'],
    [used(), table(SMALLER, false), 'partition 1 (50 MiB) of /dev/vdb cannot shrink to 10 MiB'],
    [used(), table(SMALLER, true, 'vdb1'), '/dev/vdb1 is not a whole disk'],
    [used(MBR, 99), `${table('{number: 1}')}, ${ext4('vdb1')}`, end],
    [inUse(used(), 'vdb1'), table(SMALLER), 'partition 1 (50 MiB) of /dev/vdb is in use at /mnt'],
    [inUse(whole(EXT4), 'vdb'), table(SMALLER), '/dev/vdb is in use at /mnt'],
    [inUse(whole(EXT4), 'vdb'), luks('wipe_volume: true'), '/dev/vdb is in use at /mnt'],
    [inUse(whole(), 'vdb'), raid(), '/dev/vdb is in use at /mnt'],
    [whole(), table(SMALLER, true, 'vda'), boot],
    [whole(), luks('wipe_volume: true', 'vda'), boot],
    [whole(), raid('vda'), boot],
    [whole(), ext4('vda'), boot],
    [used(), `${table(SMALLER)}, ${ext4('vda')}`, boot],
    [whole(), ext4('vda2'), "/dev/vda2 is the system's partition ESP, and is never wiped"],
    [used(), ext4('vdb'), '/dev/vdb holds partitions, and wipeFilesystem is not set'],
    [whole(EXT4), raid(), '/dev/vdb holds ext4'],
    [member('other'), raid(), '/dev/vdb holds linux_raid_member labelled any:other'],
    [whole(), raid('vdz'), '/dev/vdz did not appear within 90 seconds'],
    [whole(EXT4), luks(), '/dev/vdb holds ext4, and wipeVolume is not set'],
    [whole(LUKS), luks(), '/dev/vdb stays locked: /etc/luks/l is missing'],
    [whole(), luks('clevis: {tpm2: true}'), 'this machine has no TPM 2.0'],
    [used(), `${table(SMALLER)}, ${ext4('vdz')}`, '/dev/vdz did not appear within 90 seconds'],
    [whole(EXT4), `${luks()}, ${ext4('vdc')}`, '/dev/vdb holds ext4, and wipeVolume is not set'],
  ]
  for (const [vdb, storage, said] of cases)
    t.strictSame(await machineWith({ vda: whole(), vdb, vdc: whole() }).apply(storage), [said], storage)
})

t.test('the device that STATE is mounted through is never wiped', async t => {
  const { root, put, apply } = machineWith({ vdb: whole(EXT4) })
  put('/dev/mapper/control')
  put('/sys/block/vdb')
  symlinkSync(`${root}/sys/block/vdb`, `${root}/dev/mapper/orlop-origin`)
  t.strictSame(await apply(luks('wipe_volume: true')), [
    "/dev/vdb is the system's partition STATE, and is never wiped",
  ])
})

t.test('each wipe acts once, and never without its record', async t => {
  const remade = ['wipefs vdb1', 'sfdisk --delete vdb', 'sfdisk vdb']
  for (const [disk, storage, writes] of [
    [used, table(SMALLER), remade],
    [used, table('{number: 1, size_mib: 10, wipe_partition_entry: true}', false), remade],
    [used, table(''), ['wipefs vdb1', 'wipefs vdb']],
    [() => whole(EXT4), table(SMALLER), ['wipefs vdb', 'sfdisk vdb', 'sfdisk vdb']],
    [() => whole(EXT4), luks('wipe_volume: true'), ['wipefs vdb', 'cryptsetup luksFormat vdb']],
  ] as const) {
    const disks = { vdb: disk() }
    const [first, lost, full] = [machineWith(disks), machineWith(disks), machineWith(disks)]
    t.strictSame(await first.apply(storage), writes, storage)
    lost.put(STATE_LOST)
    // Nobody can create a file in /proc, as on a full STATE.
    rmSync(full.root + dirname(WIPES_FILE), { recursive: true })
    symlinkSync('/proc/self', full.root + dirname(WIPES_FILE))
    disks.vdb = disk()
    for (const machine of [first, lost, full]) await machine.apply(storage)
    t.strictSame(disks.vdb, disk())
  }
})

t.test('a new table keeps the file system at an old start', async t => {
  for (const scheme of [MBR, GPT]) {
    const vdb = used(scheme)
    t.strictSame(
      await machineWith({ vdb }).apply(`${table('{label: a}')}, ${ext4('vdb1')}`),
      scheme === MBR ? ['sfdisk vdb'] : ['sfdisk --delete vdb', 'sfdisk vdb'],
    )
    t.strictSame(vdb, used(GPT, 98))
  }
  const wiping = `${table('{label: a}')}, ${ext4('vdb1', 'wipe_filesystem: true')}`
  t.equal((await machineWith({ vdb: used(MBR, 99) }).apply(wiping)).at(-1), 'mkfs.ext4 vdb1')
})

t.test('an ignored /var does not move its neighbour', async t => {
  const vdb: Disk = {
    holds: { 0: GPT, 1: EXT4, 21: EXT4 },
    parts: { 1: [1, 20, 'var'], 2: [21, 78, 'data'] },
  }
  const storage = `${table('{label: var, size_mib: 20}, {label: data}')}, ${ext4('disk/by-partlabel/var', 'path: /var')}`
  t.strictSame(await machineWith({ vdb }).apply(storage), [])
})

t.test('an array is made only of blank devices, and is never made again', async t => {
  const apply = (vdb: Disk, vdc: Disk) => machineWith({ vdb, vdc }).apply(raid())
  const changes = (writes: string[]) => writes.filter(line => line !== 'mdadm vdb')
  t.strictSame(await apply(whole(), whole()), ['mdadm --create vdb', 'wipefs r'])
  t.strictSame(changes(await apply(member('r'), member('r'))), [])
  t.strictSame(changes(await apply(member('r'), whole())), ['mdadm --add vdc'])
})

t.test('a random key is made only where it is kept', async t => {
  const disks = { vdb: whole() }
  const { root, put, apply } = machineWith(disks)
  const made = ['cryptsetup luksFormat vdb']
  const keys = () =>
    readdirSync(`${root}/etc/luks`).map(name => readFileSync(`${root}/etc/luks/${name}`).length)
  put('/etc/luks/l', 'old')
  t.strictSame([await apply(luks()), keys()], [made, [64, 3]], 'an earlier key is set aside')
  t.strictSame(await apply(luks()), [])
  put('/dev/tpmrm0')
  t.notMatch((await apply(luks('clevis: {tpm2: true}'))).join(), 'luksRemoveKey')
  t.strictSame(keys(), [64, 3], 'the key stays until the TPM opens the volume')
  rmSync(`${root}/run/orlop/dev/state`)
  const refused = (why: string) => [`/dev/vdb is not encrypted: ${why}, so its key could not be kept`]
  const onBlank = (more = '') => {
    disks.vdb = whole()
    return apply(luks(more))
  }
  t.strictSame(await onBlank(), refused('this machine runs from memory'))
  t.strictSame(await onBlank('key_file: {inline: k}'), made)
  t.strictSame(await onBlank('wipe_volume: true'), made)
  put(STATE_LOST)
  t.strictSame(await onBlank('wipe_volume: true'), refused('STATE is lost'))
})

t.test('an unreadable device is not blank', async t => {
  const { put, apply } = machineWith({ vdb: whole() })
  put('/dev/vdb/folder')
  t.strictSame(await apply(ext4('vdb')), ['/dev/vdb cannot be read (EISDIR), and may hold data'])
})

t.test('a failed check reserves the room of partitions on the boot disk', async t => {
  const { root, apply } = machineWith({ vda: used() })
  await apply(`${table('{label: root}, {label: a, size_mib: 5}', false, 'vda')}, ${ext4('vdz')}`)
  await apply(table('{label: elsewhere}', false))
  t.equal(readFileSync(`${root}/run/orlop/awaited-partitions`, 'utf8'), '/dev/disk/by-partlabel/a\n')
})

t.test('a configuration that waits for a download reserves its room too', async t => {
  const { root, apply } = machineWith({ vda: used() })
  await apply('directories: [{path: /etc/a}]', table('{label: root}, {label: b, size_mib: 5}', false, 'vda'))
  t.equal(readFileSync(`${root}/run/orlop/awaited-partitions`, 'utf8'), '/dev/disk/by-partlabel/b\n')
})
