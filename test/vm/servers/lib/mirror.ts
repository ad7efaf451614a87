import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Test } from 'tap'
import type { Arch } from '#lib/architecture.ts'
import { silent } from '#lib/progress.ts'
import { Cache } from '../../../../build/cache/host/cache.ts'
import { fetchPackages } from '../../../../build/deb/host/fetch.ts'
import { readLock } from '../../../../build/deb/host/repository.ts'
import { supplyOf } from '../../../../build/deb/host/supply.ts'
import { FakeMirror } from '../../../lib/deb/mirror.ts'
import { ROOT } from '../../lib/image.ts'
import type { Operator } from './operator.ts'
import type { Site } from './site.ts'

/** `buildOnServers` gives an operator a computer that cannot build, and the servers a mirror of the locked packages. */
export async function buildOnServers(t: Test, site: Site, operator: Operator, arch?: Arch): Promise<void> {
  const mirror = `http://${await site.expose(await startMirror(t, arch))}`
  // Only the servers reach that mirror, so the computer has its one package already.
  const lock = await readLock(ROOT, { arch })
  const cache = await Cache.open(join(operator.user.home, 'cache'))
  const packages = lock.packages.filter(({ name }) => name === 'libatomic1')
  await fetchPackages(packages, {
    cache,
    progress: silent,
    mirrors: supplyOf(ROOT, { progress: silent })(lock),
  })
  Object.assign(operator.env, {
    ORLOP_CANNOT_BUILD: 'this is a test',
    ORLOP_CACHE: cache.root,
    ORLOP_DEBIAN_MIRROR: mirror,
    ORLOP_DEBIAN_SECURITY_MIRROR: mirror,
    ORLOP_DEBIAN_SNAPSHOT: 'off',
  })
}

/** `startMirror` serves the locked packages from this host's cache, and returns its port. */
async function startMirror(t: Test, arch: Arch | undefined): Promise<number> {
  const [mirror, lock] = [await FakeMirror.start(), await readLock(ROOT, { arch })]
  const context = { cache: await Cache.open(), progress: silent }
  t.teardown(() => mirror.stop())
  mirror.trick = (request, response) => {
    const item = lock.packages.find(({ path }) => `/${path}` === decodeURIComponent(request.url!))
    if (item === undefined) return false
    fetchPackages([item], { ...context, mirrors: supplyOf(ROOT, context)(lock) })
      .then(async paths => response.end(await readFile(paths.get(item.sha256)!)))
      .catch(error => response.destroy(error))
    return true
  }
  return Number(new URL(mirror.url).port)
}
