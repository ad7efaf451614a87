// A machine whose STATE is full keeps its slot, says so, and lets the administrator in.

import t from 'tap'
import { FILE_TIMEOUT_MS, startMachine } from './lib/guest.ts'
import { openLaboratory, testImage } from './lib/image.ts'
import { asRoot, BOOT_MS, once, reboot } from './lib/shell.ts'

/** Nothing else may write or delete between the filling and the restart. */
const FREEZE = 'systemctl kill -s STOP systemd-journald containerd; mkdir -p /var/junk; cd /var/junk'
const FILL_INODES = 'seq 1 $(stat -f -c %d .) | xargs touch'
const FILL_BLOCKS =
  'fallocate -l $(($(stat -f -c %a .) * 4096 - 1048576)) big; dd if=/dev/zero of=rest bs=1k; sync; dd if=/dev/zero of=last bs=1k'
const CLEAN = 'rm -rf /var/junk; systemctl start orlop-state-reserve'

t.setTimeout(FILE_TIMEOUT_MS)
const { images } = await testImage({ quick: true, bothSlots: true })
const machine = await startMachine(t, await openLaboratory(), {
  // The smallest disk has few inodes to fill.
  disk: { base: images.raw, format: 'raw', sizeBytes: 0 },
  firmwareFiles: { 'opt/io.orlop/config': '#cloud-config\nhostname: full\n' },
})
await machine.waitBoot({ timeoutMs: BOOT_MS })
const run = script => asRoot(machine, script)
// From its first use on, containerd starts at every boot.
await machine.ssh.output('sudo systemctl start containerd', { timeoutMs: BOOT_MS })

async function restartFull(t, fill, report) {
  const boots = machine.boots.length
  const from = machine.console.mark()
  const count = boots + 1
  t.comment(
    await run(`${FREEZE}; { ${fill}; } 2> /dev/null; sync; stat -f -c '%a blocks and %d inodes free' .`),
  )
  await machine.reset()
  await machine.waitBoot({ count, timeoutMs: BOOT_MS })
  t.equal(machine.boots.length, count, 'one boot')
  t.match(await run('slotctl status'), /slot a +good +tries 3/)
  t.match(await run(once('journalctl -b -o cat | grep "STATE is full ("')), report, 'in the journal')
  t.match(await run('cat /run/issue.d/*'), report, 'above the login prompt')
  t.match(machine.console.transcript.text.slice(from), report, 'on the console')
  t.match(await run('bash -lic true'), report, 'at a login')
  t.equal(await run('hostname'), 'full')
  t.comment(
    await run('systemctl --failed --plain --no-legend; journalctl -b -u orlop-health -o cat | grep ignored'),
  )
}

async function cleanUp(t) {
  t.equal(await run(CLEAN), '')
  t.equal(await run('touch /etc/written; ls /state/reserve/README'), '/state/reserve/README')
  t.notMatch(await run('cat /run/issue.d/*'), /STATE is full/)
}

t.test('of blocks', async t => {
  t.match(await run(once('ls /state/reserve/README')), /^\/state/)
  await restartFull(t, FILL_BLOCKS, /STATE is full \(\d+ MiB free\)/)
  t.equal(await run('systemctl --failed --plain --no-legend'), '', 'the reserve is enough for all units')
  await cleanUp(t)
})

t.test('of inodes', async t => {
  await restartFull(t, FILL_INODES, /STATE is full \(\d+ inodes free\)/)
  t.equal(await run('systemctl --failed --plain --no-legend'), '', 'the reserve is enough for all units')
  await cleanUp(t)
})

t.test('of both, with the reserve spent and a check of the administrator that needs room', async t => {
  const check = `mkdir -p /etc/orlop/health.d; printf '#!/bin/sh\\nhead -c 9M /dev/zero > /var/check\\n' > /etc/orlop/health.d/room
    chmod +x /etc/orlop/health.d/room; rm -r /state/reserve`
  await run(check)
  await restartFull(t, `touch big rest last; ${FILL_INODES}; ${FILL_BLOCKS}`, /STATE is full \(0 MiB free\)/)
  t.match(await run('cat /run/issue.d/*'), /\/etc is read-only, .*: clean up, then restart/)
  await reboot(machine, 'rm -rf /var/junk; systemctl reboot')
  await cleanUp(t)
  t.equal(await run(`${once('systemctl is-active containerd')}`), 'active')
})

t.test('a STATE that is read-only stays a failure', async t => {
  const verdict = await run(
    'echo u > /proc/sysrq-trigger; until grep -q " /state ext4 ro" /proc/mounts; do sleep 0.2; done; /usr/lib/orlop/health',
  )
  t.match(verdict, /^unhealthy: \/etc can not be written/)
})
