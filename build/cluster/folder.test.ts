import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { namesIn } from '#lib/host/files.ts'
import { silent } from '#lib/progress.ts'
import { keyOf } from '../../test/lib/servers/reports.ts'
import { bootOrder } from './boot-order.ts'
import { parseDestination } from './destination.ts'
import { mistakesIn } from './host/configure.ts'
import { Folder } from './host/folder.ts'
import { dnsAdvice } from './host/reach.ts'
import { Releases } from './host/releases.ts'
import { findLogins, parseLogins } from './logins.ts'
import { nameServers, readDiskWishes } from './names.ts'
import { decodeSettings, encodeSettings, newSettings, windowOf } from './settings.ts'
import { isUnfounded } from './survey.ts'
import { userDataOf } from './user-data.ts'
import { commonVersion, nextVersion, spentVersions } from './versions.ts'

const ONE = {
  name: 'core-01',
  ssh: 'root@one',
  host: '203.0.113.1',
  address: '10.0.0.1',
  second: '203.0.113.1',
  disks: [{ size: 8e10, serial: '007: #x' }],
}
const TWO = {
  name: 'core-02',
  ssh: 'ssh://admin@two:2222',
  address: '172.16.0.2',
  endpoint: '203.0.113.2',
  disks: [],
  machineId: '0'.repeat(32),
}
const SETTINGS = { ...newSettings('0123456789012345'), updateServer: 'core-01', machines: [ONE, TWO] }
const logins = findLogins(`${keyOf('ann')} ann: $private_ipv4 #1`)
const userData = (...texts) =>
  userDataOf(
    ONE,
    { settings: SETTINGS, logins, secret: '1'.repeat(64) },
    texts.map(text => ({ file: 'own.yml', text: `#cloud-config\n${text}` })),
  )

