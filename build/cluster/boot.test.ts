// How a server boots, and what its probe cannot tell. providers.test.ts has whole servers.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { BIOS, drives, ESP, image, unmounted, wires } from '../../test/lib/servers/rented.ts'
import { debian, GB, printed } from '../../test/lib/servers/reports.ts'
import { parseModuleRules } from '../kernel/rules.ts'
import { bootOrder } from './boot-order.ts'
import { findDisk, idOf } from './disks.ts'
import { parseKernelDrivers } from './drivers.ts'
import { readFacts } from './facts.ts'
import { planServers } from './plan.ts'
import { planLines } from './plan-lines.ts'
import { workPlaceOf } from './refusals.ts'
import { decodeSettings, encodeSettings, newSettings, publicAddress } from './settings.ts'

const HOST = '203.0.113.1'
const SETTINGS = newSettings('0123456789abcdef')
const read = name => readFileSync(join(import.meta.dirname, '../../kernel-config', name), 'utf8')
const modules = parseModuleRules(read('modules.json'), '')
const kernel = parseKernelDrivers(read('drivers.json'), '')
const factsOf = sections => readFacts(printed(debian(HOST, sections)))
const root = (name, more) => ({ name, size: 80, holds: [{ fs: 'ext4', at: '/' }], ...more })
const data = (name, more) => ({ name, size: 500, holds: [{ fs: 'xfs' }], ...more })
const boot = (name, size) => ({ name, size, hasLoader: true, holds: [BIOS, { fs: 'ext4', at: '/boot' }] })

function plan(sections, { context, ...more } = {}) {
  const resolved = { host: HOST, port: 22 }
  const server = { name: 'a', ssh: `root@${HOST}`, resolved, reachedAt: HOST, ownNetwork: {}, namedDisks: [] }
  const facts = factsOf(sections)
  return planServers([{ ...server, facts, ...more }], {
    settings: SETTINGS,
    trusted: [],
    modules,
    kernel,
    ...context,
  })
}

/** `outcome` returns the disks to erase, or the refusals. */
function outcome(sections, more) {
  const { planned, refusals } = plan(sections, more)
  return refusals.join('\n') || planned[0].erased.map(({ name }) => name).join()
}

/** `follow` types the way out of this number in a refusal. */
function follow(sections, refusal, number) {
  const [, list, flag] = [...refusal.matchAll(/--disk a=([\w,]*\w)( --boots-from-disk)?/g)][number]
  return outcome(sections, { namedDisks: list.split(','), isBootSet: flag !== undefined })
}

const text = sections => planLines(plan(sections).planned, SETTINGS, []).join('\n')

t.test('Orlop goes on the disk that the firmware starts, and each way out of a refusal works', async t => {
  const loader = { hasLoader: true }
  const copy = { holds: [{ fs: 'ext4', uuid: 'fs-sda-1' }] }
  // biome-ignore format: a case is a line
  const cases = [
    ['a data disk', drives(root('sda', loader), data('sdb')), 'sda'],
    ['UEFI, which gets a boot entry', { uefi: 'yes', ...drives({ name: 'sda', size: 9, holds: [{ ...ESP, at: '/boot/efi' }] }, root('sdb')) }, 'sdb,sda'],
    ['a loader on the data disk', drives(data('sda', loader), root('sdb')), /the BIOS would start sda/, 'sda,sdb', 'sdb'],
    ['a small disk for /boot', drives(boot('sda', 1), root('sdb')), /starts sda, which has only 1\.0 GB/, 'sdb,sda'],
    ['a loader on a stick', drives(root('sda'), { name: 'sdb', size: 2, ...loader, columns: { rm: true } }), /the BIOS would start sdb/, 'sda'],
    ["an ESP on another system's disk", { uefi: 'yes', ...drives(root('sda'), data('sdb', { holds: [{ ...ESP, at: '/boot/efi' }, { fs: 'ntfs', size: 400 }] })) }, /old system on sdb/, 'sda,sdb', 'sda'],
    ['U-Boot on the disk', { uefi: 'yes', uboot: 'yes', ...drives(root('mmcblk0')) }, /U-Boot, which may lie on mmcblk0/],
    ['btrfs, whose UUID findmnt does not know', { ...drives(root('sda', { holds: [{ fs: 'btrfs', is: { name: 'sda1', type: 'part' } }] })), mounts: '/ btrfs 0:30 /dev/sda1[/@]  rw' }, 'sda'],
    ['a second system', drives(root('sda', loader), unmounted(image('sdb', 80))), /rescue system from sda/, 'sdb', 'sda'],
    ['one that the rescue system has mounted', drives(root('sda', loader), data('sdb', { ...loader, holds: [{ fs: 'ext4', at: '/mnt' }] })), /rescue system/, 'sdb', 'sda'],
    ['a copy of the root', drives(root('sda'), data('sdb', copy)), /rescue system/, 'sdb', 'sda'],
    ['a system that says rescue', { uname: 'rescue-pro x86_64', ...drives(root('sda'), { name: 'sdb', size: 80 }) }, /sdb \(80 GB, empty\)/, 'sdb', 'sda'],
    ['a root on no disk', { ...drives(data('sda')), mounts: '/ ext4 43:0 /dev/nbd0 x rw' }, /root \(ext4\) lies on none of its disks/],
    ['a kernel that the host has loaded', { cmdline: 'root=/dev/sda1', ...drives(root('sda')) }, /no boot loader has started its kernel/],
    ['the same by UEFI', { uefi: 'yes', cmdline: 'root=/dev/sda1', ...drives(root('sda')) }, 'sda'],
    ["a Linode's rescue system", { cmdline: '', ...drives({ name: 'sda', size: 80, fs: 'ext4' }) }, /no partition table/],
    ['two paths without multipathd', drives(...['sda', 'sdb'].map(name => data(name, { columns: { serial: 'LUN', ptuuid: 'one' } }))), /name one/],
    ['a data disk on iSCSI', { iscsi: 'session1', ...drives(root('sda'), data('sdb', { path: 'platform/host2/session1/target' })) }, 'sda'],
  ]
  for (const [name, sections, wanted, ...ways] of cases) {
    const said = outcome(sections)
    t[typeof wanted === 'string' ? 'equal' : 'match'](said, wanted, name)
    for (const [number, disks] of ways.entries())
      t.equal(follow(sections, said, number), disks, `way ${number + 1}`)
  }
  const apart = drives(boot('sda', 32), root('sdb'))
  t.match(outcome(apart, { namedDisks: ['sdb', 'sda'] }), /the BIOS would start sda/)
  t.match(
    outcome(drives(unmounted(image('sda', 80)), data('sdb')), { namedDisks: ['sdb'] }),
    /would start sda/,
  )
  const machines = [{ name: 'a', ssh: 'a', address: HOST, disks: [{ size: 80 * GB, serial: 'S-sdb' }] }]
  t.match(
    outcome(drives(root('sda'), { name: 'sdb', size: 80 }), {
      context: { settings: { ...SETTINGS, machines } },
    }),
    /rescue system/,
    'the disk of an installation that was cut off',
  )
})

