// Machines with the default devices of Proxmox and its cloud-init drive. The drive is their only source of a key.

import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { connect } from 'node:net'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import t from 'tap'
import { sha512crypt } from '../../daemons/cloudinit/cloudconfig/crypt.ts'
import { patience } from '../lib/pace.ts'
import { configDriveFiles, noCloudFiles, PROXMOX_DNS } from '../lib/proxmox.ts'
import { FILE_TIMEOUT_MS, GUEST_CPUS, machineFolder, SLOW_COMMAND_MS } from './lib/guest.ts'
import { openLaboratory } from './lib/image.ts'
import { AGENT_SOCKET, discOf, MAC, proxmoxHost, proxmoxImage } from './lib/proxmox.ts'

t.setTimeout(FILE_TIMEOUT_MS)
t.jobs = GUEST_CPUS

const OTHER_KEY = 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGG5VSpRJdSYPaTvaDeLdEEkwz7LhSHo8mSAlAOJ4xOa other'
const PASSWORD = 'open-sesame'
const HASH = sha512crypt(PASSWORD, 'pepper')
const GATEWAY = '10.0.2.2'
const LEASED = '10.0.2.15'
const LIST_SECONDS = Math.round(patience(120_000) / 1000)
const ADDRESSES = "ip -4 -o address show ens18 | grep -o 'inet [^ ]*' | cut -c6-"
const FAILED = 'systemctl --failed --plain --no-legend | cut -d" " -f1'
const JOURNAL = "journalctl -b -o cat -u 'coreos-cloudinit*'"
const BANNER = 'sudo cat /run/issue.d/50-coreos-cloudinit.issue'

const laboratory = await openLaboratory()
const image = await proxmoxImage(await machineFolder(t))

/** All that a command prints, so that one that fails is one failed check. */
async function said(machine, command: string): Promise<string> {
  const { stdout, stderr } = await machine.ssh.exec(command, { timeoutMs: SLOW_COMMAND_MS })
  return `${stdout}${stderr}`.trim()
}

/** Asks the guest agent, as `qm guest cmd` does. */
async function askAgent(folder: string, commands: string[]) {
  const socket = connect(join(folder, AGENT_SOCKET))
  const lines = createInterface({ input: socket })
  const answers = []
  for (const execute of commands) {
    socket.write(`${JSON.stringify({ execute })}\n`)
    answers.push(JSON.parse((await once(lines, 'line'))[0]).return)
  }
  socket.destroy()
  return answers
}

async function shutDown(t, machine) {
  if (!t.passing()) t.comment(await said(machine, `${JOURNAL} -u 'orlop-extensions*' -u qemu-guest-agent`))
  await machine.powerdown()
}

