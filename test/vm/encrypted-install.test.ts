// A machine that nobody watches: installed with an encrypted STATE, and looked after by SSH alone.

import { rm, truncate, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import { buildSlot } from '../../build/host/image.ts'
import { within } from '../../build/vm/machine/host/deadline.ts'
import { ensureKey } from '../../build/vm/machine/host/ssh.ts'
import { SSH_FILES } from '../../build/vm/machine/ssh-arguments.ts'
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
import { asRoot, BOOT_MS } from './lib/shell.ts'
import { makeTpm } from './lib/tpm.ts'

t.setTimeout(2 * FILE_TIMEOUT_MS)

const SECRET = 'marked-secret-27be6f'
const GIB = 2 ** 30
const INTACT = `${SETTLED}; cat /etc/secret; echo; orlop-encryption status`
const AS_INSTALLED = `running\n${SECRET}\n${BOUND}`

const butane = (key: string) => `variant: fcos
version: 1.5.0
boot_device: { luks: { tpm2: true } }
kernel_arguments: { should_exist: [installed.word=1] }
passwd: { users: [{ name: core, ssh_authorized_keys: ["${key}"] }] }
storage:
  files:
    - { path: /etc/secret, contents: { inline: ${SECRET} } }
    - { path: /etc/systemd/network/10-open.netdev, contents: { inline: "[NetDev]\\nName=d0\\nKind=dummy" } }
    - { path: /etc/systemd/network/10-secret.netdev, contents: { inline: "[WireGuard]\\nPrivateKey=x" } }
`

t.test('a headless machine with an encrypted STATE', async t => {
  const laboratory = await openLaboratory()
  const [image = '', initrd = '', pieces = ''] = (await testImage({ kits: ['pxe'], quick: true })).kits.pxe!
  const folder = await machineFolder(t)
  const file = join(folder, 'disk.raw')
  await writeFile(file, '')
  await truncate(file, 2 * GIB)
  const releases = await Releases.open(join(folder, 'releases'))
  t.teardown(() => releases.close())
  await writeFile(join(folder, 'config'), butane(await ensureKey(folder, laboratory.host.programs)))
  const tpm = await makeTpm(t)
  const start = async (more: object) =>
    await startMachine(t, laboratory, {
      ...ONE_CPU,
      folder,
      disk: { file, format: 'raw' },
      extra: await tpm.plug(),
      ...more,
    })
  // Only the configuration lets us into the installed system.
  const installed = { credentials: { 'ssh.authorized_keys.core': '\n' } }

  const commandLine = 'console=ttyS0,115200n8 panic=60 quiet ro rootfstype=ramfs'
  let machine = await start({ kernel: { image, initrd, commandLine } })
  const sh = (script: string) => asRoot(machine, script)
  await machine.ssh.waitReady(BOOT_MS)
  await machine.ssh.copyIn(pieces, '/tmp/pieces')
  await machine.ssh.copyIn(join(folder, 'config'), '/tmp/config')
  const install = 'orlop-install -d /dev/vda -f /tmp/pieces'
  t.match(
    await sh(`mv /dev/tpmrm0 /dev/away; ${install} --encrypt tpm2; mv /dev/away /dev/tpmrm0`),
    /^orlop-install: cannot encrypt STATE: this machine has no TPM 2.0; nothing was written.*$/,
  )
  const report = await machine.ssh.output(`umask 077; sudo ${install} -c /tmp/config`, { timeoutMs: BOOT_MS })
  const [first] = RECOVERY_KEY.exec(report)!
  t.match(
    await sh('udevadm settle; orlop-reset --disk /dev/vda --dry-run; ls /dev/mapper'),
    /^A reset of \/dev\/vda .*\ncontrol\nroot$/s,
    'a system in memory opens it for a reset',
  )
  await machine.quit()

  // UEFI gives PCR 7 another value than the installer saw.
  machine = await start({ ...installed, firmware: 'uefi' })
  await machine.waitBoot({ count: 1, timeoutMs: BOOT_MS })
  t.equal(await sh(INTACT), AS_INSTALLED, 'the first boot binds it')
  t.match(await sh('cat /proc/cmdline'), 'installed.word=1', 'and has its kernel arguments')
  const [key] = RECOVERY_KEY.exec(await sh('orlop-encryption new-key'))!
  t.match(await sh('orlop-reset --template'), 'would share its key')
  await machine.powerdown()

  await truncate(file, 3 * GIB)
  machine = await start(installed)
  t.match(
    await shown(machine, /state lost: .*\n/),
    'orlop-encryption enroll',
    'another PCR 7 keeps it locked',
  )
  await machine.waitBoot({ count: 1, timeoutMs: BOOT_MS })
  t.equal(
    await sh('ls /etc/systemd/network'),
    '10-open.netdev',
    'SSH keys and network are there, secrets are not',
  )
  t.match(
    await sh(`echo ${first} | orlop-encryption enroll`),
    'wrong recovery key',
    'the first key is revoked',
  )
  t.match(await sh(`echo ${key} | orlop-encryption enroll`), 'Restart the machine')
  await sh(`${SETTLED}; echo start=2560MiB,size=100MiB | sfdisk --force --append /dev/vda`)
  await sh('systemctl reboot')
  // The host key of the locked boot was a temporary one.
  await rm(join(folder, SSH_FILES.knownHosts))
  await machine.waitBoot({ count: 2, timeoutMs: BOOT_MS })
  t.equal(await sh(INTACT), AS_INSTALLED, 'it is enrolled again by SSH')
  t.equal(Math.round((await stateMiB(machine)) / 100), 13, 'it has grown up to the next partition')
  t.equal(await sh('lsblk -nro SIZE /dev/vda7'), '100M')

  const options = { root: ROOT, cache: laboratory.cache, progress: silent, quick: true }
  const minimal = await buildSlot({ ...options, version: '0.2.0', variant: 'minimal' })
  await releases.offer('0.2.0', () => minimal)
  await fetchUpdate(machine, releases)
  const count = machine.boots.length + 4
  await sh('systemctl reboot')
  await shown(
    machine,
    'failed slot=b reason=STATE is encrypted, and this variant of the image has no cryptsetup',
  )
  t.match(
    await machine.waitBoot({ count, timeoutMs: 2 * BOOT_MS }),
    { slot: 'a' },
    'an update to minimal is undone',
  )

  await machine.qmp.execute('set-action', { reboot: 'shutdown' })
  await sh(`${SETTLED}; touch /var/old; orlop-encryption suspend; orlop-reset --yes`)
  await within(machine.ended, BOOT_MS, 'the restart of the reset')
  await machine.quit()
  machine = await start({ ...installed, firmware: 'uefi' })
  await machine.waitBoot({ count: 1, timeoutMs: BOOT_MS })
  t.equal(
    await sh(`ls /var | grep old; ${INTACT}`),
    AS_INSTALLED,
    'it outlasts a reset, and a new PCR 7 if suspended',
  )
  await machine.powerdown()
  t.notOk(await diskHolds(file, SECRET), 'the configuration is nowhere in the raw disk')
})
