// A machine and its updates: bad releases by name, each of which leaves it on the version that it has and able to say why;
// then a good one, and what is fetched of it when the download is cut off.

import { copyFile, mkdir, mkdtemp, open, readFile, rm, truncate, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import { buildImage } from '../../build/host/image.ts'
import type { SlotParts } from '../../build/release/host/write.ts'
import { channelPath, releaseFolder } from '../../update-engine/release/places.ts'
import { VerityHasher } from '../../update-engine/slots/verity.ts'
import { DemoServer } from '../demo/server.ts'
import { patience } from '../lib/pace.ts'
import { Mirror } from '../lib/update/mirror.ts'
import { FILE_TIMEOUT_MS, machineFolder, said, startMachine } from './lib/guest.ts'
import { openLaboratory, ROOT } from './lib/image.ts'
import { Releases } from './lib/releases.ts'

const BOOT_MS = patience(400_000)
const CHANNEL = channelPath('stable')

// Beside another machine, this test takes most of the usual bound.
t.setTimeout(2 * FILE_TIMEOUT_MS)
const laboratory = await openLaboratory()
const work = await mkdtemp(join(tmpdir(), 'orlop-update-'))
t.teardown(() => rm(work, { recursive: true, force: true }))
const { cache, tools } = laboratory
const { images, version: first } = await buildImage({
  root: ROOT,
  out: join(work, 'out'),
  cache,
  progress: silent,
  // A version of its own is compressed as the releases are: else a machine would find nothing of them in its slot.
  quick: true,
  version: '89.0.0',
})
const releases = await Releases.open(join(work, 'releases'))
t.teardown(() => releases.close())
const machine = await startMachine(t, laboratory, {
  folder: await machineFolder(t),
  disk: { base: images.raw, format: 'raw' },
})
await machine.waitBoot({ timeoutMs: BOOT_MS })
// An update server decides, as for an operator who looks at its page.
const server = await DemoServer.start(join(work, 'server'), releases.folder)
t.teardown(() => server.close())
await said(
  machine,
  `sudo mkdir -p /etc/coreos
   printf 'MIRROR=%s\nSERVER=%s\n' ${releases.mirror} ${server.forMachines} | sudo tee /etc/coreos/update.conf`,
)
await said(machine, 'sudo update_engine_client -update; true')
await server.hurry([10_000])

/** Builds a release, and has the server offer it. */
async function offer(version: string, change?: (parts: SlotParts) => SlotParts): Promise<void> {
  await releases.offer(version, change)
  await server.targetWhenFound(version)
}

/** `shown` returns the text that the update server's page shows for this machine's last failure. */
async function shown(version: string): Promise<string> {
  const { history } = await server.machine('')
  const failure = history.find(one => /failed|interrupted/.test(one.kind) && one.version === version)
  return `${failure?.text} ${failure?.log ?? ''}`.trim()
}

/** Has the machine look for an update; gives the line by which it says how that went. */
async function update(words = ''): Promise<{ isInstalled: boolean; reason: string }> {
  const { stdout, stderr } = await machine.ssh.exec(`sudo update_engine_client -update ${words}`, {
    timeoutMs: BOOT_MS,
  })
  return {
    isInstalled: /CURRENT_OP=UPDATE_STATUS_UPDATED_NEED_REBOOT\n.*\n.*\n$/.test(stdout),
    reason: stderr.trim(),
  }
}

/** Has each version that starts write to the store of this machine. */
const STORY = `[Unit]
After=etcd.service
Requires=etcd.service
Before=orlop-health.service
[Service]
Type=oneshot
ExecStart=/bin/sh -c '. /etc/os-release; exec etcdctl set /started/$$VERSION_ID yes'
[Install]
WantedBy=multi-user.target
`

/** Writes a file of root's, with its folder. */
async function put(path: string, text: string): Promise<void> {
  const encoded = Buffer.from(text).toString('base64')
  const write = `echo ${encoded} | base64 -d | sudo tee ${path} >/dev/null`
  await said(machine, `sudo mkdir -p $(dirname ${path}) && ${write}`)
}

const versionNow = async (): Promise<string> => await said(machine, '. /etc/os-release; echo $VERSION_ID')
const next = async (): Promise<string> => JSON.parse(await said(machine, 'sudo slotctl status --json')).next
const inMirror = (path: string): string => join(releases.folder, path)

t.test('releases that are refused before anything would boot them', async t => {
  const refused = async (version: string, name: string, reason: RegExp): Promise<void> => {
    const seen = await update()
    t.match(seen, { isInstalled: false, reason }, name)
    t.equal(await next(), 'a', name)
    const told = await shown(version)
    t.match(told, reason, `${name}, as the page of the server shows it`)
    t.comment(`${name}: ${told}`)
  }
  await offer('90.0.0', parts => ({
    ...parts,
    root: { ...parts.root, verity: { ...parts.root.verity, rootHash: 'ab'.repeat(32) } },
  }))
  await refused('90.0.0', 'a wrong root hash', /assembled image has the root hash/)

  await offer('90.0.1')
  const whole = await open(inMirror(`${releaseFolder('90.0.1')}/root.img`), 'r+')
  const { size } = await whole.stat()
  await whole.close()
  // Its end is our binary and os-release, which no other version has.
  await truncate(inMirror(`${releaseFolder('90.0.1')}/root.img`), size / 2)
  await refused('90.0.1', 'a truncated image', /root\.img ends before byte/)

  await offer('90.0.2')
  await copyFile(inMirror(CHANNEL), join(work, 'channel.json'))
  await new Mirror(releases.folder).channel([])
  await refused('90.0.2', 'a wrong key', /has 0 of the 1 required signatures/)
  await copyFile(join(work, 'channel.json'), inMirror(CHANNEL))

  await offer('90.0.3')
  await update('-target=none')
  const now = await readFile(inMirror(CHANNEL))
  await copyFile(join(work, 'channel.json'), inMirror(CHANNEL))
  await refused('90.0.3', 'an older version replayed', /this machine has seen/)
  await writeFile(inMirror(CHANNEL), now)

  await offer('90.0.4')
  const esp = 'sudo mkdir -p /run/esp && sudo mount /run/orlop/dev/esp /run/esp'
  // Less is left than a kernel needs.
  const filling = '$(($(df --output=avail -B1 /run/esp | tail -n 1) - 8000000))'
  await said(machine, `${esp} && sudo fallocate -l ${filling} /run/esp/photos.zip && sudo umount /run/esp`)
  await refused('90.0.4', 'a full boot partition', /boot partition has room for/)
  await said(machine, `${esp} && sudo rm /run/esp/photos.zip && sudo umount /run/esp`)
})

/** With one try in place of three: how they are counted does not depend on what becomes of a boot. */
async function startNew(): Promise<void> {
  await said(
    machine,
    'sudo mkdir -p /run/esp && sudo mount /run/orlop/dev/esp /run/esp && sudo sed -i s/b_tries=3/b_tries=1/ /run/esp/grub/grubenv && sudo umount /run/esp',
  )
  const boots = machine.boots.length
  await machine.ssh.exec('sudo systemctl reboot')
  await machine.waitBoot({ count: boots + 2, timeoutMs: BOOT_MS })
}

t.test('releases that are given up after their start', async t => {
  const fellBack = async (version: string, name: string, reason: RegExp): Promise<void> => {
    const installed = await update()
    t.ok(installed.isInstalled, `${name}: ${installed.reason}`)
    await startNew()
    t.equal(await versionNow(), first, name)
    await update()
    t.match(await shown(version), reason, `${name}, as the page of the server shows it`)
    const seen = await update(`-target=${version}`)
    t.match(
      seen,
      { isInstalled: false, reason: new RegExp(`version ${version} has failed here before`) },
      name,
    )
    t.match(seen.reason, reason, name)
    t.comment(`${name}: ${seen.reason.split('\n')[0]}`)
  }
  await put('/etc/systemd/system/story.service', STORY)
  await said(machine, 'sudo systemctl daemon-reload && sudo systemctl enable --now etcd story')
  const empty = await emptyRoot()
  await offer('91.0.0', parts => ({ ...parts, root: empty }))
  await fellBack('91.0.0', 'an empty but valid file system', /it did not reach userspace/)

  // A wrong GOMEMLIMIT makes every Go program exit at once, with a message.
  const words = ['systemd.setenv=GOMEMLIMIT=wrong']
  await offer('91.0.1', parts => ({ ...parts, words: [...parts.words, ...words] }))
  await fellBack('91.0.1', 'boots but is not healthy', /containerd\.service/)
  t.match(await shown('91.0.1'), /Main process exited/, 'with the last lines of what failed')
  t.match(await said(machine, 'etcdctl get /started/91.0.1'), /yes$/, 'etcd has what the newer version wrote')
  t.match(await said(machine, `etcdctl set /started/${first} again`), /again$/)

  const check = '#!/bin/sh\ngrep -q orlop.slot=a /proc/cmdline || sleep infinity\n'
  const path = '/etc/orlop/health.d/50-test'
  await put(path, check)
  await said(machine, `sudo chmod 755 ${path}`)
  await offer('91.0.2')
  await fellBack('91.0.2', 'hangs', /50-test did not end in time/)
  await said(machine, `sudo rm ${path}`)
})

/** A file system without a file, with all that a release says of one. */
async function emptyRoot(): Promise<SlotParts['root']> {
  const [folder, path] = [join(work, 'empty'), join(work, 'empty.img')]
  await mkdir(folder)
  await tools.run('mkfs.erofs', ['--quiet', path, folder])
  const data = await readFile(path)
  const salt = '00'.repeat(32)
  const hasher = new VerityHasher(salt)
  hasher.update(data)
  const { tree, rootHash, dataBlocks } = hasher.finish()
  await writeFile(path, Buffer.concat([data, tree]))
  return { path, dataSize: data.length, verity: { rootHash, salt, dataBlocks } }
}

t.test('a good one', async t => {
  await offer('92.0.0')
  t.strictSame(await update(), { isInstalled: true, reason: '' })
  const boots = machine.boots.length
  await machine.ssh.exec('sudo systemctl reboot')
  await machine.waitBoot({ count: boots + 1, timeoutMs: BOOT_MS })
  t.equal(await versionNow(), '92.0.0')
  t.match(await update(), { isInstalled: false, reason: 'the update server: it runs version 92.0.0' })
  t.equal(await said(machine, 'systemctl is-system-running --wait'), 'running')
})
