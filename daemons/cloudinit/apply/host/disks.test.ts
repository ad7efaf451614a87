import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { basename, dirname, join } from 'node:path'
import t, { type Test } from 'tap'
import { compileConfig } from '../../config.ts'
import { type ApplyOptions, applyPlan } from './apply.ts'
import type { Ran, Target } from './machine.ts'

const UNITS = '/etc/systemd/system'
const HOLD = '/run/systemd/system/docker.service.d/50-orlop-mnt-data.conf'
const DATA = '{device: /dev/vdb, format: ext4, path: /mnt/data, with_mount_unit: true}'

function butane(storage: string, units: string[] = []): string {
  const key = 'passwd: {users: [{name: core, ssh_authorized_keys: [ssh-ed25519 AAAA a]}]}'
  return `variant: flatcar\nversion: 1.1.0\n${key}\nstorage: {${storage}}\nsystemd: {units: [${units.join(', ')}]}\n`
}

function unit(name: string, contents: string): string {
  return JSON.stringify({ name, enabled: true, contents })
}

/** A machine in a folder. A disk is a folder in /disks, and mounting it moves that folder to the mount point. */
function makeMachine(t: Test, devices: string[]) {
  const root = t.testdir({
    etc: { passwd: 'core:x:500:500::/home/core:/bin/bash\n', group: 'core:x:500:\n' },
    proc: { self: { mountinfo: '' } },
    disks: {},
  })
  const at = (path: string) => join(root, path)
  const disk = (device: string) => at(`/disks/${basename(device)}`)
  const [formatted, mounts, ran] = [new Set<string>(), new Map<string, string>(), [] as string[]]
  const put = (path: string, text: string) => {
    mkdirSync(dirname(at(path)), { recursive: true })
    writeFileSync(at(path), text)
  }
  const run = async (program: string, args: readonly string[]): Promise<Ran> => {
    ran.push([program, ...args].join(' ').replaceAll(root, ''))
    const last = args.at(-1)?.replace(root, '') ?? ''
    if (program === 'blkid') return { status: formatted.has(last) ? 0 : 2, stdout: 'TYPE=ext4\n', stderr: '' }
    if (args.includes('wrong'))
      return { status: 32, stdout: '', stderr: 'mount: /x: bad option.\n  dmesg(1)\n' }
    if (program === 'mkfs.ext4') {
      formatted.add(last)
      mkdirSync(disk(last))
    }
    if (program === 'mount' && args[0] === '-t') {
      mounts.set(last, args.at(-2)!)
      renameSync(disk(args.at(-2)!), at(last))
    }
    if (program === 'umount') {
      renameSync(at(last), disk(mounts.get(last)!))
      mkdirSync(at(last))
      mounts.delete(last)
    }
    put(
      '/proc/self/mountinfo',
      [...mounts].map(([path, device]) => `1 1 0:0 / ${path} rw - ext4 ${device} rw\n`).join(''),
    )
    return { status: 0, stdout: '', stderr: '' }
  }
  const present = async (names: readonly string[]) =>
    new Map(names.filter(name => devices.includes(name)).map(name => [name, name]))
  const target: Target = { root, run, chown: false, today: 0, log: () => undefined, devices: present }
  const apply = async (text: string, more: Partial<ApplyOptions> = {}) => {
    const { plan } = compileConfig(Buffer.from(text), { substitutes: {}, sshKeyName: 'a', keys: [] })
    if (plan.steps.length === 0) throw new Error(`invalid configuration: ${text}`)
    ran.length = 0
    const { failures } = await applyPlan(plan, { startEnabled: true, workspace: '/w', ...more }, target)
    return failures.map(line => line.replace(/^line \d+: \S+ /, ''))
  }
  const has = (path: string) =>
    existsSync(dirname(at(path))) && readdirSync(dirname(at(path))).includes(basename(path))
  return { at, put, has, apply, ran, text: (path: string) => readFileSync(at(path), 'utf8') }
}

