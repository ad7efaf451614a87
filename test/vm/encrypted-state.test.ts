// The life of a disk from `orlop build --encrypt-state`, written over a plain installation.

import { execFileSync } from 'node:child_process'
import { open, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import { withDisk } from '../../build/disk/host/read.ts'
import { copySparse, readExactly } from '../../build/fs/host/sparse.ts'
import { buildImage } from '../../build/host/image.ts'
import { copyDisk } from '../../build/kits/host/work.ts'
import { SSH_FILES } from '../../build/vm/machine/ssh-arguments.ts'
import { layReleased, releasedIsMissing } from '../lib/released.ts'
import {
  BOUND,
  diskHolds,
  fetchUpdate,
  ONE_CPU,
  RECOVERY_KEY,
  SETTLED,
  shown,
  stateMiB,
} from './lib/encrypted.ts'
import { FILE_TIMEOUT_MS, machineFolder, startMachine } from './lib/guest.ts'
import { openLaboratory, ROOT, testImage } from './lib/image.ts'
import { Releases } from './lib/releases.ts'
import { asRoot, BOOT_MS, once, reboot } from './lib/shell.ts'
import { makeTpm, type Tpm } from './lib/tpm.ts'

t.setTimeout(2 * FILE_TIMEOUT_MS)

const [PLAIN, SECRET] = ['marked-plain-51c7e0', 'marked-secret-9d41ab']
const HEADER_BYTES = 4 << 20
const INTACT = `${SETTLED}; cat /var/secret; orlop-encryption status`
const store = (text: string) =>
  `${SETTLED}; echo ${text} | tee /{var,etc,root,home/core}/secret | logger; sync`

t.test('an encrypted STATE', async t => {
  const laboratory = await openLaboratory()
  const work = await machineFolder(t)
  const options = { root: ROOT, cache: laboratory.cache, progress: silent, quick: true }
  const { raw } = (await buildImage({ ...options, out: join(work, 'out'), encryptsState: true })).images
  const { offset } = await withDisk(raw, laboratory.tools, async disk => disk.partition('STATE'))
  const file = await copyDisk((await testImage({ quick: true })).images.raw, work, 2 ** 31)
  await using disk = await open(file, 'r+')
  const releases = await Releases.open(join(work, 'releases'))
  t.teardown(() => releases.close())
  const start = async (tpm?: Tpm) =>
    await startMachine(t, laboratory, {
      ...ONE_CPU,
      disk: { file, format: 'raw' },
      extra: (await tpm?.plug()) ?? [],
    })

  let machine = await start()
  const sh = (script: string) => asRoot(machine, script)
  await machine.waitBoot({ timeoutMs: BOOT_MS })
  t.equal(await sh(`${store(PLAIN)}; orlop-encryption`), 'running\nSTATE is not encrypted.')
  await machine.quit()
  t.ok(await diskHolds(file, PLAIN), 'the search finds a secret on a plain STATE')

  // Behind the image, the backup superblocks of the plain STATE stay.
  execFileSync('fallocate', ['--punch-hole', '--length', String((await stat(raw)).size), file])
  await copySparse(raw, disk, 0)
  const request = await readExactly(disk, offset, 512)
  machine = await start()
  t.match(await shown(machine, /state lost: .*\n/), /has no TPM 2.0; give/, 'without a TPM nothing is stored')
  await machine.quit()

  const tpm = await makeTpm(t)
  machine = await start(tpm)
  const stale = await shown(machine, RECOVERY_KEY)
  await machine.quit()
  // This is the disk after a power cut before the last write of the formatting.
  await disk.write(request, 0, request.length, offset)
  machine = await start(tpm)
  const key = await shown(machine, RECOVERY_KEY)
  await machine.waitBoot({ timeoutMs: BOOT_MS })
  t.equal(await sh(`${store(SECRET)}; orlop-encryption`), `running\n${BOUND}`, 'the first boot encrypts it')
  t.match(machine.console.transcript.text, `shown in this boot only:\n  ${key}\n`)
  t.ok((await stateMiB(machine)) > 750, 'it has grown')
  t.notMatch(await sh('journalctl; cat /run/orlop/*.log'), key, 'no log has the recovery key')
  t.match(await sh('bash -lic true'), 'orlop-encryption new-key', 'a login says how to get one')

  await releases.offer('0.2.0')
  await fetchUpdate(machine, releases)
  const mark = machine.console.mark()
  await reboot(machine)
  t.match(machine.boots.at(-1), { slot: 'b', version: '0.2.0' })
  t.equal(await sh(INTACT), `running\n${SECRET}\n${BOUND}`, 'it opens by itself after an update')
  t.notMatch(machine.console.transcript.text.slice(mark), /[Rr]ecovery key|FAILED/)

  await t.test('a slot of 6acda97', { skip: releasedIsMissing }, async t => {
    t.setTimeout(FILE_TIMEOUT_MS)
    const root = await layReleased(join(work, 'old'), '6acda97')
    const { buildSlot } = await import(join(root, 'build/host/image.ts'))
    const { Cache } = await import(join(root, 'build/cache/host/cache.ts'))
    const parts = await buildSlot({ ...options, root, cache: await Cache.open(), version: '0.3.0' })
    await releases.offer('0.3.0', () => parts)
    await fetchUpdate(machine, releases)
    const before = await readExactly(disk, offset, HEADER_BYTES)
    await sh('systemctl reboot')
    // That release does not announce its new host key.
    await rm(join(machine.folder, SSH_FILES.knownHosts))
    await machine.waitBoot({ count: 3, timeoutMs: BOOT_MS })
    t.match(machine.boots.at(-1), { slot: 'a', version: '0.3.0' })
    t.match(await sh('cat /run/orlop/fsck.log'), 'trying backup blocks', 'its e2fsck looks for superblocks')
    await sh(`${SETTLED}; ${once('test -e /run/orlop/boot-complete')}; slotctl set-active b; sync`)
    t.ok(before.equals(await readExactly(disk, offset, HEADER_BYTES)), 'and leaves the header as it was')
  })
  await machine.quit()

  machine = await start(await makeTpm(t))
  await shown(machine, 'STATE is locked: the TPM or the Secure Boot settings have changed')
  await machine.console.write(`${stale}\n`)
  await shown(machine, 'wrong recovery key')
  await machine.console.write(`${key.replaceAll('-', '').toUpperCase()}\n`)
  await machine.waitBoot({ timeoutMs: BOOT_MS })
  t.equal(
    await sh(INTACT),
    `running\n${SECRET}\n${BOUND}`,
    'the recovery key opens it, and enrolls another TPM',
  )
  t.notMatch(machine.console.transcript.text, stale, 'what is typed is not shown')
  await machine.powerdown()
  t.notOk(await diskHolds(file, SECRET), 'the secret is nowhere in the raw disk')
})