t.test('the default drive', async t => {
  const { folder, key, start } = await proxmoxHost(t, laboratory, image)
  const card = { mac: MAC, ip: '10.0.2.50', gateway: GATEWAY }
  const settings = { name: 'web', keys: [key, OTHER_KEY], user: 'ann', password: HASH, cards: [card] }
  let machine = await start(card.ip, discOf('cidata', noCloudFiles(settings)))
  t.equal(await said(machine, 'hostname; hostname -f'), 'web\nweb.lab.example')
  t.equal(await said(machine, ADDRESSES), '10.0.2.50/24')
  t.match(await said(machine, 'ip route show default'), `via ${GATEWAY} dev ens18 proto static`)
  t.match(
    await said(machine, 'resolvectl dns ens18; resolvectl domain ens18'),
    /10\.0\.2\.53\n.*lab\.example$/,
  )
  t.match(await said(machine, 'cat /etc/environment'), 'COREOS_PRIVATE_IPV4=10.0.2.50')
  t.equal(await said(machine, FAILED), '')
  t.equal((await machine.ssh.exec('sudo -n id -u', { user: 'ann' })).stdout, '0\n', 'ann administers it')
  t.equal(
    await said(machine, `echo ${PASSWORD} | su -c whoami ann 2> /dev/null`),
    'ann',
    'the password works',
  )
  t.match(
    await said(machine, JOURNAL),
    /config drive: no disk labelled config-2.*NoCloud: .*cidata: \d+ bytes/s,
  )
  t.notMatch(await said(machine, 'journalctl -b -o cat'), HASH)
  const identity = 'cat /etc/machine-id /etc/ssh/ssh_host_ed25519_key.pub'
  const before = await said(machine, identity)
  await shutDown(t, machine)

  const cards = [
    { ...card, ip: '10.0.2.51' },
    { mac: 'bc:24:11:00:00:99', ip: '10.0.3.1' },
  ]
  machine = await start(
    '10.0.2.51',
    discOf('cidata', noCloudFiles({ ...settings, name: 'db', keys: [key], cards })),
  )
  t.equal(await said(machine, `hostname; ${ADDRESSES}`), 'db\n10.0.2.51/24')
  t.equal(await said(machine, 'sudo sh -c "cat /home/*/.ssh/authorized_keys.d/*"'), `${key}\n${key}`)
  t.equal(await said(machine, identity), before, 'a new instance-id is not a clone')
  const unmatched = `00-eth1.network: no network interface matches ${cards[1].mac}; there is ens18 (${MAC})`
  t.match(await said(machine, JOURNAL), unmatched)
  t.match(await said(machine, BANNER), unmatched)
  if (t.equal(await said(machine, 'systemctl is-active qemu-guest-agent; true'), 'active')) {
    const [pong, interfaces] = await askAgent(folder, ['guest-ping', 'guest-network-get-interfaces'])
    t.strictSame(pong, {})
    t.equal(interfaces.find(({ name }) => name === 'ens18')['ip-addresses'][0]['ip-address'], '10.0.2.51')
  }
  await shutDown(t, machine)

  // The volume and the folder are there, and the files are not.
  const whole = discOf('cidata', { padding: ' '.repeat(1024 * 1024), ...noCloudFiles(settings) })
  machine = await start('10.0.2.51', whole.subarray(0, 512 * 1024))
  t.equal(
    await said(machine, `hostname; ${ADDRESSES}`),
    'db\n10.0.2.51/24',
    'a drive that is cut off changes nothing',
  )
  t.match(await said(machine, `${BANNER} | grep error:`), /^[^\n]*NoCloud: [^\n]*truncated[^\n]*$/)
  await shutDown(t, machine)
})

t.test('configdrive2, then a snippet with DHCP', async t => {
  const { key, start } = await proxmoxHost(t, laboratory, image)
  const card = { mac: MAC, ip: '10.0.2.60', gateway: GATEWAY }
  const settings = { name: 'old', keys: [key], user: 'root', cards: [card] }
  let machine = await start(card.ip, discOf('config-2', configDriveFiles(settings)))
  t.equal(await said(machine, `hostname; ${ADDRESSES}; ${FAILED}`), 'old\n10.0.2.60/24')
  t.match(await said(machine, 'resolvectl dns ens18'), PROXMOX_DNS.server)
  t.equal((await machine.ssh.exec('whoami', { user: 'root' })).stdout, 'root\n')
  await shutDown(t, machine)

  const page = await readFile(new URL('../../docs/proxmox.md', import.meta.url), 'utf8')
  const snippet = /```yaml\n(.*?)```/s.exec(page)[1].replace(/core-1=.*/, `old=http://${LEASED}:2380`)
  const files = noCloudFiles({ ...settings, cards: [{ mac: MAC, ip: 'dhcp' }] })
  machine = await start(LEASED, discOf('cidata', { ...files, 'user-data': snippet }))
  const listed = `timeout ${LIST_SECONDS} sh -c 'until fleetctl list-machines | grep -F ${LEASED}; do sleep 2; done' 2> /dev/null`
  t.match(await said(machine, listed), LEASED)
  t.equal(await said(machine, `hostname; ${ADDRESSES}; ${FAILED}`), `old\n${LEASED}/24`)
  await shutDown(t, machine)
})
