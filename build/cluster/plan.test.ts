import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { debian, disk, GB, keyOf, printed } from '../../test/lib/servers/reports.ts'
import { parseModuleRules } from '../kernel/rules.ts'
import { readFacts } from './facts.ts'
import { encodeIdentity } from './identity.ts'
import { findLogins } from './logins.ts'
import { planServers } from './plan.ts'
import { planLines } from './plan-lines.ts'
import { newSettings } from './settings.ts'

const ID = '0123456789abcdef'
const modules = parseModuleRules(
  readFileSync(join(import.meta.dirname, '../../kernel-config/modules.json'), 'utf8'),
  '',
)
const KNOWN = {
  name: 'core-01',
  ssh: 'root@203.0.113.1',
  address: '203.0.113.1',
  disks: [{ size: 80 * GB, serial: 'S-sda' }],
}
const OWN = encodeIdentity(ID, 'core-01', {})
const disks = (...blockdevices) => ({ disks: { blockdevices } })
const member = (uuid, array) => ({
  fstype: 'linux_raid_member',
  uuid,
  children: [{ name: array, type: 'raid1', 'maj:min': array, fstype: 'ext4' }],
})
const MIRROR = {
  ...disks(disk('sda', {}, member('u', 'md0')), disk('sdb', {}, member('u', 'md0')), disk('sdc')),
  mounts: '/ ext4 md0 /dev/md0 x',
}

function plan(reports, { named = [], known = [], ownNetwork = {} } = {}) {
  const servers = reports.map((more, at) => {
    const host = `203.0.113.${at + 1}`
    const facts = readFacts(printed(debian(host, more)))
    return {
      name: `core-0${at + 1}`,
      ssh: `root@${host}`,
      resolved: { host, port: 22 },
      reachedAt: host,
      facts,
      ownNetwork,
      namedDisks: named,
    }
  })
  return planServers(servers, {
    settings: { ...newSettings(ID), machines: known },
    trusted: ['ours'],
    modules,
    ownBootId: 'own',
  })
}

/** `outcome` returns the stage and the disks to erase, or the refusals. */
function outcome(report, options) {
  const { planned, refusals } = plan([report], options)
  return refusals.length > 0
    ? refusals.join('\n')
    : [planned[0].stage, ...planned[0].erased.map(({ name }) => name)].join(' ')
}

t.test('the plan names all that is lost', async t => {
  const listening = 'LISTEN 0 1 *:22 *:* users:(("sshd",pid=1))\nLISTEN 0 1 *:80 *:* users:(("nginx",pid=2))'
  const { planned } = plan([
    { listening, containers: 'db\n' },
    { ...MIRROR, hostKey: '' },
  ])
  const settings = {
    ...newSettings(ID),
    updateServer: 'core-01',
    machines: planned.map(({ machine }) => machine),
  }
  t.equal(
    planLines(planned, settings, findLogins(`${keyOf('ann')} ann@laptop`)).join('\n'),
    `core-01  203.0.113.1  Debian GNU/Linux 13 (trixie) "rented", 3.8 GiB, up 2 hours; builds and serves the updates
         ERASES sda, 80 GB, serial S-sda, ext4, 1.9 GB in use on /
         STOPS  nginx, container db
         keeps  sdb, 80 GB, serial S-sdb, xfs data
         keeps  203.0.113.1/24 via 203.0.113.254
core-02  203.0.113.2  Debian GNU/Linux 13 (trixie) "rented", 3.8 GiB, up 2 hours
         ERASES sda, 80 GB, serial S-sda, RAID + ext4, 1.9 GB in use on /. It gets Orlop
         ERASES sdb, 80 GB, serial S-sdb, RAID + ext4. It stays empty
         keeps  sdc, 80 GB, serial S-sdc, empty
         keeps  203.0.113.2/24 via 203.0.113.254
         note:  the mirror of sda and sdb is given up: Orlop does not mirror its system disk, so the machine is lost if sda fails
         note:  it gets a new SSH host key
Variant: default. etcd has one member, so there is no failover before a third machine.
Logins: ann@laptop.
core-01 takes Debian's and Node's fixes every night, and has the keys that sign them. Expect a restart about every week.
Restarts for updates: 03:00 to 06:00 UTC, one machine at a time. Apps with data on it are down meanwhile.`,
  )
})

