// Servers as providers hand them over, rebuilt from their manuals, and what `create --dry-run` says of each.
// docs/providers.md has a row for each provider. Server N is typed as root@203.0.113.N.

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { BIOS, drives, ESP, image, unmounted, wires } from '../../test/lib/servers/rented.ts'
import { Rig } from '../../test/lib/servers/rig.ts'

const fresh = await Rig.open(t, 3)
const UBUNTU = { system: 'Ubuntu 24.04 LTS', systemId: 'ubuntu', ...drives(image('sda', 40)) }
const ALMA = { system: 'AlmaLinux 9.6', systemId: 'almalinux' }
const DEBIAN_12 = { system: 'Debian GNU/Linux 12 (bookworm)', systemId: 'debian' }
const ARM = { uname: 'rented aarch64', uefi: 'yes' }
const METAL = { virtual: '', memory: 'MemTotal: 65000000 kB' }
const SEED = { name: 'sdb', size: 0.004, fs: 'iso9660', label: 'cidata' }
const mib = size => ({ memory: `MemTotal: ${size * 1024} kB` })
const login = address => ({ connection: `198.51.100.2 50000 ${address} 22` })
const single = (address, gateway) => wires({ eth0: address }, [`default via ${gateway} dev eth0`])
const nat = (address, bits, gateway) => ({
  uefi: 'yes',
  ...single(`${address}/${bits}*`, gateway),
  ...login(address),
})
const hetzner = n =>
  wires({ eth0: `203.0.113.${n}/32* 2001:db8:${n}::1/64`, enp7s0: `10.0.0.${n}/32*` }, [
    'default via 172.31.1.1 dev eth0',
    'default via fe80::1 dev eth0',
    '10.0.0.0/16 via 10.0.0.1 dev enp7s0',
  ])
const member = (name, at, used) => ({
  fs: 'linux_raid_member',
  uuid: name,
  holds: [{ is: { name, type: 'raid1' }, fs: 'ext4', at, used }],
})
const mirror = names =>
  names.map(name => ({
    ...{ name, size: 4000, hasLoader: true, driver: name.startsWith('nvme') ? 'nvme' : 'ahci' },
    holds: [BIOS, member('md1', '/', 3), member('md2', '/home', 3100)],
  }))
const rescue = size => ({
  ...DEBIAN_12,
  ...drives(
    { name: 'sda', size, hasLoader: true, holds: [{ fs: 'ext4', at: '/' }] },
    unmounted(image('sdb', 80)),
  ),
})
const azure = { ...nat('10.0.0.4', 24, '10.0.0.1'), drivers: '' }
const lun = { fs: 'mpath_member', holds: [{ is: { name: 'mpatha', type: 'mpath' }, fs: 'xfs', at: '/' }] }
const bonded = {
  ...wires(
    { eno1: '', eno2: '', bond0: '', vlan10: '203.0.113.1/24' },
    ['default via 203.0.113.254 dev vlan10'],
    {
      eno1: { master: 'bond0' },
      eno2: { master: 'bond0' },
      bond0: { linkinfo: { info_kind: 'bond', info_data: { mode: '802.3ad' } } },
      vlan10: { link: 'bond0', linkinfo: { info_kind: 'vlan', info_data: { id: 10 } } },
    },
  ),
  drivers: 'eno1 mlx4_core\neno2 mlx4_core\nsda ahci',
}
const OLD_LSBLK = drives(
  image('vda', 40, { columns: { ptuuid: undefined, serial: null, size: '40000000000' } }),
)
const RESCUE_WAY = [
  '--disk core-01=sdb',
  /ERASES sdb.*\n +keeps {2}sda.*end the rescue mode.*new SSH host key/s,
]

/**
 * Each case has its servers, and a pattern for the plan or for the refusal. A refusal may be followed by its way out: more
 * flags, or other sections. The last pattern is then that of the plan which this gives.
 */