t.test('files lie on the disk, which stays mounted only if a unit mounts it', async t => {
  const machine = makeMachine(t, ['/dev/vdb', '/dev/vdc', '/dev/vdd', '/dev/vde'])
  const filesystems = [
    '{device: /dev/vde, format: ext4, path: /mnt/data/inner/, with_mount_unit: true, mount_options: [ro, nofail]}',
    DATA,
    '{device: /dev/vdc, format: ext4, path: /srv/seed, mount_options: [noatime]}',
    '{device: /dev/vdd, format: ext4, label: OWN}',
  ]
  const files = ['/mnt/data/a', '/mnt/data/inner/b', '/srv/seed/c', '/media/own/d'].map(
    path => `{path: ${path}}`,
  )
  const own = unit(
    'media-own.mount',
    '[Mount]\nWhat=LABEL=OWN\nOptions=sync\n[Install]\nRequiredBy=local-fs.target',
  )
  t.strictSame(await machine.apply(butane(`filesystems: [${filesystems}], files: [${files}]`, [own])), [])
  t.strictSame(
    machine.ran.filter(line => /^u?mount/.test(line)),
    [
      'mount -t ext4 /dev/vdb /mnt/data',
      'mount -t ext4 -o noatime /dev/vdc /srv/seed',
      'mount -t ext4 -o sync /dev/vdd /media/own',
      'mount -t ext4 /dev/vde /mnt/data/inner',
      'mount -o remount,ro /mnt/data/inner',
      'umount /srv/seed',
    ],
  )
  t.strictSame([machine.has('/disks/vdc/c'), machine.has('/srv/seed/c')], [true, false])
  const list = (folder: string) => readdirSync(machine.at(`${UNITS}/${folder}`))
  t.strictSame(list('docker.service.requires'), ['media-own.mount', 'mnt-data.mount'], 'but for nofail')
  t.notOk(machine.has(`${UNITS}/local-fs.target.requires`), 'a missing disk starts no emergency mode')
  t.match(machine.text(`${UNITS}/media-own.mount.d/50-orlop-mount.conf`), 'Before=docker.service\nOnFailure=')
  await machine.apply(butane('', ['{name: media-own.mount, enabled: false}']))
  t.strictSame(list('docker.service.requires'), ['mnt-data.mount'])
  t.strictSame(list('local-fs.target.wants'), ['mnt-data-inner.mount', 'mnt-data.mount'])
})

t.test('a missing disk: one line, nothing beneath it, the keys, and another try', async t => {
  const devices: string[] = []
  const machine = makeMachine(t, devices)
  machine.put('/mnt/data/.keep', '')
  symlinkSync(machine.at('/mnt/data'), machine.at('/etc/linked'))
  const app = unit('app.service', '[Service]\nExecStart=/mnt/data/a\n[Install]\nWantedBy=multi-user.target')
  const other = unit(
    'other.service',
    '[Service]\nExecStart=/mnt/data2/a\n[Install]\nWantedBy=multi-user.target',
  )
  const files = 'files: [{path: /mnt/data/a}, {path: /var/mnt/data/b}, {path: /etc/linked/c}]'
  const config = butane(`filesystems: [${DATA}], ${files}`, [app, other])
  t.strictSame(await machine.apply(config), [
    '/dev/vdb did not appear within 90 seconds; nothing is written to /mnt/data, and Docker does not start',
  ])
  t.strictSame([readdirSync(machine.at('/mnt/data')), machine.has('/var/mnt')], [['.keep'], false])
  t.ok(machine.has('/home/core/.ssh/authorized_keys.d/ignition'))
  t.match(machine.text(HOLD), '\nAssertPathIsMountPoint=/mnt/data\n')
  t.strictSame(readdirSync(machine.at('/run/systemd/system')), ['app.service.d', 'docker.service.d'])
  t.notOk(machine.has(`${UNITS}/local-fs.target.wants`), 'the next boot mounts nothing unseen')
  const isBarred = () => machine.text(`${UNITS}/mnt-data.mount.d/50-orlop-mount.conf`).includes('Assert')
  t.ok(isBarred(), 'even if another unit requires it')
  renameSync(machine.at('/mnt/data'), machine.at('/mnt/old'))
  devices.push('/dev/vdb')
  t.strictSame(await machine.apply(config), [])
  t.notOk(isBarred())
  t.strictSame(machine.ran.slice(-2), [
    'systemctl start -- mnt-data.mount',
    'systemctl --no-block start app.service',
  ])
})

t.test('an update does not stop Docker on a machine that has always run without its disk', async t => {
  const machine = makeMachine(t, [])
  machine.put(`${UNITS}/local-fs.target.wants/mnt-data.mount`, '')
  t.match((await machine.apply(butane(`filesystems: [${DATA}]`)))[0], /written to \/mnt\/data$/)
  t.notOk(machine.has(HOLD))
})

t.test('a mount point that cannot be mounted leaves its disk untouched', async t => {
  const machine = makeMachine(t, ['/dev/vdb'])
  machine.put('/var/lib/file', '')
  symlinkSync('lib', machine.at('/var/link'))
  const reasons = {
    '/data': 'the root is read-only; use /mnt/data; /dev/vdb is left as it is',
    '/var/link/a': 'it is behind a link; use /var/lib/a; nothing is written',
    '/var/lib/file': 'a file is in the way',
  }
  for (const [path, reason] of Object.entries(reasons)) {
    const failures = await machine.apply(butane(`filesystems: [${DATA.replace('/mnt/data', path)}]`))
    t.equal(failures.length, 1)
    t.match(failures[0], `nothing can be mounted on ${path}: ${reason}`)
    t.strictSame(machine.ran, ['systemctl daemon-reload'])
  }
  const wrong = DATA.replace('}', ', mount_options: [wrong]}')
  t.strictSame(await machine.apply(butane(`filesystems: [${wrong}], files: [{path: /mnt/data/a}]`)), [
    '/mnt/data cannot be mounted: bad option; nothing is written to /mnt/data, and Docker does not start',
  ])
  t.notOk(machine.has('/mnt/data/a'))
})