t.test('a command that fails is named, and nothing is concluded from it', async t => {
  const cases = [
    [
      'disks',
      'failed: lsblk: unknown option -- J',
      /lsblk does not tell its disks \(lsblk: unknown option -- J\)/,
    ],
    ['disks', '', /lsblk does not tell its disks;/],
    ['mounts', 'failed: sh: findmnt: not found', /findmnt does not tell what it has mounted/],
    ['memory', 'failed: ', /does not tell its memory/],
    ['free', 'failed: sh: df: not found', /df does not tell its free space/],
    ['uname', 'failed: ', /uname does not tell its processor/],
    ['owners', 'failed: sh: debugfs: not found', /debugfs does not tell whose data/],
    ['network-links', '', /`ip -j` of iproute2 does not tell its addresses/],
    ['lacks', 'sha256sum\nssh-keygen\ntar', /it lacks sha256sum, ssh-keygen; install/],
    ['kexecLimit', '0', /does not allow kexec/],
    ['connection', '127.0.0.1 5 ::ffff:127.0.0.1 22', /your login comes through a program on the server/],
  ]
  for (const [name, said, wanted] of cases) {
    const { refusals } = plan({ memory: 'MemTotal: 1000000 kB', [name]: said })
    t.match(refusals, { length: 1, 0: wanted }, name)
  }
  t.match(text({ listening: 'failed: ' }), 'STOPS  all its programs; ss does not tell')
  t.match(text({ usage: '' }), 'at least 0.0 GB in use (/ of unknown size)')
})

t.test('the plan counts each file system once', async t => {
  const sections = drives(
    root('sda', {
      holds: [
        { fs: 'ext4', at: '/' },
        { fs: 'xfs', at: '/srv', used: 50 },
      ],
    }),
  )
  const mounts = `${sections.mounts}\n/var/lib/my\\x20data xfs sda-2 /dev/sda-2[/data] fs-sda-2 rw`
  t.match(text({ ...sections, mounts }), ', 50 GB in use (/srv 50 GB, / 0.1 GB)\n')
})

t.test('the plan names what is not mounted, and what may get in the way', async t => {
  const guest = { is: { name: 'vm-100', type: 'lvm' }, size: 700 }
  const holds = [
    { fs: 'ext4', at: '/' },
    { fs: 'swap', size: 8 },
    { fs: 'LVM2_member', size: 800, holds: [guest, guest] },
  ]
  t.match(text(drives(root('sda', { holds }))), 'with it goes what is not mounted: vm-100 700 GB\n')
  const two = drives(...['sda', 'sdb'].map(name => unmounted(image(name, 80))))
  t.match(
    plan(two, { namedDisks: ['sdb'] })
      .planned.map(one => planLines([one], SETTINGS, []))
      .join(),
    'sda can be started too',
  )
  t.match(text({ available: 'MemAvailable: 140000 kB' }), 'only 136 MiB of its memory are free')
})

