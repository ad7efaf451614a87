// `orlop up` starts from a quick image until there is one to release: the same system, compressed in seconds.
// start.test.ts boots it.

import { mkdir, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import { Cache } from '../../build/cache/host/cache.ts'
import { verifyDisk } from '../../build/disk/host/verify.ts'
import { buildImage } from '../../build/host/image.ts'
import { shareDownloads } from '../cli/lib/checkout.ts'
import { temporaryFolder } from '../cli/lib/folder.ts'
import { FILE_TIMEOUT_MS } from './lib/guest.ts'
import { openLaboratory, ROOT, testImage } from './lib/image.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const laboratory = await openLaboratory()
const released = await testImage()
const folder = await temporaryFolder(t, tmpdir(), 'orlop-quick-')
const options = { root: ROOT, out: join(folder, 'out'), progress: silent, quick: true }

t.test('without a released image a larger one is made', async t => {
  const cacheFolder = join(folder, 'cache')
  await mkdir(cacheFolder)
  await shareDownloads(laboratory.cache.root, cacheFolder)
  const { images, twins, sizes } = await buildImage({
    ...options,
    cache: await Cache.open(cacheFolder),
  })
  t.match(images.raw, /-quick\.raw$/)
  t.strictSame(twins, [images.raw])
  t.ok(sizes.root > released.sizes.root)
  for (const { name, problem } of await verifyDisk(images.raw, laboratory.tools))
    t.equal(problem, undefined, name)
})

t.test('when the released one is built it is taken, and both are known for the same system', async t => {
  const { images, twins, rootHash } = await buildImage({ ...options, cache: laboratory.cache })
  t.notMatch(images.raw, /-quick\.raw$/)
  t.equal(rootHash, released.rootHash)
  t.equal((await stat(images.raw)).size, released.sizes.raw)
  t.strictSame(twins, [images.raw, images.raw.replace('.raw', '-quick.raw')])
})
