// Packages of Debian suites that the image's lock does not cover.

import { silent } from '#lib/progress.ts'
import type { Cache } from '../../../build/cache/host/cache.ts'
import { fetchPackages } from '../../../build/deb/host/fetch.ts'
import { makeLock } from '../../../build/deb/host/relock.ts'
import { relockContext } from '../../../build/deb/host/repository.ts'
import { parseRequest } from '../../../build/deb/request.ts'
import { ROOT } from './image.ts'

export interface SuiteWish {
  suite: string
  components: string[]
  wanted: string[]
  /** Dependencies that are left out, each with its reason. */
  exclude?: Record<string, string>
}

/** `Deb` is a verified package in the cache. */
export interface Deb {
  name: string
  version: string
  sha256: string
  file: string
}

/**
 * `fetchFromSuite` returns today's versions of packages and their dependencies, from the configured mirror and under
 * Debian's signature. They are not locked, because such a suite drops a version within days.
 *
 * @throws UserError when the mirror lacks the suite or a package
 */
export async function fetchFromSuite(cache: Cache, wish: SuiteWish): Promise<Deb[]> {
  const { suite, components, ...group } = wish
  const text = JSON.stringify({ suites: [{ name: suite, archive: 'main', components }], groups: { group } })
  const context = await relockContext(ROOT, { cache, progress: silent })
  const { packages } = await makeLock({ ...context, request: parseRequest(text, suite), requestName: suite })
  const files = await fetchPackages(packages, context)
  return packages.map(({ name, version, sha256 }) => ({ name, version, sha256, file: files.get(sha256)! }))
}
