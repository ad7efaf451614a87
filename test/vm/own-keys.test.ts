// A machine whose firmware trusts its owner alone: it takes the keys from the image, starts what they have signed, updates too,
// and nothing else.

import { join } from 'node:path'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import { buildImage } from '../../build/host/image.ts'
import { Passphrases } from '../../build/release/host/passphrase.ts'
import { makeOwner, readOwner } from '../../build/secure-boot/host/keys.ts'
import { VARIABLES } from '../../build/secure-boot/variable.ts'
import { typed } from '../lib/manual.ts'
import { patience } from '../lib/pace.ts'
import { checkHealthy } from './lib/checks.ts'
import { FILE_TIMEOUT_MS, machineFolder, restart, said, startMachine } from './lib/guest.ts'
import { openLaboratory, ROOT, testImage } from './lib/image.ts'
import { Releases } from './lib/releases.ts'
import { SECURE_MACHINE, withSecureBoot } from './lib/secure.ts'

t.setTimeout(FILE_TIMEOUT_MS)

/** From power on to a system that is whole, on one processor. */
const BOOT_MS = patience(300_000)
/** From a restart to what firmware or GRUB say of a file. */
const REFUSAL_MS = patience(120_000)
const FIRST = '96.0.0'
const SECOND = '97.0.0'

const laboratory = await openLaboratory()
const [work, folder] = [await machineFolder(t), await machineFolder(t)]
const passphrases = new Passphrases({ text: 'correct horse battery', source: 'the test' }, undefined)
await makeOwner(join(work, 'keys'), 'Harbour', passphrases)
const owner = await readOwner(join(work, 'keys'), passphrases)
const { images } = await buildImage({
  root: ROOT,
  out: join(work, 'out'),
  cache: laboratory.cache,
  progress: silent,
  version: FIRST,
  quick: true,
  owner,
})
const releases = await Releases.open(join(work, 'releases'))
t.teardown(() => releases.close())
await releases.offer(SECOND, parts => parts, owner)

const setUp = laboratory.tools.path('usr/share/OVMF/OVMF_VARS_4M.fd')
const machine = await startMachine(t, withSecureBoot(laboratory, setUp), {
  folder,
  disk: { base: images.raw, format: 'raw' },
  ...SECURE_MACHINE,
})

t.test('the firmware takes the keys from the image', async t => {
  t.match(await machine.waitBoot({ timeoutMs: BOOT_MS }), { slot: 'a', version: FIRST })
  // Some firmware keeps its db in setup mode, and Linux makes that immutable.
  const db = `/sys/firmware/efi/efivars/db-${VARIABLES.db}`
  const attributes = await said(
    machine,
    `sudo mount -o ro /run/orlop/dev/esp /mnt
     { printf '\\047\\000\\000\\000'; sudo cat /mnt/keys/KEK.auth; } | sudo dd of=${db} bs=64K iflag=fullblock status=none
     sudo umount /mnt
     lsattr ${db}`,
  )
  t.match(attributes, /^-+i-/)
  await keepFactoryKeys(t, db)
  const told = await said(machine, typed('secure-boot.md', 'sudo enroll-secure-boot'))
  t.match(told, /starts what you have signed, and nothing else/)
  await restart(machine, typed('secure-boot.md', 'sudo systemctl reboot'))
  t.equal(await said(machine, /od -An .*/.exec(told)![0]), '1', 'the check that it names')
  t.match(await said(machine, 'cat /sys/kernel/security/lockdown'), '[integrity]')
  const { stderr, code } = await machine.ssh.exec('sudo enroll-secure-boot')
  t.match({ stderr, code }, { stderr: /has keys already/, code: 1 })
  await checkHealthy(t, machine)
})

t.test('it starts a signed update', async t => {
  const conf = `MIRROR=${releases.mirror}`
  await said(machine, `sudo mkdir -p /etc/coreos; echo ${conf} | sudo tee /etc/coreos/update.conf`)
  const { stdout } = await machine.ssh.exec('sudo update_engine_client -update 2>&1', { timeoutMs: BOOT_MS })
  t.match(stdout, /NEED_REBOOT/)
  await restart(machine)
  t.match(await said(machine, '. /etc/os-release; echo $VERSION_ID'), SECOND)
})

t.test('it refuses a slot in whose configuration one word was added', async t => {
  await said(
    machine,
    `sudo mount /run/orlop/dev/esp /mnt
     sudo sed -i 's/^set slotargs="/&init=\\/bin\\/sh /' /mnt/b/slot.cfg
     sudo umount /mnt`,
  )
  const from = machine.console.mark()
  await machine.ssh.exec('sudo systemctl reboot')
  await machine.console.waitFor('not as its owner has signed it', { from, timeoutMs: REFUSAL_MS })
  await t.resolves(
    machine.console.waitFor('ORLOP: grub can not load slot=b', { from, timeoutMs: REFUSAL_MS }),
    'GRUB refuses the slot',
  )
  await machine.close()
})

t.test('it refuses what Microsoft and Debian have signed', async t => {
  const enrolled = withSecureBoot(laboratory, join(folder, 'ovmf-variables.fd'))
  const other = await startMachine(t, enrolled, {
    disk: { base: (await testImage()).images.raw, format: 'raw' },
    ...SECURE_MACHINE,
  })
  await t.resolves(
    other.console.waitFor('Access Denied', { timeoutMs: REFUSAL_MS }),
    'the firmware refuses it',
  )
})

/** This firmware shows no factory keys. A copy of the script takes a list from /tmp, and leaves setup mode on. */
async function keepFactoryKeys(t, db) {
  const { code, stderr } = await machine.ssh.exec('sudo enroll-secure-boot --keep-firmware-keys')
  t.match({ code, stderr }, { code: 1, stderr: /does not show its factory keys/ })
  const sizes = await said(
    machine,
    `set -e
     before=$(wc -c < ${db})
     cat ${db} > /tmp/dbDefault-${VARIABLES.PK}
     sed -e '/Default-/s|$variables/|/tmp/|g' -e '/^enroll PK/d' /usr/bin/enroll-secure-boot > /tmp/enroll
     sudo sh /tmp/enroll --keep-firmware-keys > /dev/null
     echo $before $(wc -c < ${db})`,
  )
  const [before, after] = sizes.split(' ').map(Number)
  t.ok(after > before * 1.5, `the firmware took both lists: ${sizes} bytes`)
}