t.test('an entry on a data disk acts again only when it changes', async t => {
  const machine = makeMachine(t, ['/dev/vdb'])
  const config = (text: string) => {
    const file = (path: string, more: string) => `{path: ${path}, contents: {inline: ${text}}, ${more}}`
    const files = [file('/mnt/data/a', 'overwrite: true'), file('/etc/a', 'overwrite: true')]
    return butane(`filesystems: [${DATA}], files: [${files}]`)
  }
  const texts = () => [machine.text('/mnt/data/a'), machine.text('/etc/a')]
  await machine.apply(config('one'))
  for (const path of ['/mnt/data/a', '/etc/a']) machine.put(path, 'edited')
  t.strictSame(await machine.apply(`${config('one')}# comment`), [])
  t.strictSame(texts(), ['edited', 'one'])
  await machine.apply(config('two'))
  t.strictSame(texts(), ['two', 'two'])
  const record = machine.text('/var/lib/orlop/wiped/written.json')
  machine.put('/var/lib/orlop/wiped/written.json', record.slice(0, 9))
  await machine.apply(butane(`filesystems: [${DATA}], files: [{path: /mnt/data/new}]`))
  await machine.apply(config('one'))
  t.strictSame(texts(), ['two', 'one'], 'not when the record is damaged')
  // An earlier release wrote no witness, so any run adds it.
  rmSync(machine.at('/etc/orlop/recorded'), { recursive: true })
  await machine.apply(butane('files: []'))
  rmSync(machine.at('/var/lib/orlop/wiped/written.json'))
  await machine.apply(config('four'))
  t.strictSame(texts(), ['two', 'four'], 'or missing')
  machine.put('/var/lib/orlop/wiped/written.json', record)
  machine.put('/run/orlop/state-lost', '')
  await machine.apply(config('three'))
  t.strictSame(texts(), ['two', 'three'], 'and never when STATE is lost')
})

t.test('a part is appended once', async t => {
  const machine = makeMachine(t, [])
  const append = async (...parts: string[]) => {
    await machine.apply(
      butane(`files: [{path: /etc/a, append: ${JSON.stringify(parts.map(inline => ({ inline })))}}]`),
    )
    return machine.text('/etc/a').replaceAll('\n', ' ')
  }
  machine.put('/etc/a', 'old\n#a\nmine\n')
  t.equal(await append('old\n', 'a\n'), 'old #a mine a ', 'also after a release that kept no record')
  machine.put('/etc/a', 'a\nmine\n')
  t.equal(await append('a\n'), 'a mine ')
  t.equal(await append('b\n'), 'a mine b ')
  t.equal(await append('a\n'), 'a mine b a ', 'a setting can return to an earlier value')
  machine.put('/etc/a', '')
  t.equal(await append('a\n'), 'a ', 'and is there again after a reset')
})

t.test('mounts of a cloud-config come before Docker, unless they wait for it', async t => {
  const machine = makeMachine(t, [])
  const mount = (name: string, more = '') => ({
    name,
    command: 'start',
    content: `[Unit]\n${more}\n[Mount]\nWhat=/dev/a`,
  })
  const tool = { name: 'tool.service', content: '[Unit]\nAfter=docker.service\n[Service]\nExecStart=/a' }
  const units = [mount('mnt-a.mount'), mount('mnt-b.mount', 'After=tool.service'), tool]
  await machine.apply(`#cloud-config\ncoreos: ${JSON.stringify({ units })}`, {
    startEnabled: false,
    stage: 'network',
  })
  const isBefore = (name: string) =>
    machine.text(`${UNITS}/${name}.d/50-orlop-mount.conf`).includes('Before=docker')
  t.strictSame(['mnt-a.mount', 'mnt-b.mount', 'coreos-cloudinit-network.service'].map(isBefore), [
    true,
    false,
    true,
  ])
  t.strictSame(machine.ran, ['systemctl daemon-reload', 'systemctl --no-block start mnt-a.mount mnt-b.mount'])
})

t.test('a mount unit is waited for, unless it may wait for this program', async t => {
  const machine = makeMachine(t, [])
  const mount = (name: string, more: string) =>
    unit(
      `mnt-${name}.mount`,
      `[Mount]\nWhat=/dev/disk/by-path/a:b\n${more}\n[Install]\nWantedBy=local-fs.target`,
    )
  const format = JSON.stringify({ name: 'format.service', contents: '[Unit]\nBefore=mnt-d.mount' })
  const units = [
    mount('a', ''),
    mount('b', 'What=host:/b'),
    mount('c', '[Unit]\nAfter=c.service'),
    mount('d', ''),
  ]
  await machine.apply(butane('', [...units, format]))
  t.strictSame(machine.ran.slice(1), [
    'systemctl start -- mnt-a.mount',
    'systemctl --no-block start mnt-b.mount mnt-c.mount mnt-d.mount',
  ])
})
