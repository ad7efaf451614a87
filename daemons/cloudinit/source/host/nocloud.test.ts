// Boots of a machine that consists of files, with a NoCloud drive that changes between them.

import { existsSync } from 'node:fs'
import { mkdir, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import t, { type Test } from 'tap'
import { noCloudFiles } from '../../../../test/lib/proxmox.ts'
import { substitutesOf } from '../drivenetwork.ts'
import { parseNoCloudMetadata } from '../nocloud.ts'
import {
  isCardComing,
  isDriveComing,
  loadedDiscs,
  readCards,
  unmatchedNetworkFiles,
  waitForDrives,
} from './devices.ts'
import { withDriveNetwork } from './drivenetwork.ts'
import { findConfig } from './sources.ts'

const KEY = 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGG5VSpRJdSYPaTvaDeLdEEkwz7LhSHo8mSAlAOJ4xOa'
const MAC = 'bc:24:11:00:00:01'
const LABEL = '/dev/disk/by-label/cidata'
const CARD = '/sys/class/net/ens18'
const SNIPPET = '#cloud-config\ncoreos: {fleet: {public_ip: $private_ipv4}}\n'
const driveWith = (ip: string) => noCloudFiles({ name: 'web', keys: [KEY], cards: [{ mac: MAC, ip }] })
const both = (address: string) => ({ private_ipv4: address, public_ipv4: address })

async function put(root: string, files: Record<string, string>): Promise<void> {
  for (const [path, content] of Object.entries(files)) {
    await mkdir(dirname(join(root, path)), { recursive: true })
    await writeFile(join(root, path), content)
  }
}

async function machine(t: Test) {
  const root = t.testdir({})
  await put(root, {
    '/proc/cpuinfo': 'flags : hypervisor',
    [`${CARD}/address`]: MAC,
    [`${CARD}/device/uevent`]: '',
  })
  /** Without files there is no drive; `cut` is one that cannot be mounted. */
  const boot = async (files?: Record<string, string | undefined> | 'cut', lease?: string[]) => {
    const folder = join(root, '/run/orlop/configdrive')
    for (const path of [folder, join(root, LABEL)]) await rm(path, { recursive: true, force: true })
    if (files !== undefined) await put(root, { [LABEL]: '' })
    if (typeof files === 'object') await put(folder, JSON.parse(JSON.stringify(files)))
    const run = async () => ({ status: files === 'cut' ? 32 : 0, stdout: '', stderr: 'bad superblock' })
    const network = lease !== undefined
    const search = await findConfig({ root, network, run, log: () => undefined })
    // The first look finds no address yet.
    let looks = 0
    const addressesOf = () => (looks++ === 0 ? [] : lease)
    const result = await withDriveNetwork(search, { root, network, workspace: '/var/lib/w', addressesOf })
    const { userData, metadata, networkFiles = [] } = result.main ?? {}
    const address = /Address=(10\S+)/.exec(networkFiles[0]?.content ?? '')?.[1]
    return { ...result, text: userData?.toString(), substitutes: metadata?.substitutes, address }
  }
  return { root, boot }
}

t.test('the drive changes, breaks and is removed', async t => {
  const { root, boot } = await machine(t)
  const none = await boot()
  t.strictSame([none.main, existsSync(join(root, 'var'))], [undefined, false])
  t.ok(none.trail.includes('NoCloud: no disk labelled cidata'))
  const first = await boot(driveWith('10.0.0.5'))
  t.strictSame([first.text, first.failures, first.warnings], [driveWith('10.0.0.5')['user-data'], [], []])
  t.strictSame([first.address, first.substitutes], ['10.0.0.5/24', both('10.0.0.5')])
  await put(root, { '/etc/environment': 'COREOS_PRIVATE_IPV4=10.0.0.5\nCOREOS_PUBLIC_IPV4=192.0.2.1\n' })
  const second = await boot(driveWith('10.0.0.6'))
  t.strictSame(second.substitutes, { private_ipv4: '10.0.0.6' }, "the user's public address stays")
  const cut = await boot('cut')
  t.strictSame(cut.failures, [
    `NoCloud: drive ${LABEL}: cannot be mounted as iso9660,udf,vfat: bad superblock`,
  ])
  t.equal(cut.address, '10.0.0.6/24')
  t.equal((await boot({ 'network-config': '[' })).address, '10.0.0.6/24')
  const removed = await boot()
  t.strictSame([removed.address, removed.failures], ['10.0.0.6/24', []])
  t.match(removed.trail.at(-1), 'remove /var/lib/w/network.json')
  await put(root, { [`${CARD}/address`]: 'bc:24:11:00:00:02' })
  t.equal((await boot()).main, undefined, 'a copy of the disk does not take the address')
  await put(root, { [`${CARD}/address`]: MAC })
  t.equal(
    (await boot({ 'user-data': SNIPPET })).address,
    undefined,
    'a drive without a network takes it back',
  )
  t.equal((await boot()).address, undefined)
  await put(root, { '/var/lib/w/network.json': '{"version":1,"cards":7' })
  t.equal((await boot(driveWith('10.0.0.7'))).address, '10.0.0.7/24')
})

t.test('user data that names an address waits for DHCP', async t => {
  const { root, boot } = await machine(t)
  t.equal((await boot(driveWith('dhcp'))).waitsFor, undefined, "Proxmox's own names none")
  t.equal(
    (await boot({ ...driveWith('10.0.0.5'), 'user-data': SNIPPET })).text,
    SNIPPET,
    'a static one is known',
  )
  await put(root, { '/etc/environment': 'COREOS_PRIVATE_IPV4=10.0.0.5\n' })
  const files = { ...driveWith('dhcp'), 'user-data': SNIPPET, 'meta-data': `public-keys: ${KEY}` }
  const early = await boot(files)
  t.strictSame([early.text, early.main.metadata.keys], [undefined, [KEY]])
  t.match(early.waitsFor, /^NoCloud: /)
  const late = await boot(files, ['fe80::1', '10.0.0.9'])
  t.strictSame([late.text, late.substitutes, late.waitsFor], [SNIPPET, both('10.0.0.9'), undefined])
  const own = `${SNIPPET}write_files: [{path: /run/systemd/network/a.network}]`
  t.equal(
    (await boot({ 'user-data': own })).text,
    own,
    'user data that makes the network does not wait for it',
  )
  await put(root, { '/usr/share/oem/cloud-config.yml': SNIPPET })
  const { oem, text, waitsFor } = await boot(driveWith('dhcp'))
  t.strictSame([oem.userData, text], [undefined, driveWith('dhcp')['user-data']], 'the keys do not wait')
  t.match(waitsFor, /^OEM: /)
  t.strictSame(substitutesOf(['192.0.2.1', '172.31.0.1', '2001:db8::1', '10.0.0.1']), {
    private_ipv4: '172.31.0.1',
    public_ipv4: '192.0.2.1',
    private_ipv6: '2001:db8::1',
    public_ipv6: '2001:db8::1',
  })
})

t.test('one bad file is one line, and the others count', async t => {
  const { root, boot } = await machine(t)
  const good = { ...driveWith('10.0.0.5'), 'meta-data': `local-hostname: db\npublic-keys: [${KEY}]` }
  for (const [name, content, line] of [
    ['network-config', 'version: 7', 'NoCloud: network-config: line 1: version must be 1 or 2'],
    ['user-data', undefined, 'NoCloud: the drive has no file user-data'],
    ['user-data', '', 'NoCloud: user-data is empty'],
    ['meta-data', 'iid-1', 'NoCloud: meta-data: line 1: must be lines of KEY: VALUE'],
    ['meta-data', 'local-hostname: a b', "NoCloud: hostname 'a b' is invalid"],
    ['vendor-data', '#cloud-config', 'NoCloud: vendor-data is ignored: move its settings to the user data'],
  ]) {
    const { failures, warnings, text, address, main } = await boot({ ...good, [name]: content })
    t.strictSame([...failures, ...warnings], [line])
    t.strictSame(
      [text !== undefined, address !== undefined, main.metadata.hostname === 'db'],
      ['user-data', 'network-config', 'meta-data'].map(other => other !== name),
    )
  }
  await put(root, { '/var/lib/coreos-install/user_data': 'installed' })
  const { text, address, trail } = await boot(good)
  t.strictSame(
    [text, address],
    ['installed', undefined],
    'a machine that was installed beside a drive stays as it is',
  )
  t.ok(trail.includes(`NoCloud: ${LABEL}: skipped, since installed user_data comes first`))
})

t.test('the forms of public-keys', async t => {
  for (const form of [
    `|\n  ${KEY} a\n\n  ${KEY} b`,
    `[${KEY} a, ${KEY} b]`,
    `{one: ${KEY} a, two: [${KEY} b]}`,
    `{0: {openssh-key: ${KEY} a}, 1: {openssh-key: ${KEY} b}}`,
  ])
    t.strictSame(parseNoCloudMetadata(`public-keys: ${form}`), { keys: [`${KEY} a`, `${KEY} b`] })
  t.strictSame(parseNoCloudMetadata('{"instance-id": "a", "local-hostname": "b"}'), {
    hostname: 'b',
    keys: [],
  })
})

t.test('devices that udev has still to handle are waited for', async t => {
  const { root } = await machine(t)
  await put(root, { '/run/udev/queue': '', [`${CARD}/ifindex`]: '2', '/sys/block/sda/device/type': '0' })
  t.equal(await isDriveComing(root), false, 'a machine with one disk waits for nothing')
  await put(root, { '/sys/bus/pci/devices/0000:00:05.0/class': '0x010000' })
  const drives = waitForDrives(root)
  for (const [what, files] of Object.entries({
    'a controller without a driver': {
      '/sys/bus/scsi/devices/2:0:0:0/type': '5',
      '/sys/bus/pci/devices/0000:00:05.0/driver': '',
    },
    'a CD without a driver': { '/sys/bus/scsi/devices/2:0:0:0/block/sr0': '' },
    'a CD that got its driver after the disks were listed': {
      '/sys/block/sr0/device/type': '5',
      '/sys/block/sr0/dev': '11:0',
    },
    'a CD without a label': {
      '/sys/block/sda/dev': '8:0',
      '/run/udev/data/b8:0': '',
      '/run/udev/data/b11:0': '',
    },
  })) {
    t.equal(await isDriveComing(root), true, what)
    await put(root, files)
  }
  await drives
  t.equal(await isDriveComing(root), false)
  const cards = readCards(root)
  t.equal(await isCardComing(root), true, 'a card without its name')
  await put(root, { '/run/udev/data/n2': 'E:ID_NET_NAME_PATH=enp0s18\n' })
  t.strictSame((await cards)[0].aliases, ['enp0s18'])
  const file = name => `[Match]\nName=${name}\n[Network]\nAddress=10.0.0.2/8\n`
  await put(root, {
    '/etc/systemd/network/a.network': file('eth0'),
    '/run/systemd/network/b.network': file('enp0s18'),
  })
  t.strictSame(await unmatchedNetworkFiles(root), [
    `a.network: no network interface matches eth0; there is ens18 (${MAC}). An interface without a file uses DHCP`,
  ])
})

t.test('a boot that gives up on a drive says so', async t => {
  const { root } = await machine(t)
  const warnings = async () =>
    (await findConfig({ root, network: false, drivesMs: 0, log: () => undefined })).warnings
  await put(root, { '/run/udev/queue': '' })
  t.equal(await warnings(), undefined, 'udev is busy with other devices')
  await put(root, { '/sys/bus/scsi/devices/2:0:0:0/type': '5' })
  t.strictSame(await warnings(), [
    'timed out waiting for udev to probe a drive; if that holds the configuration, restart the machine',
  ])
})

t.test('a wait for a network card or a disc warns when it times out', async t => {
  const { root } = await machine(t)
  const warnings = []
  const wait = { ms: 0, warn: line => warnings.push(line) }
  const look = async () => [(await readCards(root, wait)).length, await loadedDiscs(root, wait)]
  await look()
  t.strictSame(warnings, [], 'udev has finished')
  await put(root, {
    '/run/udev/queue': '',
    [`${CARD}/ifindex`]: '2',
    '/sys/bus/scsi/devices/2:0:0:0/type': '5',
  })
  t.strictSame(await look(), [1, []], 'the devices that exist are used')
  t.match(warnings, [/^timed out .* network card; /, /^timed out .* drive; /])
})