t.test('cluster.yml is read as it was written, and keeps its comments', async t => {
  const text = encodeSettings(SETTINGS)
    .replace('window:', '# quiet hours\nwindow:')
    .replace('address: 10.0.0.1', '$& # private')
  t.strictSame(decodeSettings(text, 'f'), SETTINGS)
  const changed = encodeSettings({ ...SETTINGS, machines: [ONE] }, text)
  t.match(changed, /# quiet hours.*# private/s)
  t.strictSame(decodeSettings(changed, 'f').machines, [ONE])
  const held = `${text}hold: [linux] # since May\n`
  t.strictSame(decodeSettings(encodeSettings(decodeSettings(held, 'f'), held), 'f').hold, ['linux'])
  t.strictSame(decodeSettings(`${text}hold:\n`, 'f'), SETTINGS)
  const spoiled = [
    ['root@one', '-oProxyCommand=x', /"machines\.core-01\.ssh" must be/],
    ['core-02:', 'Core_2:', /the machine 'Core_2' must have lower-case/],
    ['10.0.0.1', '10.0.0.1;x', /"machines\.core-01\.address" must be an IPv4 address/],
    ['172.16.0.2', '10.0.0.1', /two machines have the address/],
    ['03:00-06:00', '03:00-03:00', /"window" must be/],
    ['server: core-01', 'server: core-09', /"update-server" must name/],
    ['variant:', 'hold: [linux=6.12]\nvariant:', /"hold" has 'linux=6.12'; it takes names/],
    ['variant:', 'hold: linux\nvariant:', /"hold" must be a list/],
    ['variant:', 'varient:', /"variant" is missing/],
    ['format: 1', 'format: 2', /needs a newer Orlop/],
    ['builder: cluster', 'builder: there', /"builder" must be cluster or here/],
    ['builder: cluster', 'builder: [', /^f:\d+: /],
  ]
  for (const [from, to, wanted] of spoiled)
    t.throws(() => decodeSettings(text.replace(from, to), 'f'), wanted)
  t.strictSame(['Sun 23:30-01:00', 'any'].map(windowOf), [{ start: 'Sun 23:30', minutes: 90 }, undefined])
})

t.test("a machine's user-data guards the port of the update server", async t => {
  t.equal(
    userData(),
    `#cloud-config
hostname: core-01
ssh_authorized_keys:
  - '${keyOf('ann')} ann: \\$private_ipv4 #1'
coreos:
  mesh:
    secret: ${'1'.repeat(64)}
    addresses:
      - 10.0.0.1
      - 203.0.113.1
    join:
      - 203.0.113.2
    ports:
      - 2386
  fleet:
    public-ip: 10.0.0.1
  update:
    server: http://10.0.0.1:2386
    group: stable
    reboot-strategy: etcd-lock
  locksmith:
    window-start: 03:00
    window-length: 180m
  extensions:
    - backup
    - ingress
  units:
    - name: etcd2.service
      command: start
      drop-ins:
        - name: 30-cluster.conf
          content: |
            [Unit]
            ConditionPathExists=/etc/default/etcd
    - name: fleet.socket
      command: start
      drop-ins:
        - name: 30-cluster.conf
          content: |
            [Socket]
            ListenStream=10.0.0.1:49153
            FreeBind=yes
    - name: fleet.service
      command: start
    - name: update-server.service
      command: start
      drop-ins:
        - name: 30-cluster.conf
          content: |
            [Unit]
            Requires=mesh-guard.service
            After=mesh-guard.service
            [Service]
            Environment="ARGS=--listen 10.0.0.1:2386"
    - name: orlop-builder.timer
      command: start
      drop-ins:
        - name: 30-cluster.conf
          content: |
            [Timer]
            OnCalendar=
            OnCalendar=*-*-* 01:00 UTC
            OnBootSec=30min
`,
  )
})

t.test(
  "the user's maps merge and lists add up, and a key that the cluster sets is refused by name",
  async t => {
    const merged = userData(
      'write_files: [{path: /a, permissions: 0644}]\ncoreos: {mesh: {ports: 5432, mtu: 1300}, units: [{name: fleet.service, drop_ins: [{name: a.conf}]}]}',
      'write-files: [{path: /b}]\ncoreos: {mesh: {mtu: 1280}}',
    )
    t.match(merged, 'write_files:\n  - path: /a\n    permissions: 0644\n  - path: /b\n')
    t.match(merged, 'ports:\n      - 2386\n      - 5432\n    mtu: 1280\n')
    t.match(merged, '- name: fleet.service\n      command: start\n      drop_ins:\n')
    const refused = {
      'hostname: x': 'hostname',
      'ssh-authorized-keys: [x]': 'ssh-authorized-keys',
      'coreos: {mesh: {secret: x}}': 'coreos.mesh.secret',
      'coreos: {mesh: off}': 'coreos.mesh',
      'coreos: {update: {reboot_strategy: reboot}}': 'coreos.update.reboot_strategy',
      'coreos: {etcd2: {initial-cluster: x}}': 'coreos.etcd2.initial-cluster',
      'coreos: {units: [{name: fleet.service, command: stop}]}': 'coreos.units[fleet.service].command',
    }
    for (const [text, path] of Object.entries(refused))
      t.throws(() => userData(text), { message: `own.yml: "${path}" is set by orlop cluster` })
  },
)

t.test('mistakes in the folder name their file and line, however it was saved', async t => {
  const path = t.testdir({
    'user-data.yml': '\ufeff#cloud-config\r\nwrite_files:\r\n  - path: /etc/a\r\n    encoding: base46\r\n',
    machines: { 'core-02.yml': '{"ignition": {}}', 'README.md': '' },
  })
  t.match(
    (await mistakesIn(await Folder.read(path), SETTINGS, logins)).join('\n'),
    /^\S*user-data\.yml:4: invalid value base46.*\n\S*core-02\.yml:1: this is not a cloud-config.*$/,
  )
  t.throws(() => parseLogins(`# ann\n${keyOf('ann').slice(0, -8)}`, 'keys'), {
    message: 'keys:2: this is a truncated SSH public key',
  })
  await t.test('a file without effect', async t =>
    t.rejects(
      Folder.read(join(t.testdir({ machines: { 'core-01.yaml': '' } }))),
      /core-01\.yaml would be ignored/,
    ),
  )
})

t.test("a machine's network is replaced, and the notes beside it stay", async t => {
  const path = t.testdir({
    machines: {
      'core-01': { '10-old.network': '', 'why.md': '' },
      'core-01.new': { '20-half.network': '', 'moved.md': '' },
      'core-02': { '10-old.network': '' },
    },
  })
  const folder = await Folder.read(path)
  await folder.setNetwork('core-01', { '10-card.network': 'new' })
  await folder.setNetwork('core-02', {})
  t.strictSame((await Folder.read(path)).files, { 'machines/core-01/10-card.network': 'new' })
  await folder.setNetwork('core-01', {})
  t.strictSame(await namesIn(join(path, 'machines')), ['core-01'])
  t.strictSame((await namesIn(join(path, 'machines/core-01'))).sort(), ['moved.md', 'why.md'])
})

t.test('private keys stay when their root document is missing', async t => {
  process.env.XDG_CONFIG_HOME = t.testdir()
  const folder = await Folder.read(join(t.testdirName, 'cluster'))
  const releases = new Releases(folder, { choose: async () => undefined }, silent)
  const privateKeys = async () => (await namesIn(join(releases.keys, 'private'))).length
  const loseRoots = () =>
    Promise.all([folder.keys, releases.keys].map(one => rm(join(one, 'root'), { recursive: true })))
  await releases.ensureKeys()
  await loseRoots()
  await releases.ensureKeys()
  t.equal(await privateKeys(), 6, 'three old ones, and three new ones')
  await loseRoots()
  await folder.setHistory(['1 applied'])
  await t.rejects(releases.ensureKeys(), /keys\/root is missing/, 'a cluster that runs gets no new keys')
})

t.test('the advice on DNS promises a certificate only for HTTPS', async t => {
  const routes = ['a.test=web', 'a.test/api=api', 'http://b.test=web:80']
  t.strictSame(await dnsAdvice({ folder: { settings: SETTINGS } }, routes), [
    'a.test does not point here yet: add A 203.0.113.2. Its certificate follows within 15 minutes.',
    'b.test does not point here yet: add A 203.0.113.2.',
  ])
  const advice = (settings, ...rest) => dnsAdvice({ folder: { settings } }, ...rest)
  t.notMatch(`${await advice(SETTINGS, ['shop.example.com=web'])}`, 'certificate')
  t.notMatch(`${await advice(SETTINGS, ['a.test=web'], ['--certificate', 'a.test=a.pem'])}`, 'certificate')
  t.strictSame(
    await advice(SETTINGS, ['https://www.a.test=redirect to https://a.test', 'http://*.a.test=web:80']),
    [
      'www.a.test does not point here yet: add A 203.0.113.2. Its certificate follows within 15 minutes.',
      '*.a.test does not point here yet: add A 203.0.113.2.',
    ],
  )
  const natted = { ...SETTINGS, machines: [{ ...TWO, endpoint: undefined, ssh: 'admin@203.0.113.7' }] }
  t.match(`${await advice(natted, ['a.test=web'])}`, 'add A 203.0.113.7.')
  natted.machines[0].ssh = 'admin@172.16.0.2'
  t.match(`${await advice(natted, ['shop.example.com=web'])}`, 'The internet cannot reach a private address')
})

t.test('servers of the command line', async t => {
  t.strictSame(
    nameServers(['a', 'admin@ONE', 'db=b', 'root@2001:db8::1'], [ONE]).map(({ name }) => name),
    ['core-02', 'core-01', 'db', 'core-03'],
  )
  t.strictSame(parseDestination('ssh://me@[2001:db8::1]:2222'), {
    host: '2001:db8::1',
    user: 'me',
    port: 2222,
  })
  for (const word of [
    '-oProxyCommand=x',
    'root@a b',
    'root@a:2222',
    '$(x)@a',
    'a;b',
    'Web=a',
    'x=one',
    'core-01=other',
  ])
    t.throws(() => nameServers([word], [ONE]), { name: 'UserError' }, word)
  t.throws(() => nameServers(['root@one', 'admin@one'], [ONE]), /core-01 is named twice/)
  t.strictSame([...readDiskWishes(['one=/dev/sdb,sda'], [ONE])], [['core-01', ['sdb', 'sda']]])
  t.throws(() => readDiskWishes(['sda'], [ONE]), /names no server and disk/)
})

t.test('versions follow the date, and a release that a machine runs is kept', async t => {
  const day = Date.parse('2027-01-05T23:00Z')
  t.strictSame(
    [undefined, '2026.1230.4', '2027.105.0', '2027.301.9'].map(last => nextVersion(last, day)),
    ['2027.105.0', '2027.105.0', '2027.105.1', '2027.301.10'],
  )
  t.strictSame(spentVersions(['1.0.10', '1.0.1', '1.0.2', '1.0.3', '1.0.4'], ['1.0.1']), ['1.0.2'])
  t.equal(commonVersion(['1.0.2', '1.0.1', '1.0.2']), '1.0.2')
})

t.test("the new disk takes the old system's place in the firmware's order", async t => {
  const [esp, old, other] = ['a', 'b', 'c'].map(digit => `${digit.repeat(8)}-0000-0000-0000-000000000000`)
  const entries = `Boot0001* UEFI PXEv4\tPciRoot(0x0)/MAC(020000000001,1)\nBoot0002* debian\tHD(1,GPT,${old},0x800,0x1)/File(x)
Boot0003* Shell\tFvFile(x)\nBoot0004* other\tHD(1,GPT,${other},0x800,0x1)\nBoot000A* Orlop\tHD(2,GPT,${esp},0x800,0x1)`
  const order = before => bootOrder(`BootOrder: ${before}\n${entries}`, esp, [esp, other]).join()
  t.equal(order('0001,0002,0003'), '0001,000A,0002,0003')
  t.equal(order('0002,0001,000A'), '000A,0002,0001')
  t.equal(order('0001,0004,0003'), '0001,000A,0004,0003')
  t.equal(bootOrder('BootOrder: 0001', esp, [esp]), undefined)
})

t.test('etcd is founded only if every machine and the folder say that it never was', async t => {
  const blank = { seen: { etcd: { settings: '' } } }
  t.ok(isUnfounded([blank, blank], []))
  t.notOk(isUnfounded([blank, { trouble: 'down' }], []))
  t.notOk(isUnfounded([blank, { seen: { etcd: { settings: 'ETCD_PROXY=on' } } }], []))
  t.notOk(isUnfounded([blank], ['1 abc']))
})