t.test('which disks are erased', async t => {
  const btrfs = { fstype: 'btrfs', uuid: 'b' }
  const volume = name => ({ name, type: 'lvm', 'maj:min': name })
  const blank = { serial: null, ptuuid: null }
  const rescue = { mounts: '/ overlay 0:20 overlay' }
  const cases = [
    ['that of /', {}, [], 'foreign sda'],
    ['both of a mirror', MIRROR, [], 'foreign sda sdb'],
    ['that of /boot too', { mounts: '/ ext4 sdb:1\n/boot ext4 sda:1' }, [], 'foreign sda sdb'],
    [
      'all of a btrfs',
      { ...disks(disk('sda', {}, btrfs), disk('sdb', btrfs)), mounts: '/ btrfs 0:30 /dev/sda1[/@] b' },
      [],
      'foreign sda sdb',
    ],
    [
      'not a copy of the root',
      disks(disk('sda', {}, { uuid: '1234' }), disk('sdb', {}, { uuid: '1234' })),
      ['sda'],
      'foreign sda',
    ],
    ['in the order of --disk', MIRROR, ['sdb', 'sda'], 'foreign sdb sda'],
    [
      'the only one of a rescue system',
      { ...rescue, ...disks(disk('sda'), disk('sdb', { rm: true }), disk('vdc', { size: 1e6 })) },
      [],
      'foreign sda',
    ],
    ['none of several there', rescue, [], /has sda, sdb; name one with --disk core-01=DISK/],
    [
      'not half of an array',
      { ...MIRROR, ...rescue },
      ['sda'],
      /sda shares an array or a volume with sdb.*--disk core-01=sda,sdb/,
    ],
    [
      'not half of a data volume',
      {
        ...disks(
          disk('sda', {}, { children: [volume('root'), volume('data')] }),
          disk('sdb', { children: [volume('data')] }),
        ),
        mounts: '/ ext4 root',
      },
      [],
      /sda shares an array or a volume with sdb/,
    ],
    ['not beside the old system', {}, ['sdb'], /the BIOS would start sda.*give --disk core-01=sda,sdb/],
    [
      'none of two that look alike',
      { ...rescue, ...disks(disk('sda', blank), disk('sdb', blank)) },
      ['sda'],
      /sda cannot be told from another/,
    ],
    ['none that is missing', {}, ['sdx'], /no disk sdx; its disks are sda, sdb/],
    [
      'none that is too small',
      disks(disk('sda', { size: 2 * GB }, {})),
      [],
      /sda has 2\.0 GB, and Orlop needs 4\.0 GB/,
    ],
    [
      'none that a BIOS cannot start',
      disks(disk('sda', { 'log-sec': '4096' }, {})),
      [],
      /sectors of 4096 bytes/,
    ],
    [
      'none if lsblk says nonsense',
      { disks: '{"blockdevices": [null, 7, {"type": "disk", "kname": "$(x)", "size": 9e12}]}' },
      [],
      /its root \(ext4\) lies on none of its disks/,
    ],
  ]
  for (const [name, report, named, wanted] of cases)
    t[typeof wanted === 'string' ? 'equal' : 'match'](outcome(report, { named }), wanted, name)
})