t.test('the files of the jump go where programs may run, and there is room', async t => {
  const placeFor = (...holds) => workPlaceOf(factsOf(drives(root('sda', { holds }))))
  const [slash, noexec] = [{ fs: 'ext4', at: '/' }, { options: 'rw,noexec' }]
  const at = (path, more) => ({ fs: 'ext4', at: path, ...more })
  t.equal(placeFor(slash), '/var/tmp')
  for (const more of [noexec, { options: 'ro' }, { free: 0.3 }, { fs: 'tmpfs' }])
    t.equal(placeFor(slash, at('/var/tmp', more)), '/var/lib')
  t.equal(placeFor(slash, at('/var/tmp', noexec), at('/var/lib', noexec)), '/root')
  t.match(
    outcome(drives(root('sda', { holds: [at('/', noexec)] }))),
    /are all noexec or read-only; run `mount/,
  )
})

t.test('a missing driver is a refusal only for the disk, the default route and the login', async t => {
  const network = wires({ eth0: `${HOST}/24`, eth1: '10.0.0.2/24' }, ['default via 203.0.113.254 dev eth0'])
  const second = { ...network, drivers: 'eth0 virtio-pci\neth1 bnx2x' }
  t.match(text(second), /^a {2}203\.0\.113\.1 {2}Debian.*eth1 needs the driver bnx2x.*so it has no network/s)
  t.match(outcome({ ...second, connection: '10.0.0.9 5 10.0.0.2 22' }), /eth1 needs the driver bnx2x/)
  t.match(text({ drivers: 'eth0 r8168' }), 'note:  Orlop has no driver called r8168')
  const withRule = (form, name) => ({
    ...modules,
    [form]: [...modules[form], { modules: [name], except: [] }],
  })
  t.match(
    outcome({ drivers: 'eth0 bnx2x' }, { context: { metal: withRule('image', 'bnx2x') } }),
    /give --variant metal$/,
  )
  t.match(
    outcome({ drivers: 'sda lpfc' }, { context: { modules: withRule('image', 'lpfc') } }),
    /lacks at boot.*"add\.initrd"/,
  )
  const dropped = { ...modules, drop: [{ names: ['igb'] }] }
  t.match(outcome({ drivers: 'eth0 igb' }, { context: { modules: dropped } }), /eth0 needs the driver igb/)
})

t.test('a disk of which an old lsblk knows neither serial nor table is found again', async t => {
  const disksOf = columns =>
    factsOf(drives(root('vda', { columns }), data('vdb', { size: 80, columns }))).disks
  const [old] = disksOf({ serial: null, ptuuid: undefined })
  t.equal(findDisk(idOf(old), disksOf({ serial: null })).name, 'vda')
})

t.test('behind NAT the address that was typed is the public one, also if it was a name', async t => {
  const inside = wires({ eth0: '172.31.0.5/20' }, ['default via 172.31.0.1 dev eth0'])
  const machines = [{ name: 'b', ssh: 'b', address: '172.31.0.6', disks: [] }]
  const settings = { ...SETTINGS, machines, updateServer: 'b' }
  const machineOf = more => plan(inside, { context: { settings }, ...more }).planned[0].machine
  const named = machineOf({ ssh: 'root@one.test', resolved: { host: 'one.test', port: 22 } })
  for (const machine of [machineOf(), named]) {
    const [, stored] = decodeSettings(
      encodeSettings({ ...settings, machines: [...machines, machine] }),
      '',
    ).machines
    t.strictSame([publicAddress(stored), stored.endpoint], [HOST, undefined])
  }
  t.match(text(inside), `note:  ${HOST} is forwarded to it, and must be fixed`)
  t.notOk('public' in machineOf(), 'an older Orlop can still read the folder')
})

t.test('the boot entry takes the place of the erased system, and stays behind the network', async t => {
  const [esp, gone, old] = ['a', 'b', 'c'].map(digit => `${digit.repeat(8)}-0000-0000-0000-000000000000`)
  const entries = `Boot0001* gone\tHD(1,GPT,${gone},0x800,0x1)\nBoot0002* PXEv4\tMAC(020000000001,1)
Boot0003* debian\tHD(1,GPT,${old},0x800,0x1)\nBoot0004* Disk\tPci(0x1,0x0)\nBoot0005* Setup\tFvFile(x)
Boot000A* Orlop\tHD(2,GPT,${esp},0x800,0x1)`
  const order = (before, current, erased) =>
    bootOrder(`BootCurrent: ${current}\nBootOrder: ${before}\n${entries}\n${erased ?? ''}`, esp, [esp]).join()
  t.equal(order('0001,0002,0003', '0003'), '0001,0002,000A,0003')
  t.equal(order('0001,0002,0003', '0002', `Erased: ${old}`), '0001,0002,000A,0003', 'from a rescue system')
  t.equal(order('0003,0002,0001', '0002', `Erased: ${old}`), '000A,0003,0002,0001')
  t.equal(order('0001,0002', '0002', 'Erased:'), '0001,0002,000A', 'on blank disks')
  t.equal(
    order('0005,0002,0004', '0004', `Erased: ${old}`),
    '0005,0002,000A,0004',
    'an entry for a whole disk',
  )
})
