import { resolve } from 'node:path'
import { silent } from '#lib/progress.ts'
import { Cache } from '../../../build/cache/host/cache.ts'
import { groupOfExtension } from '../../../build/deb/extensions.ts'
import { findMirrors } from '../../../build/deb/host/apt.ts'
import { readLock } from '../../../build/deb/host/repository.ts'
import { packagesOf } from '../../../build/deb/lock.ts'
import { Tools } from '../../../build/tools/host/tools.ts'

/**
 * `findCompose` returns a folder with the `docker-compose` of the extension `compose`, to put first in PATH.
 * `docker-compose config` needs no Docker.
 */
export async function findCompose(): Promise<string> {
  const lock = await readLock(resolve(import.meta.dirname, '../../..'))
  // An extension's group lacks the packages that the image has.
  const compose = [...packagesOf(lock, groupOfExtension('compose')).map(({ name }) => name), 'libc6']
  const context = { cache: await Cache.open(), mirrors: findMirrors, progress: silent }
  return (await Tools.open({ ...lock, groups: { compose } }, context, 'compose')).programs
}
