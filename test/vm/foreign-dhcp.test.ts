// `orlop pxe` beside a DHCP server that knows nothing of it, with the configuration of dnsmasq that it prints. Networks with cards
// of their own need root: elsewhere this is skipped.

import { spawn } from 'node:child_process'
import { join } from 'node:path'
import t from 'tap'
import { openOriginals } from '../compat/lib/programs.ts'
import { FILE_TIMEOUT_MS, machineFolder } from './lib/guest.ts'
import { openLaboratory, testImage } from './lib/image.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const skip = process.getuid() === 0 ? false : 'only root may make a network with a card for a machine'

t.test('machines find the boot server, by BIOS and by UEFI', { skip }, async t => {
  const { version } = await testImage({ kits: ['pxe'] })
  // No mirror is reached from within.
  await Promise.all([openOriginals(), openLaboratory()])
  const words = ['--net', '--pid', '--mount-proc', '--fork', '--kill-child', process.execPath]
  const inside = join(import.meta.dirname, 'lib/site.ts')
  const child = spawn('unshare', [...words, inside, await machineFolder(t), version], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const pieces = []
  for await (const piece of child.stdout) pieces.push(piece)
  t.strictSame(JSON.parse(Buffer.concat(pieces).toString()), { bios: 'core-07', uefi: 'core-07' })
})
