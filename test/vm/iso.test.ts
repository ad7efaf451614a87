// The medium of `orlop build --format iso`: a disc and a stick, with BIOS and with UEFI, and an installation from it.

import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { qemuImg } from '../../build/vm/machine/host/disk.ts'
import { patience } from '../lib/pace.ts'
import { FILE_TIMEOUT_MS, machineFolder, said, startMachine } from './lib/guest.ts'
import { openLaboratory, testImage } from './lib/image.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const BOOT_MS = patience(300_000)
const INSTALL_MS = patience(400_000)
const BYTES_MAX = 215_000_000
const GIB = 1 << 30

const laboratory = await openLaboratory()
const { kits, version } = await testImage({ kits: ['iso'] })
const [iso = ''] = kits.iso!
/** UEFI looks at those devices alone that the emulator names for a start. */
const disc = [
  '-drive',
  `if=none,id=disc,file=${iso},format=raw,media=cdrom,readonly=on`,
  '-device',
  'ide-cd,drive=disc,bootindex=9',
]

/** An empty disk. */
async function emptyDisk(folder: string) {
  await qemuImg(
    folder,
    ['create', '-q', '-f', 'qcow2', 'empty.qcow2', String(4 * GIB)],
    laboratory.host.programs,
  )
  return { file: join(folder, 'empty.qcow2'), format: 'qcow2' } as const
}

t.test('its size', async t => {
  const { size } = await stat(iso)
  t.ok(size <= BYTES_MAX, `${size} bytes`)
})

t.test('a disc with BIOS, and an installation without a network card', async t => {
  const disk = await emptyDisk(await machineFolder(t))
  const machine = await startMachine(t, laboratory, { disk, extra: disc, isOffline: true })
  // The console of the medium logs in by itself.
  await machine.console.waitFor(/core@\S+\$ /, { timeoutMs: BOOT_MS })
  const from = machine.console.mark()
  const lines = [
    "printf '#cloud-config\\nhostname: from-disc\\n' > user-data",
    'sudo orlop-install -d /dev/vda -c user-data',
    'echo status=$? cards=$(ls /sys/class/net).',
  ]
  await machine.console.write(`${lines.join('; ')}\n`)
  const [ended] = await machine.console.waitFor(/status=\d+ cards=.*\./, { from, timeoutMs: INSTALL_MS })
  t.equal(ended, 'status=0 cards=lo.')
  await machine.close()
  const installed = await startMachine(t, laboratory, { disk })
  t.match(await installed.waitBoot({ timeoutMs: BOOT_MS }), { slot: 'a', version })
  t.equal(await said(installed, 'hostname'), 'from-disc')
  await installed.close()
})

for (const [what, firmware, isStick] of [
  ['a disc with UEFI', 'uefi', false],
  ['a stick with BIOS', 'bios', true],
  ['a stick with UEFI', 'uefi', true],
] as const)
  t.test(what, async t => {
    const machine = await startMachine(t, laboratory, {
      firmware,
      disk: isStick ? { base: iso, format: 'raw' } : await emptyDisk(await machineFolder(t)),
      ...(isStick ? {} : { extra: disc }),
    })
    await machine.ssh.waitReady(BOOT_MS)
    t.equal(await said(machine, '. /etc/os-release; echo $VERSION_ID'), version)
    t.match(
      await said(machine, 'sudo orlop-install -d smallest -y 2>&1; true'),
      isStick ? /no suitable disk/ : /from the medium/,
    )
    await machine.close()
  })
