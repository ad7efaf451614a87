// Clones of a disk that has run get identities of their own, and a machine that was only moved can take its own back.

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { qemuImg } from '../../build/vm/machine/host/disk.ts'
import { SSH_FILES } from '../../build/vm/machine/ssh-arguments.ts'
import { FILE_TIMEOUT_MS, machineFolder, startMachine } from './lib/guest.ts'
import { openLaboratory, testImage } from './lib/image.ts'
import { asRoot, BOOT_MS, once } from './lib/shell.ts'

t.setTimeout(FILE_TIMEOUT_MS)
const laboratory = await openLaboratory()
const { images } = await testImage({ quick: true })
const work = await machineFolder(t)

/** Starts a machine with this UUID on an overlay of another disk. */
async function start(name, digit, base, format) {
  const file = join(work, `${name}.qcow2`)
  await qemuImg(
    work,
    ['create', '-q', '-f', 'qcow2', '-F', format, '-b', base, file],
    laboratory.host.programs,
  )
  const uuid = `${digit}234abcd-1111-4222-8333-444455556666`
  const machine = await startMachine(t, laboratory, {
    disk: { file, format: 'qcow2' },
    extra: ['-uuid', uuid],
  })
  await machine.waitBoot({ timeoutMs: BOOT_MS })
  return { machine, file, identity: JSON.parse(await asRoot(machine, 'orlop-identity --json')) }
}

const original = await start('original', 1, images.raw, 'raw')
await asRoot(original.machine, 'systemctl enable --now etcd; etcdctl set /whose original')
await original.machine.powerdown()
const [first, second] = await Promise.all(
  [2, 3].map(digit => start(`clone${digit}`, digit, original.file, 'qcow2')),
)

t.test('ids and host keys differ', async t => {
  const all = [original, first, second].map(one => one.identity)
  for (const identity of all) t.comment(JSON.stringify(identity))
  t.equal(new Set(all.map(one => one.machineId).filter(id => id.length === 32)).size, 3)
  t.equal(new Set(all.map(one => one.hostKey).filter(key => key.startsWith('SHA256:'))).size, 3)
  t.match(await asRoot(first.machine, 'journalctl -b -k -o cat | grep clone'), /this is a clone of 1234abcd-/)
})

t.test('etcd refuses the data of the original, and starts without it', async t => {
  const run = script => asRoot(first.machine, script)
  t.match(
    await run(once('journalctl -b -u etcd -o cat | grep "does not start"')),
    /\/var\/lib\/etcd\/member belongs/,
  )
  t.match(await run('cat /run/issue.d/*'), /etcd does not start/)
  t.equal(await run('systemctl is-active etcd'), 'inactive')
  t.equal(await run('rm -r /var/lib/etcd/member; systemctl start etcd; etcdctl set /whose clone'), 'clone')
  t.equal(await run('systemctl restart etcd; ETCDCTL_API=2 etcdctl get /whose'), 'clone')
  await first.machine.close()
})

t.test('a moved machine takes its identity back', async t => {
  const { machine } = second
  await asRoot(machine, 'orlop-identity restore')
  await machine.waitBoot({ count: 2, timeoutMs: BOOT_MS, ssh: false })
  await rm(join(machine.folder, SSH_FILES.knownHosts))
  t.match(JSON.parse(await asRoot(machine, 'orlop-identity --json')), {
    machineId: original.identity.machineId,
    hostKey: original.identity.hostKey,
  })
  t.equal(await asRoot(machine, once('ETCDCTL_API=2 etcdctl get /whose')), 'original')
})