t.test('servers that are refused', async t => {
  const driver = (device, path) => ({ drivers: `${device} /lib/modules/6.1/kernel/drivers/${path}.ko.xz` })
  const locked = { lockdown: 'none [integrity] confidentiality' }
  const cases = [
    [{ bootId: 'own' }, /it is this computer/],
    [{ container: 'yes' }, /it is a container/],
    [{ xen: 'PV' }, /Xen PV/],
    [{ uname: 'rented riscv64' }, /its processor is riscv64/],
    [{ uname: 'rented aarch64' }, /it is arm64, and the cluster is amd64/],
    [{ memory: 'MemTotal: 800000 kB' }, /781 MiB of memory, and needs 800/],
    [{ memory: 'MemTotal: 1000000 kB', mounts: '' }, /needs 1400/],
    [{ free: '/dev/sda1 1 1 1000 99% /' }, /\/var\/tmp has 0\.0 GB free/],
    [{ kexec: '1' }, /does not allow kexec; start the provider's rescue system, or the disc/],
    [{ kexec: '' }, /does not allow kexec/],
    [{ ...locked, systemId: 'ubuntu' }, /locked down; turn Secure Boot off/],
    [{ 'network-routes4': [] }, /^[^\n]*no IPv4 address[^\n]*$/],
    [
      { 'network-cards': 'eth0 iwlwifi 0 wireless' },
      /write files for systemd-networkd into machines\/core-01\//,
    ],
    [
      driver('eth0', 'net/ethernet/broadcom/bnx2x/bnx2x'),
      /eth0 needs the driver bnx2x, which the variant default lacks/,
    ],
    [driver('sda', 'scsi/arcmsr/arcmsr'), /sda needs the driver arcmsr/],
    [
      { systemId: 'orlop', identity: encodeIdentity('f'.repeat(16), 'web', {}) },
      /it is web of another cluster/,
    ],
    [{ systemId: 'orlop', trust: 'theirs' }, /an Orlop that trusts other keys/],
  ]
  for (const [report, wanted] of cases) t.match(outcome(report), wanted)
  for (const report of [
    locked,
    driver('eth0', 'virtio/virtio_pci'),
    driver('sda', 'ata/ahci'),
    driver('sdb', 'scsi/arcmsr/arcmsr'),
  ])
    t.equal(outcome(report), 'foreign sda')
  t.equal(
    outcome({ 'network-cards': 'eth0 iwlwifi 0 wireless' }, { ownNetwork: { 'a.network': '' } }),
    'foreign sda',
  )
  t.strictSame(plan([{ bootId: 'one' }, { bootId: 'one' }]).refusals, [
    'core-02 (root@203.0.113.2): it is the same server as root@203.0.113.1; name it once',
  ])
})

t.test("a disk that has the cluster's id is never erased", async t => {
  const memory = { systemId: 'orlop', identity: OWN, mounts: '' }
  const known = [KNOWN]
  const member = [{ ...KNOWN, machineId: 'a'.repeat(32) }]
  t.equal(outcome(memory, { known }), 'memory sda')
  t.equal(
    outcome({ ...memory, erasing: 'sdb\n' }, { known }),
    'memory sdb',
    'an installer that has failed goes on with its disk',
  )
  t.equal(outcome({ ...memory, owners: OWN }, { known }), 'written')
  t.equal(outcome({ ...memory, owners: OWN, slot: 'a' }, { known: member }), 'installed')
  t.equal(outcome({ systemId: 'orlop', trust: 'ours', slot: 'a' }), 'spare')
  t.equal(outcome({ systemId: 'orlop', trust: 'ours', mounts: '', ...disks(disk('sda')) }), 'disc sda')
  t.match(
    outcome({ owners: OWN }, { known: member }),
    /its disk has core-01 already; start it from that disk/,
  )
  t.match(outcome({ owners: OWN }), /it has the data of core-01 of this cluster/)
  t.match(outcome({ ...memory, owners: OWN, slot: 'a' }), /orlop-reset --force/)
  t.match(outcome({}, { known: member }), /this server has lost it; run `orlop cluster remove core-01` first/)
})

t.test("a server's text stays one line, and a shared host key is replaced", async t => {
  const evil = 'x\x1b[2J\nERASES nothing'
  const shared = { hostKey: keyOf('image') }
  const { planned } = plan([
    {
      ...shared,
      system: evil,
      containers: '\x1b[2J',
      ...disks(disk('sda', { serial: evil }, { label: evil })),
    },
    shared,
    {},
  ])
  t.notMatch(planLines(planned, newSettings(ID), []).join(''), /\p{Cc}/u)
  t.strictSame(
    planned.map(({ needsNewKey }) => needsNewKey),
    [true, true, false],
  )
})

t.test('of ZFS only the pool of / is erased, and a refusal leaves no server in the plan', async t => {
  const pool = label => ({ fstype: 'zfs_member', label })
  const pools = disks(disk('sda', {}, pool('tank')), disk('sdb', {}, pool('rpool')))
  const { planned } = plan([{ ...pools, mounts: '/ zfs 0:30 rpool/ROOT/debian' }])
  t.strictSame(
    planned[0].erased.map(({ name }) => name),
    ['sdb'],
  )
  t.strictSame(plan([disks(disk('sda', { ro: 1 }, {})), {}]), {
    planned: [],
    refusals: ['core-01 (root@203.0.113.1): sda is read-only'],
  })
  t.match(
    plan([{}], { known: [{ ...KNOWN, name: 'core-07' }] }).refusals.join(),
    'run `orlop cluster remove core-07` first',
  )
})
