// The locked runc runs containers on arm64, and the machine names its boot loader.

import t from 'tap'
import { LOADERS_COMMAND, loadersOf } from '../../../build/cluster/loaders.ts'
import { readLock } from '../../../build/deb/host/repository.ts'
import { checkPair, createPair, runcOf } from '../lib/containers.ts'
import { FILE_TIMEOUT_MS, startMachine } from '../lib/guest.ts'
import { openLaboratory, ROOT, testImage } from '../lib/image.ts'
import { asRoot, BOOT_MS } from '../lib/shell.ts'

t.setTimeout(2 * FILE_TIMEOUT_MS)
t.test('on an arm64 machine', async t => {
  const lock = await readLock(ROOT, { arch: 'arm64' })
  const { images } = await testImage({ arch: 'arm64', quick: true })
  const disk = { base: images.raw, format: 'raw' } as const
  const machine = await startMachine(t, await openLaboratory('arm64'), { disk })
  await machine.waitBoot({ timeoutMs: BOOT_MS })
  t.equal(await asRoot(machine, 'uname -m'), 'aarch64')
  t.equal(
    await runcOf(machine),
    /^[\d.]+/.exec(lock.packages.find(({ name }) => name === 'runc')!.version)![0],
  )
  t.equal(`${await asRoot(machine, `${LOADERS_COMMAND} | sort -u`)}\n`, loadersOf(lock))
  const pair = await createPair(machine, 'web', 8081)
  await checkPair(t, machine, pair, 1)
  await asRoot(machine, 'docker restart web')
  await checkPair(t, machine, pair, 2)
})
