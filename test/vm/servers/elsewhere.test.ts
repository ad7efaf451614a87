// A computer that cannot build, such as a Mac, has a server build under its old system.

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { namesIn } from '#lib/host/files.ts'
import { silent } from '#lib/progress.ts'
import { Cache } from '../../../build/cache/host/cache.ts'
import { fetchPackages } from '../../../build/deb/host/fetch.ts'
import { readLock } from '../../../build/deb/host/repository.ts'
import { supplyOf } from '../../../build/deb/host/supply.ts'
import { FakeMirror } from '../../lib/deb/mirror.ts'
import { ROOT } from '../lib/image.ts'
import { installPackage, NO_BUILDER, Operator, openSite } from './lib/operator.ts'

/** `startMirror` serves the locked packages from this host's cache, and returns its port. */
async function startMirror(t) {
  const [mirror, lock] = [await FakeMirror.start(), await readLock(ROOT)]
  const context = { cache: await Cache.open(), progress: silent }
  t.teardown(() => mirror.stop())
  mirror.trick = (request, response) => {
    const item = lock.packages.find(({ path }) => `/${path}` === decodeURIComponent(request.url))
    if (item === undefined) return false
    fetchPackages([item], { ...context, mirrors: supplyOf(ROOT, context)(lock) })
      .then(async paths => response.end(await readFile(paths.get(item.sha256))))
      .catch(error => response.destroy(error))
    return true
  }
  return Number(new URL(mirror.url).port)
}

t.setTimeout(0)

await t.test('with the local builder switched off', { timeout: 0 }, async t => {
  const site = await openSite(t)
  const ann = await Operator.open(site, 'ann', await installPackage(t))
  const server = await site.rent({ key: ann.user.publicKey, memoryMib: 2048, cpus: 2 })
  const mirror = `http://${await site.expose(await startMirror(t))}`
  Object.assign(ann.env, {
    ORLOP_CANNOT_BUILD: 'this is a test',
    ORLOP_CACHE: join(ann.user.home, 'cache'),
    ORLOP_DEBIAN_MIRROR: mirror,
    ORLOP_DEBIAN_SECURITY_MIRROR: mirror,
    ORLOP_DEBIAN_SNAPSHOT: 'off',
  })
  await server.untilLogin()
  t.match(
    await ann.said('create', server.dest, '--quick', ...NO_BUILDER),
    /core-01: Composing the disk.*core-01: fetching the parts/s,
  )
  t.match(await ann.said('status'), /core-01 +203\.0\.113\.11 +healthy +member/)
  t.strictSame(await namesIn(join(ann.env.ORLOP_CACHE, 'debs')), [], 'this computer has built nothing')
})
