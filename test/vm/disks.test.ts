// The example of docs/disks.md through the life of a machine: a container's data on xfs, on LUKS by the TPM, on RAID 1.

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { Machine } from '../../build/vm/machine/host/machine.ts'
import { patience } from '../lib/pace.ts'
import { apply, asRoot, attach, finish, JOURNAL } from './lib/disks.ts'
import { FILE_TIMEOUT_MS, machineFolder, restart, startMachine } from './lib/guest.ts'
import { openLaboratory, ROOT, testImage } from './lib/image.ts'
import { Releases } from './lib/releases.ts'
import { makeTpm } from './lib/tpm.ts'

t.setTimeout(2 * FILE_TIMEOUT_MS)
const laboratory = await openLaboratory()
const { images } = await testImage({ quick: true })
const releases = await Releases.open(await machineFolder(t))
t.teardown(() => releases.close())
await releases.offer('90.0.0')
const folder = await machineFolder(t)
const [ownTpm, otherTpm] = [await makeTpm(t), await makeTpm(t)]

const page = await readFile(join(ROOT, 'docs/disks.md'), 'utf8')
const CONFIG = /(^ {4}.*\n)+/m.exec(page)![0].replaceAll(/^ {4}/gm, '')
const CHANGED = `${CONFIG}  files: [{path: /mnt/data/new, contents: {inline: new}}]\n`
const REPLACED = CHANGED.replace('virtio-one', 'virtio-three')
const SECRET = 'written-by-a-container'
const READ = 'cat /mnt/data/rows'
const SCREEN = 'cat /run/issue.d/*'
let recoveryKey = ''

async function start(t: Test, config: string, disks: readonly string[], tpm = ownTpm): Promise<Machine> {
  const machine = await startMachine(t, laboratory, {
    folder,
    disk: { base: images.raw, format: 'raw' },
    firmwareFiles: { 'opt/io.orlop/config': config },
    extra: [...(await attach(folder, disks, 330)), ...(await tpm.plug())],
  })
  await machine.waitBoot({ count: 1, timeoutMs: patience(400_000) })
  t.comment(await asRoot(machine, JOURNAL))
  return machine
}

await t.test('the first boot, a restart and an update', async t => {
  const machine = await start(t, CONFIG, ['one', 'two'])
  const root = (script: string) => asRoot(machine, script)
  await root(`docker run -q --rm -v /mnt/data:/data busybox sh -c 'echo ${SECRET} > /data/rows'`)
  t.equal(
    await root('lsblk -srno TYPE,FSTYPE $(findmnt -no SOURCE -T /mnt/data/rows) | xargs'),
    'crypt xfs raid1 crypto_LUKS part linux_raid_member disk part linux_raid_member disk',
  )
  t.match(
    await root('ls /etc/luks; systemd-cryptenroll /dev/md/data'),
    /^SLOT TYPE\n +\d tpm2$/,
    'only the TPM has a key',
  )
  t.equal(await root('mdadm --wait /dev/md/data; systemctl --failed --no-legend'), '')
  recoveryKey = await root(`${/sudo (systemd-cryptenroll .*)/.exec(page)![1]} 2> /dev/null`)
  await restart(machine)
  t.equal(await root(READ), SECRET, 'after a restart')
  await releases.update(machine)
  await restart(machine)
  t.equal(await root(`. /etc/os-release; echo $VERSION_ID; ${READ}`), `90.0.0\n${SECRET}`, 'after an update')
  await finish(t, machine)
  const raw = await readFile(join(folder, 'one.img'))
  t.strictSame(
    [raw.includes('systemd-tpm2'), raw.includes(SECRET)],
    [true, false],
    'the disk shows only its header',
  )
})

await t.test('a changed configuration, with the disks in another order', async t => {
  const machine = await start(t, CHANGED, ['two', 'one'])
  t.equal(await asRoot(machine, `${READ} /mnt/data/new; systemctl --failed --no-legend`), `${SECRET}\nnew`)
  const foretold = await apply(machine, CHANGED, '--dry-run')
  t.comment(foretold)
  t.equal(foretold.match(/: kept/g)?.length, 5)
  await finish(t, machine)
})

await t.test('one disk of the two is gone, and another takes its place', async t => {
  const machine = await start(t, CHANGED, ['three', 'two'])
  const root = (script: string) => asRoot(machine, script)
  t.equal(
    await root('docker run --rm -v /mnt/data:/data busybox cat /data/rows'),
    SECRET,
    'with one disk gone',
  )
  t.match(await root(SCREEN), /warning: \/dev\/md\S+ is degraded/)
  t.match(
    await apply(machine, `${CHANGED}# Again.`),
    /runs without \S+data-1.*virtio-one did not appear.* 1 failed$/s,
  )
  t.match(await apply(machine, REPLACED), /0 failed$/)
  t.match(
    await root('until grep -qx 0 /sys/block/md*/md/degraded; do sleep 1; done; cat /proc/mdstat'),
    '[UU]',
  )
  await root('while grep -q degraded /run/issue.d/*; do sleep 1; done')
  await finish(t, machine)
})

await t.test('another TPM', async t => {
  const machine = await start(t, REPLACED, ['three', 'two'], otherTpm)
  const root = (script: string) => asRoot(machine, script)
  t.match(await root(SCREEN), 'error: the volume data stays locked')
  const withKey = (key: string) => REPLACED.replace('clevis:', `key_file: {inline: ${key}}, clevis:`)
  t.match(await apply(machine, withKey('wrong')), '/dev/md/data stays locked')
  t.match(await apply(machine, withKey(recoveryKey)), /0 failed$/)
  t.equal(await root(READ), SECRET, 'the recovery key opens it')
  await restart(machine)
  t.equal(await root(`ls /etc/luks; ${READ}`), SECRET, 'and from then on the new TPM')
  await finish(t, machine)
})
