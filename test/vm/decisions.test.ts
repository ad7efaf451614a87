// What the operator decides after an update is installed, and what a person decides at the machine: both hold. The machine
// is driven by its own units, and locksmithd restarts it.

import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import { buildImage } from '../../build/host/image.ts'
import { DemoServer } from '../demo/server.ts'
import { FILE_TIMEOUT_MS, startMachine } from './lib/guest.ts'
import { openLaboratory, ROOT } from './lib/image.ts'
import { Releases } from './lib/releases.ts'
import { asRoot, BOOT_MS, once, reboot } from './lib/shell.ts'

const [FIRST, REVOKED, REPLACED, GOOD] = ['96.0.0', '96.0.1', '96.0.2', '96.0.3']
/** The signed documents and the head of the index come on top of the patch. */
const DOCUMENT_BYTES_MAX = 64_000
/** The file is read first, since a client started again and again would take half the processor from the update. */
const AT_REST = `! grep -sE 'DOWNLOADING|VERIFYING' /run/update_engine/status.json &&
  update_engine_client -status -json | grep '"isBusy":false'`
const WINDOW = '/run/systemd/system/locksmithd.service.d/window.conf'
const CLOSE_WINDOW = `mkdir -p $(dirname ${WINDOW})
  printf '[Service]\\nEnvironment=LOCKSMITHD_REBOOT_WINDOW_START=%s LOCKSMITHD_REBOOT_WINDOW_LENGTH=1h\\n' $(date -d '+6 hours' +%H:%M) > ${WINDOW}
  systemctl daemon-reload`
const OPEN_WINDOW = `rm ${WINDOW}; systemctl daemon-reload; systemctl restart locksmithd`

t.setTimeout(2 * FILE_TIMEOUT_MS)
const laboratory = await openLaboratory()
const work = await mkdtemp(join(tmpdir(), 'orlop-decisions-'))
t.teardown(() => rm(work, { recursive: true, force: true }))
const { cache } = laboratory
const { images } = await buildImage({
  root: ROOT,
  out: join(work, 'out'),
  cache,
  progress: silent,
  quick: true,
  version: FIRST,
})
const machine = await startMachine(t, laboratory, { disk: { base: images.raw, format: 'raw' } })
const releases = await Releases.open(join(work, 'releases'))
t.teardown(() => releases.close())
const first = await releases.offer(FIRST)
const patched = await releases.offer(REVOKED)
const server = await DemoServer.start(join(work, 'server'), releases.folder)
t.teardown(() => server.close())
await machine.waitBoot({ timeoutMs: BOOT_MS })

const sh = (script: string) => asRoot(machine, script)
const status = async () => JSON.parse(await sh(once(AT_REST)))
const slots = async () => JSON.parse(await sh('slotctl status --json'))
const version = () => sh('. /etc/os-release; echo $VERSION_ID')

/** Runs a check as the timer does. */
async function check() {
  await sh(`${once('test -e /run/orlop/boot-complete')}; systemctl start update-engine-check`)
  return await status()
}

/** Opens the reboot window, and expects locksmithd to end without a restart. */
async function isNotStarted(t, reason: RegExp): Promise<void> {
  const boots = machine.boots.length
  await sh(`${OPEN_WINDOW}; ${once('systemctl show -P ActiveState locksmithd | grep -x inactive')}`)
  const seen = await status()
  t.match(seen, { operation: 'IDLE', reason })
  t.comment(seen.reason)
  t.match(
    await sh('journalctl -u locksmithd -o cat | grep ^locksmithd: | tail -n 1'),
    /no update waits for a restart/,
  )
  t.equal((await slots()).next, 'a')
  t.equal(machine.boots.length, boots)
  await sh(CLOSE_WINDOW)
}

t.test('the timer counts from the last check, whoever asks for the status', async t => {
  const timer = 'systemctl show -P NextElapseUSecMonotonic update-engine.timer'
  await sh(`mkdir -p /etc/coreos /run/systemd/system/update-engine.timer.d
    printf 'SERVER=${server.forMachines}\\nMIRROR=${releases.mirror}\\n' > /etc/coreos/update.conf
    printf '[Timer]\\nOnBootSec=\\nOnBootSec=1\\nOnUnitInactiveSec=40min\\nRandomizedDelaySec=0\\n' > /run/systemd/system/update-engine.timer.d/soon.conf
    ${CLOSE_WINDOW}; systemctl restart update-engine.timer
    ${once("grep 'no version is set' /run/update_engine/status.json")}`)
  const ended = once('systemctl show -P ActiveState update-engine | grep -x inactive')
  await sh(ended)
  const due = await sh(timer)
  t.match(due, /^(\d+h )?\d+min/)
  await sh(`update_engine_client -status; ${ended}`)
  t.equal(await sh(timer), due)
  await sh('systemctl stop update-engine.timer')
})

t.test('the machine takes a patch', async t => {
  await server.hurry([10_000])
  await server.targetWhenFound(REVOKED)
  const seen = await check()
  t.match(seen, { operation: 'UPDATED_NEED_REBOOT', newVersion: REVOKED }, seen.reason)
  const patch = patched.patches.find(({ from }) => from === first.root.verity.rootHash)
  t.equal(seen.toFetch, patch.size, 'and no chunk of the image')
  t.ok(seen.fetched <= patch.size + DOCUMENT_BYTES_MAX)
  t.comment(`image ${patched.root.size} bytes, patch ${patch.size}, fetched ${seen.fetched}`)
  t.match(await sh(once("journalctl -u locksmithd -o cat | grep 'window opens'")), /the reboot window opens/)
})

t.test('a version whose roll-out halts while it waits is not started', async t => {
  await server.command('halt')
  await isNotStarted(t, /96\.0\.1 is withdrawn: .* halted/)
  await server.command('resume')
  t.match(await check(), { operation: 'UPDATED_NEED_REBOOT', newVersion: REVOKED }, 'Resume brings it back')
})

t.test('a version that is revoked while it waits is not started', async t => {
  await releases.revoke(REVOKED)
  await isNotStarted(t, /96\.0\.1 is withdrawn: .*revoke/)
})

t.test('a newer one takes the place, and a server that hangs does not hold up the restart', async t => {
  for (const next of [REPLACED, GOOD]) {
    await releases.offer(next)
    await server.targetWhenFound(next)
    t.match(await check(), { operation: 'UPDATED_NEED_REBOOT', newVersion: next })
  }
  await server.hanging(() => reboot(machine, OPEN_WINDOW))
  t.equal(await version(), GOOD)
  t.comment(
    await sh(
      'journalctl -b -1 -u update-engine -u locksmithd -o cat | grep -E "withdrawn|/v1|10.0.2.2.*answer|restarting into"',
    ),
  )
  t.match(await check(), { reason: `the update server: it runs version ${GOOD}` })
})

t.test('a machine that was put back by hand stays there', async t => {
  await reboot(machine, 'slotctl set-active a && systemctl reboot')
  t.equal(await version(), FIRST)
  const seen = await check()
  t.match(seen, { operation: 'IDLE', reason: /96\.0\.3.*left|left.*96\.0\.3/ })
  t.comment(seen.reason)
  t.match((await server.machine('')).reason, { code: 'left' })
  await sh(`echo MIRROR=${releases.mirror} > /etc/coreos/update.conf`)
  t.match(await check(), { operation: 'IDLE', reason: /96\.0\.3 is not taken again/ }, 'without a server too')
  t.equal((await slots()).next, 'a')
  t.equal(await sh('systemctl is-system-running --wait'), 'running')
})
