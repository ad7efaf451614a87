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
export function findCompose(): Promise<string> {
  // An extension's group lacks the packages that the image has.
  return findOnHost('compose', namesOf => [...namesOf(groupOfExtension('compose')), 'libc6'])
}

/** `findDocker` returns a folder with the image's `docker`, the client alone. */
export function findDocker(): Promise<string> {
  return findOnHost('docker', () => ['docker-cli', 'libc6'])
}

/** `findOnHost` unpacks packages that are locked for machines, and returns a folder with their programs. */
export async function findOnHost(
  title: string,
  choose: (namesOf: (group: string) => string[]) => string[],
): Promise<string> {
  const lock = await readLock(resolve(import.meta.dirname, '../../..'))
  const names = choose(group => packagesOf(lock, group).map(({ name }) => name))
  const context = { cache: await Cache.open(), mirrors: findMirrors, progress: silent }
  return (await Tools.open({ ...lock, groups: { [title]: names } }, context, title)).programs
}
