// Extensions on a machine: put in while it works, there at the next start, taken away, and left out when they are damaged.

import { basename } from 'node:path'
import t from 'tap'
import { extensionBuilder } from './lib/extension.ts'
import { FILE_TIMEOUT_MS, machineFolder, restart, said } from './lib/guest.ts'
import { openLaboratory } from './lib/image.ts'
import { keptMachine } from './lib/kept.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const laboratory = await openLaboratory()
const out = await machineFolder(t)
const build = await extensionBuilder(laboratory, out)
const files = [await build('tree'), await build('nfs'), await build('tree', '9.9.9'), await build('metrics')]

const machine = await keptMachine(t)
for (const { path } of files) await machine.ssh.copyIn(path, `/home/core/${basename(path)}`)
const [tree, nfs, other, metrics] = files.map(({ path }) => basename(path))

interface Shown {
  extension: { name: string }
  state: string
  reason: string
}
const list = async (): Promise<Shown[]> => JSON.parse(await said(machine, 'extensionctl list --json'))
const states = async () => (await list()).map(({ extension, state }) => `${extension.name} ${state}`)
/** `tried` returns a command's output and exit status, also when it fails. */
const tried = async (command: string) => await said(machine, `(${command}) 2>&1; echo "status $?"`)

t.test('what does not fit or is damaged is refused', async t => {
  t.match(await tried(`sudo extensionctl install ${other}`), /fits version 9\.9\.9 .*\nstatus 1/)
  await said(machine, `cp ${tree} bad.ext; printf x | dd of=bad.ext bs=1 seek=5000 conv=notrunc status=none`)
  t.match(await tried(`sudo extensionctl install ${nfs} bad.ext`), /bad\.ext.*\nstatus 1/)
  t.match(await tried(`extensionctl install ${tree}`), /root.*\nstatus 1/)
  t.strictSame(await list(), [], 'all of them or none')
  t.match(await tried('command -v tree'), /^status 1/)
})

t.test('two are put in, and nothing else of the machine is restarted', async t => {
  const before = await said(
    machine,
    'systemctl show -P MainPID containerd sshd systemd-networkd; cat /proc/uptime',
  )
  t.match(
    await tried(`sudo extensionctl install ${tree} ${nfs}`),
    /installed tree: tree .*\ninstalled nfs: .*\nstatus 0/,
  )
  t.match(await said(machine, 'tree --version'), /^tree v/)
  t.match(await tried('/usr/sbin/mount.nfs4 -V'), /nfs-utils/)
  t.strictSame(await states(), ['nfs used', 'tree used'])
  const after = await said(
    machine,
    'systemctl show -P MainPID containerd sshd systemd-networkd; cat /proc/uptime',
  )
  t.strictSame(after.split('\n').slice(0, -1), before.split('\n').slice(0, -1))
  t.match(await tried('sudo touch /usr/x'), 'Read-only file system')
})

t.test('they are there again at the first login after a restart', async t => {
  await restart(machine)
  t.match(await said(machine, 'tree --version'), /^tree v/)
  t.strictSame(await states(), ['nfs used', 'tree used'])
  t.equal(await said(machine, 'systemctl list-units --failed --no-legend'), '')
})

t.test('one is taken away', async t => {
  t.match(await tried('sudo extensionctl remove none'), /there is no extension none.*\nstatus 1/s)
  t.match(await tried('sudo extensionctl remove nfs'), /status 0/)
  t.match(await tried('ls /usr/sbin/mount.nfs4'), 'No such file')
  t.match(await said(machine, 'tree --version'), /^tree v/)
})

t.test('one whose file was changed is left out, and the machine says so', async t => {
  await said(
    machine,
    'printf x | sudo dd of=$(ls /var/lib/orlop/extensions/*.ext) bs=1 seek=5000 conv=notrunc status=none',
  )
  await restart(machine)
  t.match(await tried('tree --version'), /status 127/)
  t.strictSame(await states(), ['tree left-out'])
  t.match(await said(machine, 'journalctl -b -o cat -u orlop-extensions'), /extension tree is left out: /)
  t.match(await said(machine, 'sudo slotctl status'), /good/)
  t.match(await tried(`sudo extensionctl install ${tree}`), /status 0/)
  t.strictSame(await states(), ['tree used'])
})

t.test('one stays installed if its service does not start', async t => {
  const unit = 'prometheus-node-exporter.service'
  const dropIn = `/run/systemd/system/${unit}.d`
  await said(
    machine,
    `sudo mkdir ${dropIn}; printf '[Service]\\nExecStartPre=false\\nRestart=no\\n' | sudo tee ${dropIn}/fail.conf`,
  )
  t.match(
    await tried(`sudo extensionctl install ${metrics}`),
    `extension metrics is installed, but a service does not start; see journalctl -u ${unit}\nstatus 1`,
  )
  await said(machine, `sudo rm -r ${dropIn}; sudo extensionctl install ${nfs}`)
  t.strictSame(await states(), ['metrics used', 'nfs used', 'tree used'])
  t.equal(await said(machine, 'ls /var/lib/orlop/extensions/*.ext | wc -l'), '3')
  t.equal(await tried(`sudo systemctl start ${unit}`), 'status 0')
})

t.test('one is removed and installed again while a program runs from the old overlay', async t => {
  await said(machine, 'sudo systemd-run -p Type=exec sleep infinity; sudo extensionctl remove tree')
  t.match(await tried(`sudo extensionctl install ${tree}`), /status 0/)
  t.match(await tried('tree --version'), /^tree v/)
})
