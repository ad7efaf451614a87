// The image without Docker: containers run by containerd alone.

import t from 'tap'
import { silent } from '#lib/progress.ts'
import { buildImage } from '../../build/host/image.ts'
import { REGISTRY_ADDRESS } from '../../build/vm/machine/plan.ts'
import { checkHealthy, checkRoot } from './lib/checks.ts'
import { apply } from './lib/disks.ts'
import { FILE_TIMEOUT_MS, machineFolder, said, startMachine } from './lib/guest.ts'
import { openLaboratory, ROOT } from './lib/image.ts'

t.setTimeout(FILE_TIMEOUT_MS)

t.test('a machine of the variant minimal', async t => {
  const laboratory = await openLaboratory()
  const { images } = await buildImage({
    root: ROOT,
    out: await machineFolder(t),
    cache: laboratory.cache,
    progress: silent,
    variant: 'minimal',
    quick: true,
  })
  const machine = await startMachine(t, laboratory, { disk: { base: images.raw, format: 'raw' } })
  t.match(await machine.waitBoot(), { slot: 'a', rooted: true })
  await checkHealthy(t, machine)
  await checkRoot(t, machine)
  t.match(await said(machine, '. /etc/os-release; echo $PRETTY_NAME'), /minimal/i)
  t.equal(await said(machine, 'command -v docker dockerd || echo none'), 'none')
  const config = 'variant: fcos\nversion: 1.5.0\nstorage: {disks: [{device: /dev/vdb, wipe_table: true}]}'
  t.match(await apply(machine, config), 'this image has no sfdisk; the variant minimal lacks the disk tools')
  const image = `${REGISTRY_ADDRESS}/library/busybox:latest`
  await said(machine, `sudo ctr image pull --plain-http ${image}`)
  t.equal(await said(machine, `sudo ctr run --rm ${image} it /bin/echo hello world`), 'hello world')
})
