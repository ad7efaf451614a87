// A machine with extensions goes from version to version: they come along, it waits for one that is missing, and has those of
// before when it falls back.

import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import { makeExtensions } from '../../build/extensions/host/build.ts'
import { buildImage } from '../../build/host/image.ts'
import { keysFolder } from '../../build/release/host/keyring.ts'
import type { SlotParts } from '../../build/release/host/write.ts'
import { patience } from '../lib/pace.ts'
import { FILE_TIMEOUT_MS, restart, said, startMachine } from './lib/guest.ts'
import { openLaboratory, ROOT } from './lib/image.ts'
import { Releases } from './lib/releases.ts'
import { asRoot, once } from './lib/shell.ts'

const BOOT_MS = patience(400_000)
const FIRST = '93.0.0'

t.setTimeout(FILE_TIMEOUT_MS)
const laboratory = await openLaboratory()
const work = await mkdtemp(join(tmpdir(), 'orlop-extensions-'))
t.teardown(() => rm(work, { recursive: true, force: true }))
const { cache } = laboratory
const { images } = await buildImage({
  root: ROOT,
  out: join(work, 'out'),
  cache,
  progress: silent,
  // A version of its own is compressed as the releases are: else a machine would find nothing of them in its slot.
  quick: true,
  version: FIRST,
})
const releases = await Releases.open(join(work, 'releases'))
t.teardown(() => releases.close())

/** Releases a version with these extensions. */
async function offer(version: string, names: string[], change = (parts: SlotParts) => parts): Promise<void> {
  const sources = { root: ROOT, cache, keys: keysFolder(), progress: silent, version }
  const extensions = await makeExtensions(names, sources)
  await releases.offer(version, parts => change({ ...parts, extensions }))
}

await offer(FIRST, ['tree', 'nfs'])
const machine = await startMachine(t, laboratory, { disk: { base: images.raw, format: 'raw' } })
await machine.waitBoot({ timeoutMs: BOOT_MS })
await said(
  machine,
  `sudo mkdir -p /etc/coreos; echo MIRROR=${releases.mirror} | sudo tee /etc/coreos/update.conf; echo REBOOT_STRATEGY=off | sudo tee -a /etc/coreos/update.conf`,
)
/** `tried` returns a command's output and exit status, also when it fails. */
const tried = async (command: string): Promise<string> => {
  const { code, stdout } = await machine.ssh.exec(`${command} 2>&1`, { timeoutMs: BOOT_MS })
  return `${stdout}status ${code}`
}
const update = async () => await tried('sudo update_engine_client -update')
const versionNow = async () => await said(machine, '. /etc/os-release; echo $VERSION_ID')

t.test('by name, from where updates come from', async t => {
  t.match(await tried('sudo extensionctl install htop'), /released without extension htop.*it has nfs, tree/s)
  t.match(await tried('sudo extensionctl install tree'), /installed tree: .*status 0/s)
  t.match(await tried('sudo extensionctl install tree'), /installed already/)
  t.match(await said(machine, 'tree --version'), /^tree v/)
})

t.test('the next version brings both along, also one that is installed while it waits', async t => {
  await offer('94.0.0', ['tree', 'nfs'])
  t.match(await update(), /UPDATED_NEED_REBOOT/)
  t.comment(await said(machine, 'journalctl -u update-engine -o cat | grep bytes'))
  const late = await tried('sudo extensionctl install nfs')
  t.match(late, /installed nfs: .*status 0/s)
  t.match(late, /94\.0\.0 waits for the restart/)
  t.comment(late)
  const brought = "journalctl -u update-engine -o cat | grep 'extension nfs is here'"
  t.match(await asRoot(machine, once(brought)), /for version 94\.0\.0/)
  await restart(machine)
  t.equal(await versionNow(), '94.0.0')
  t.match(await said(machine, 'tree --version'), /^tree v/)
  t.match(await tried('/usr/sbin/mount.nfs4 -V'), /nfs-utils/)
})

t.test('one without an extension waits until that is let go', async t => {
  // A wrong GOMEMLIMIT makes every Go program exit at once.
  const words = ['systemd.setenv=GOMEMLIMIT=wrong']
  await offer('95.0.0', ['nfs'], parts => ({ ...parts, words: [...parts.words, ...words] }))
  t.match(await update(), /95\.0\.0 waits: there is no extension tree/)
  t.match(await tried('sudo extensionctl remove tree'), /status 0/)
  t.match(await update(), /UPDATED_NEED_REBOOT/)
})

t.test('a machine that falls back has the extensions of before', async t => {
  const esp = 'sudo mkdir -p /run/esp && sudo mount /run/orlop/dev/esp /run/esp'
  await said(
    machine,
    `${esp} && sudo sed -i s/a_tries=3/a_tries=1/ /run/esp/grub/grubenv && sudo umount /run/esp`,
  )
  const boots = machine.boots.length
  await machine.ssh.exec('sudo systemctl reboot')
  await machine.waitBoot({ count: boots + 2, timeoutMs: BOOT_MS })
  t.equal(await versionNow(), '94.0.0')
  t.match(await tried('/usr/sbin/mount.nfs4 -V'), /nfs-utils/)
  t.match(await tried('extensionctl list'), /^nfs .*mounts/)
})
