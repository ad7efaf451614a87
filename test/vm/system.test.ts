// One machine beside what it stands on: OpenSSH, Docker's swarm, systemd's own check of a boot, the kernel's command line,
// a disk that cannot read a block. And its ports, held against docs/security.md: as shipped, and with the sample user-data.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { prepareDisk } from '../../build/vm/machine/host/disk.ts'
import { Machine } from '../../build/vm/machine/host/machine.ts'
import { ensureKey, Ssh } from '../../build/vm/machine/host/ssh.ts'
import type { MachineOptions } from '../../build/vm/machine/plan.ts'
import { offsetInSlotA } from './lib/extent.ts'
import { FILE_TIMEOUT_MS, machineFolder, SLOW_COMMAND_MS, said } from './lib/guest.ts'
import { openLaboratory, ROOT, testImage } from './lib/image.ts'
import { checkPorts, SOCKETS } from './lib/ports.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const SECTOR_BYTES = 512
/** No boot reads it. */
const UNREAD = '/usr/bin/ctr'
const WRONG_LOGINS = 8
const ADDRESS = '10.0.2.15'
const METADATA = JSON.stringify({ private_ipv4: ADDRESS, public_ipv4: ADDRESS })

t.test('a machine, and what it stands on', async t => {
  const laboratory = await openLaboratory()
  const { programs } = laboratory.host
  const { images } = await testImage()
  const folder = await machineFolder(t)
  const { file } = (await prepareDisk(folder, { base: images.raw, format: 'raw' }, programs)) as {
    file: string
  }
  const sector = (await offsetInSlotA(UNREAD, images.raw, laboratory.tools)) / SECTOR_BYTES
  // Without our registry, so that Docker has the image's own configuration.
  const options: MachineOptions = {
    name: 'test',
    folder,
    disk: {
      blockdevs: [
        `driver=file,node-name=file,filename=${file}`,
        'driver=qcow2,node-name=whole,file=file',
        `driver=blkdebug,node-name=disk,image=whole,inject-error.0.event=none,inject-error.0.iotype=read,inject-error.0.sector=${sector}`,
      ],
    },
    firmwareFiles: { 'opt/io.orlop/metadata': METADATA },
  }
  const machine = await Machine.start(options, laboratory.host)
  t.teardown(() => machine.close())
  await machine.waitBoot()

  await t.test('opens what the documentation says', async t =>
    checkPorts(t, await said(machine, SOCKETS), /every machine/, ['22/tcp']),
  )

  await t.test('has long time slices under emulation, and only there', async t => {
    const read = 'mount -t debugfs debugfs /tmp && cat /tmp/sched/base_slice_ns /tmp/sched/features'
    const scheduler = await said(machine, `sudo systemd-run -qP -p PrivateMounts=yes sh -c '${read}'`)
    t.equal(/^30000000\n.*NO_WAKEUP_PREEMPTION/.test(scheduler), machine.accelerator === 'tcg', scheduler)
    t.notMatch(await said(machine, 'cat /proc/mounts'), 'debugfs')
  })

  await t.test('serves updates as a user of its own, when somebody wants it', async t => {
    t.equal(await said(machine, 'systemctl is-enabled update-server || true'), 'disabled')
    // As the manual has it, while the server runs.
    const make = 'sudo -u updates update-server token alice --role admin --data /var/lib/update-server'
    await said(machine, 'sudo systemctl start update-server')
    await said(machine, 'until journalctl -u update-server -o cat | grep -q "answers at"; do sleep 1; done')
    const token = await said(machine, make)
    const ask = (path: string) => `curl -sS -H 'Authorization: Bearer ${token}' localhost:8000${path}`
    t.strictSame(JSON.parse(await said(machine, ask('/api/v1/session'))), { role: 'admin' })
    t.match(await said(machine, ask('/')), /<title>/)
    t.equal(await said(machine, 'ps -o user= -p $(systemctl show -P MainPID update-server)'), 'updates')
    t.equal(await said(machine, 'sudo stat -c "%U %a" /var/lib/update-server/updates.db'), 'updates 600')
    await said(machine, 'sudo systemctl stop update-server')
    t.equal(await said(machine, 'systemctl show -P Result update-server'), 'success')
  })

  await t.test('lets the right key in after many wrong ones from the same address', async t => {
    const port = machine.ports.get(22)!
    const stranger = await machineFolder(t)
    await ensureKey(stranger, programs)
    const wrong = new Ssh(stranger, programs, { user: 'core', port })
    const refusals = await Promise.all(Array.from({ length: WRONG_LOGINS }, () => wrong.exec('true')))
    for (const { stderr } of refusals) t.match(stderr, /Permission denied/)
    // A connection of its own: that of the other commands is open already.
    const right = new Ssh(folder, programs, { user: 'core', port })
    t.match(await right.exec('echo in'), { code: 0, stdout: 'in\n' })
  })

  await t.test('can be the first node of a swarm', async t => {
    const swarm = `docker swarm init --advertise-addr ${ADDRESS} && docker node ls && docker swarm leave --force`
    t.match(await machine.ssh.exec(swarm, { timeoutMs: SLOW_COMMAND_MS }), { code: 0, stdout: /Leader/ })
  })

  await t.test('restarts when its disk cannot read a block of the root', async t => {
    const userData = readFileSync(join(ROOT, 'image/examples/user-data'), 'utf8')
      .replace(/^ +discovery: .*\n/m, '')
      .replaceAll('<secret>', 'ab'.repeat(32))
    // For the next boot: systemd's own check, a console that logs in, and the sample without others to wait for.
    await said(
      machine,
      `sudo systemctl enable systemd-boot-check-no-failures 2>&1
       sudo mount /run/orlop/dev/esp /mnt
       sudo sed -i 's/^set slotargs="/&coreos.autologin=ttyS0 /' /mnt/a/slot.cfg
       sudo umount /mnt
       sudo mkdir -p /var/lib/coreos-install
       echo ${Buffer.from(userData).toString('base64')} | base64 -d | sudo tee /var/lib/coreos-install/user_data >/dev/null
       sync`,
    )
    // The connection hangs when the machine is gone; only one that lives on answers.
    const never = new Promise<string>(() => undefined)
    const answer = machine.ssh.exec(`cat ${UNREAD} >/dev/null; echo still here`).then(
      ({ stdout }) => (stdout === '' ? never : stdout),
      () => never,
    )
    t.equal(await Promise.race([machine.waitBoot({ count: 2 }).then(() => 'restarted'), answer]), 'restarted')
    t.match(machine.console.transcript.text, 'dm-verity device has I/O error')
  })

  await t.test("marks its slot good behind systemd's own check", async t => {
    t.match(machine.boots[1], { slot: 'a', tries: 2, version: /./ })
    t.equal(await said(machine, 'systemctl is-active systemd-boot-check-no-failures'), 'active')
    t.equal(await said(machine, 'journalctl -b -o cat | grep -i "ordering cycle" || true'), '')
  })

  await t.test('logs in on the console that the command line names, and on no other', async t => {
    t.equal(
      await said(
        machine,
        'until pgrep -u core -t ttyS0 >/dev/null; do sleep 1; done; pgrep -u core -t tty1 || true',
      ),
      '',
    )
  })

  await t.test('opens what the documentation says, with the sample user-data', async t => {
    await said(machine, 'until systemctl is-active etcd fleet; do sleep 1; done')
    checkPorts(t, await said(machine, SOCKETS), /every machine|sample user-data/, [
      '22/tcp',
      '2379/tcp',
      '2380/tcp',
      '2382/tcp',
      '2382/udp',
      '49153/tcp',
      '49154/tcp',
    ])
  })
})
