// Machines that look like those of Hetzner and Azure, with mocks of their services.

import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { someKey } from '../lib/clouds/mock.ts'
import { IPV6, PRIVATE, PUBLIC } from '../lib/clouds/services.ts'
import { cloudHost } from './lib/cloud.ts'
import { FILE_TIMEOUT_MS, SLOW_COMMAND_MS } from './lib/guest.ts'
import { openLaboratory, testImage } from './lib/image.ts'
import { discOf } from './lib/proxmox.ts'

t.setTimeout(FILE_TIMEOUT_MS)
t.jobs = 2

const [OLD, OWN] = [someKey('old'), someKey('own')]
const UNIT = 'coreos-cloudinit-network'
const SETTLED = `while systemctl list-jobs | grep -qE '${UNIT}|networkd|count'; do sleep 1; done`
const FAILED = 'systemctl --failed --plain --no-legend | cut -d" " -f1'
const JOURNAL = "journalctl -b -o cat -u 'coreos-cloudinit*'"
const KEYS = 'cat .ssh/authorized_keys.d/*'
const HAS_IPV6 = `until ip -6 route show default | grep -q 'via fe80::1 '; do sleep 1; done; ip -6 address | grep -o ${IPV6}/64`
const USER_DATA = `#cloud-config
write_files:
  - path: /run/seen
    content: $public_ipv4 $private_ipv4
`
const BUILT_IN = `#cloud-config
hostname: built-in
ssh_authorized_keys: [${OWN}]
coreos:
  units:
    - name: count.service
      command: start
      content: |
        [Service]
        Type=oneshot
        ExecStart=/bin/sh -c 'echo started >> /run/count'
`

const laboratory = await openLaboratory()
const image = (await testImage({ quick: true })).images.raw

/** All that a command prints once the machine is configured. */
async function said(machine, command: string): Promise<string> {
  const { stdout, stderr } = await machine.ssh.exec(`${SETTLED}; ${command}`, { timeoutMs: SLOW_COMMAND_MS })
  return `${stdout}${stderr}`.trim()
}

async function shutDown(t, machine) {
  if (!t.passing()) t.comment(await said(machine, JOURNAL))
  await machine.powerdown()
}

t.test('Hetzner', async t => {
  const { key, mock, start } = await cloudHost(t, laboratory, 'hetzner', image)
  mock.server = { name: 'web-1', keys: [key, OLD], userData: `${USER_DATA}ssh_authorized_keys: [${OWN}]\n` }
  const all = `hostname; ${KEYS}; ${HAS_IPV6}; ${FAILED}; cat /run/seen`
  const expected = ['web-1', key, OLD, OWN, `${IPV6}/64`, `${PUBLIC} ${PRIVATE}`].join('\n')
  let machine = await start()
  t.equal(await said(machine, all), expected, 'name, keys, addresses and user data')
  await shutDown(t, machine)

  mock.fault = (_, response) => response.destroy()
  machine = await start()
  t.equal(await said(machine, all), expected, 'the same while the service is away')
  t.match(await said(machine, JOURNAL), /warning: metadata service: Hetzner: .*using its saved answers/)

  mock.fault = undefined
  mock.server = { name: 'db', keys: [key], userData: '#cloud-config\nhostname: [' }
  const again = `sudo systemctl restart ${UNIT} 2> /dev/null; hostname; ${KEYS}; ${FAILED}`
  t.equal(
    await said(machine, again),
    `db\n${key}\n${OWN}\n${UNIT}.service`,
    'a key is revoked despite bad user data',
  )

  // QEMU hides the source port from the mock, so the guest's firewall counts the connections from low ones.
  Object.assign(mock, { id: 'scaleway', sourcePort: () => 1 })
  mock.server = { name: 'paris', keys: [key], userData: '#cloud-config\nuser: ann\n' }
  const rule = 'ip daddr 169.254.42.42 tcp sport < 1024 counter'
  await said(
    machine,
    `sudo nft 'table ip low { chain out { type filter hook output priority 0; ${rule}; }; }'`,
  )
  t.match(await said(machine, 'sudo coreos-cloudinit -oem scaleway'), /0 failed\nScaleway: reported ready$/)
  t.match(
    await said(machine, 'sudo nft list table ip low'),
    /packets [1-9]/,
    'Scaleway is asked from a low port',
  )
  t.equal(
    (await machine.ssh.exec('hostname', { user: 'ann' })).stdout,
    'paris\n',
    'the default user has the keys',
  )

  mock.id = 'gce'
  mock.server.keys = [`${key} google-ssh {"expireOn":"2118-12-04T20:12:00+0000"}`]
  await said(machine, 'sudo coreos-cloudinit -oem gce')
  t.match(
    (await machine.ssh.exec(KEYS, { user: 'ann' })).stdout,
    /^expiry-time=.*\n$/,
    'sshd takes a key that expires',
  )
  await shutDown(t, machine)
})

t.test('Azure', async t => {
  const { folder, key, mock, start } = await cloudHost(t, laboratory, 'azure', image)
  const refusals = [410, 404, 429]
  mock.fault = (_, response) => refusals.length > 0 && response.writeHead(refusals.shift()).end()
  await writeFile(join(folder, 'disc.iso'), discOf('provisioning', { 'CustomData.bin': USER_DATA }))
  // biome-ignore format: each flag stands beside its value
  let machine = await start([
    '-drive', 'if=none,id=disc,file=disc.iso,format=raw,media=cdrom',
    '-device', 'virtio-scsi-pci', '-device', 'scsi-cd,drive=disc',
    '-netdev', 'hubport,id=fast,hubid=0', '-device', 'e1000,netdev=fast,romfile=,addr=0x12',
  ])
  const all = `hostname; ${KEYS}; ${FAILED}; cat /run/seen`
  t.equal(
    await said(machine, all),
    `web-1\n${key}\n${PUBLIC} ${PRIVATE}`,
    'name, keys, addresses and custom data',
  )
  t.equal(mock.reports, 1, 'it has reported ready')
  // QEMU has none of Azure's SR-IOV cards, so another driver takes the place of one.
  const swap =
    'sudo sed -i "s/ mana$/ e1000/" /run/systemd/network/00-azure-sriov.network && sudo networkctl reload'
  const unmanaged = "until networkctl | grep 's18 .*unmanaged'; do sleep 1; done"
  t.match(await said(machine, `${swap} && ${unmanaged}`), /unmanaged$/, 'an SR-IOV card is left alone')
  await said(machine, `echo ${btoa(BUILT_IN)} | base64 -d | sudo tee /usr/share/oem/cloud-config.yml`)
  await shutDown(t, machine)

  machine = await start()
  t.equal(
    await said(machine, `cat /run/count; ${all}`),
    `started\nbuilt-in\n${key}\n${OWN}\n${PUBLIC} ${PRIVATE}`,
    'built-in user data acts once, beside the keys and the custom data of the removed disc',
  )
  t.equal(mock.reports, 2)
  mock.server.userData = '#cloud-config\nhostname: ['
  t.equal(await said(machine, `sudo systemctl restart ${UNIT} 2> /dev/null; ${FAILED}`), `${UNIT}.service`)
  t.equal(mock.reports, 3, 'it reports ready despite bad user data')
  await shutDown(t, machine)
})
