// Without a variant's name the ISO is made of metal: it starts with its microcode, and installs metal.

import { readFile, truncate, writeFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import { buildOutputs } from '../../build/formats/host/outputs.ts'
import { patience } from '../lib/pace.ts'
import { FILE_TIMEOUT_MS, machineFolder, said, startMachine } from './lib/guest.ts'
import { openLaboratory, ROOT } from './lib/image.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const BOOT_MS = patience(300_000)
const INSTALL_MS = patience(400_000)
const GIB = 1 << 30

const laboratory = await openLaboratory()
// A folder of its own, because other tests make files of these names from the default image.
const out = join(process.env.ORLOP_OUT || join(ROOT, 'out'), 'metal')
const { cache } = laboratory
const built = await buildOutputs({
  root: ROOT,
  out,
  cache,
  progress: silent,
  quick: true,
  formats: ['pxe', 'iso'],
})
const [iso = ''] = built.kits.iso!

t.test('the files have the names of the default image', async t => {
  const [, initrd = ''] = built.kits.pxe!
  for (const path of [iso, initrd]) t.match(basename(path), /^orlop-\d/)
  t.not(built.bootSystem?.rootHash, built.rootHash)
  const head = (await readFile(initrd)).toString('latin1', 0, 4096)
  t.match(head, /^070701.*kernel\/x86\/microcode\//s, 'the microcode is in front, uncompressed')
})

t.test('the disc installs the system that it runs', async t => {
  const disk = { file: join(await machineFolder(t), 'disk.raw'), format: 'raw' } as const
  await writeFile(disk.file, '')
  await truncate(disk.file, 4 * GIB)
  const disc = `if=none,id=disc,file=${iso},format=raw,media=cdrom,readonly=on`
  const extra = ['-drive', disc, '-device', 'ide-cd,drive=disc,bootindex=9']
  const machine = await startMachine(t, laboratory, { disk, extra })
  await machine.ssh.waitReady(BOOT_MS)
  t.equal(await said(machine, '. /etc/os-release; echo $NAME'), 'Orlop metal')
  const { code, stdout } = await machine.ssh.exec('sudo orlop-install -d /dev/vda 2>&1', {
    timeoutMs: INSTALL_MS,
  })
  t.equal(code, 0, stdout)
  await machine.close()
  const installed = await startMachine(t, laboratory, { disk })
  await installed.waitBoot({ timeoutMs: BOOT_MS })
  t.match(await said(installed, 'cat /proc/cmdline'), `orlop.roothash=${built.bootSystem!.rootHash}`)
})