// biome-ignore format: a case is easier to read on its own lines
const CASES = {
  'Hetzner Cloud, three with a private network': [[1, 2, 3].map(hetzner),
    /^core-01 {2}203\.0\.113\.1 \(10\.0\.0\.1 in the cluster\).*by DHCP, 2001:db8:1::1\/64 via fe80::1.*three members/s],
  'Hetzner Cloud, Debian 12': [[{ ...hetzner(1), ...DEBIAN_12 }], /ERASES sda(?!.*driver)/s],
  'Hetzner Cloud, arm64': [[{ ...hetzner(1), ...ARM }], /ERASES sda(?!.*driver)/s],
  'Hetzner Cloud, AlmaLinux on 2 GiB with a crash kernel': [[{ ...ALMA, ...mib(1730), crash: `${192 * 2 ** 20}` }],
    /1\.9 GiB.*builds and serves/],
  'Hetzner Cloud, IPv6 only': [[wires({ eth0: '100.66.1.2/32* 2001:db8::1/64' }, ['default via fe80::1 dev eth0'])],
    /^refused: .*no IPv4 address with a default route.*order one/],
  'Hetzner dedicated, a mirror with a full /home': [[{ ...METAL, ...drives(...mirror(['sda', 'sdb'])) }],
    /sda.* 3103 GB in use \(\/home 3100 GB, \/ 3\.0 GB\)\. It gets Orlop\n.*sdb.*mirror of sda and sdb is given up.*Variant: metal/s],
  "Hetzner dedicated, its rescue system": [[{ ...METAL, ...DEBIAN_12, uefi: 'yes', ...drives(...mirror(['nvme0n1', 'nvme1n1']).map(unmounted)) }],
    /^refused: .*erase them with --disk core-01=nvme0n1,nvme1n1/, '--disk core-01=nvme0n1,nvme1n1', /ERASES nvme0n1.*ERASES nvme1n1.*given up/s],
  'OVH VPS': [[single('203.0.113.1/32*', '203.0.113.254')], /keeps {2}203\.0\.113\.1\/32 by DHCP/],
  'OVH VPS in rescue mode': [[rescue(3)], /^refused: .*rescue system from sda, with sdb .*give --disk core-01=sdb \(/, ...RESCUE_WAY],
  'OpenStack in rescue mode': [[rescue(20)], /^refused: .*give --disk core-01=sdb, and else --disk core-01=sda/, ...RESCUE_WAY],
  'DigitalOcean, two with anchor addresses': [[1, 2].map(n => wires({ eth0: `203.0.113.${n}/24 10.19.0.${n}/16`, eth1: `10.114.0.${n}/20` }, ['default via 203.0.113.254 dev eth0'])),
    /\(10\.114\.0\.1 in the cluster\).*\(10\.114\.0\.2 in the cluster\)/s],
  Vultr: [[{ uefi: 'yes', ...single('203.0.113.1/23* 2001:db8::5400:4ff:fe11:2233/64*', '203.0.113.254') }], /by DHCP, .* by SLAAC/],
  Linode: [[drives({ name: 'sda', size: 80, fs: 'ext4', at: '/' }, { name: 'sdb', size: 0.5, fs: 'swap' })],
    /^refused: .*sda has no partition table.*"Direct Disk".*--boots-from-disk core-01/, '--boots-from-disk core-01', /ERASES sda.*only if you undo/s],
  Scaleway: [[{ uefi: 'yes', ...single('203.0.113.1/32*', '192.0.2.1') }], /^core-01 {2}203\.0\.113\.1 {2}Ubuntu/],
  'Contabo, with a disc for cloud-init': [[drives(image('sda', 100), SEED)], /ERASES sda(?!.*sdb)/s],
  'netcup, Debian 12': [[{ ...DEBIAN_12, ...drives(image('vda', 256)) }], /ERASES vda(?!.*driver)/s],
  'a gateway outside the network': [[single('203.0.113.1/32', '10.0.0.1')], /keeps {2}203\.0\.113\.1\/32 via 10\.0\.0\.1/],
  'a VLAN on a bond, whose driver the image has as a dependency': [[{ ...METAL, ...bonded }], /via 203\.0\.113\.254(?!.*driver)/s],
  'Oracle, arm64': [[{ ...ARM, ...nat('10.0.0.7', 24, '10.0.0.1') }], /203\.0\.113\.1 \(10\.0\.0\.7 in the cluster\)/],
  'Oracle, with its root on iSCSI': [[{ ...drives(image('sda', 47, { path: 'platform/host2/session1/target2:0:0' })), iscsi: 'session1' }],
    /^refused: .*sda is attached by iSCSI.*paravirtualized/, { iscsi: 'session1', ...drives(image('sda', 47)) }, /ERASES sda/],
  'AWS, three in one VPC': [[1, 2, 3].map(n => ({ ...nat(`172.31.16.${n}`, 20, '172.31.16.254'), ...mib(1910), ...drives(image('nvme0n1', 30, { driver: 'nvme' })) })),
    /203\.0\.113\.1 \(172\.31\.16\.1 in.*203\.0\.113\.2 \(172\.31\.16\.2 in.*203\.0\.113\.3 \(172\.31\.16\.3 in/s],
  'Google, with OS Login': [[{ ...nat('10.128.0.2', 32, '10.128.0.1'), logins: '' }], /^refused: .*list none of your SSH keys.*--ssh-key FILE/],
  'Azure, with Trusted Launch': [[{ ...azure, lockdown: 'none [integrity] confidentiality' }],
    /^refused: .*locked down; turn Secure Boot off, install the provider's Debian/, DEBIAN_12, /ERASES sda/],
  'Azure, 1 GiB': [[{ ...azure, ...ALMA, ...mib(844) }], /^refused: core-01 cannot build.*--builder here/, '--builder here', /0\.8 GiB/],
  'Azure, two in networks of their own': [[azure, azure], /^refused: core-02 .*address 10\.0\.0\.4 too; put the servers into one network(?!.*remove)/],
  'Proxmox, with LVM': [[drives({ name: 'sda', size: 32, hasLoader: true, holds: [BIOS, { fs: 'ext4', at: '/boot' }, { fs: 'LVM2_member', holds: [{ is: { name: 'vg-root', type: 'lvm' }, fs: 'ext4', at: '/', used: 6 }] }] }, SEED)],
    /ERASES sda.* 6\.1 GB in use \(\/ 6\.0 GB, \/boot 0\.1 GB\)\n/],
  '/boot on another disk': [[drives({ name: 'sda', size: 32, hasLoader: true, holds: [BIOS, { fs: 'ext4', at: '/boot' }] }, { name: 'sdb', size: 200, holds: [{ fs: 'ext4', at: '/' }] })],
    /ERASES sda.*It gets Orlop\n.*ERASES sdb.*It stays empty/],
  'Rocky 8, with an old lsblk and systemd': [[{ ...OLD_LSBLK, systemd: 'systemd 239 (239-82.el8)' }], /^refused: [^\n]*install kexec-tools[^\n]*$/, { systemd: '' }, /ERASES vda, 40 GB/],
  'Rocky 9, without tar': [[{ lacks: 'tar' }], /ERASES sda/],
  'noexec on /var/tmp': [[drives(image('sda', 40, { holds: [ESP, { fs: 'ext4', at: '/' }, { fs: 'ext4', at: '/var/tmp', options: 'rw,noexec' }] }))], /ERASES sda/],
  'kexec is off': [[{ kexec: '1' }], /^refused: .*does not allow kexec; start the provider's rescue system/],
  'a login by Tailscale': [[{ ...wires({ eth0: '203.0.113.1/24', tailscale0: '100.100.1.1/32' }, ['default via 203.0.113.254 dev eth0'], { tailscale0: { linkinfo: { info_kind: 'tun' } } }), ...login('100.100.1.1') }],
    /^refused: .*100\.100\.1\.1 on tailscale0.*name it by 203\.0\.113\.1/, login('203.0.113.1'), /note: {2}tailscale0 .* is not carried over/],
  'two paths to the root disk': [[{ ...METAL, ...drives(...['sda', 'sdb'].map(name => ({ name, size: 100, columns: { serial: 'LUN' }, ...lun }))) }],
    /^refused: .*several paths to a disk \(multipath\)(?!.*partition table)/],
}

async function verdictOn(servers, way = '') {
  const rig = fresh.copy()
  rmSync(join(rig.top, 'cluster'), { recursive: true })
  const [flags, sections] = typeof way === 'string' ? [way, {}] : ['', way]
  for (const [at, own] of servers.entries()) rig.world.at(at + 1).reports = { ...UBUNTU, ...own, ...sections }
  const typed = servers.map((_, at) => `root@203.0.113.${at + 1}`).join(' ')
  const { error, printed } = await rig.type(`create --dry-run ${typed} ${flags}`)
  return error === undefined ? printed.join('\n') : `refused: ${error}`
}

for (const [name, [servers, wanted, way, then]] of Object.entries(CASES))
  t.test(name, async t => {
    const verdict = await verdictOn(servers)
    t.match(verdict, wanted)
    t.equal(verdict.startsWith('refused'), wanted.source.startsWith('^refused'))
    if (way !== undefined) t.match(await verdictOn(servers, way), new RegExp(`^core-01.*${then.source}`, 's'))
  })
