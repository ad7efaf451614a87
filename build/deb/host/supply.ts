import type { Progress } from '#lib/progress.ts'
import { noteOnce } from '../../host/notes.ts'
import type { Lock } from '../lock.ts'
import { snapshotService } from '../snapshot.ts'
import { findMirrors } from './apt.ts'
import { checkArchive } from './archives.ts'
import type { Servers } from './fetch.ts'
import { readKeyFolder } from './keys.ts'

/** Gives the servers for the packages of a lock, as `fetchPackages` takes them. */
export type Supply = (lock: Lock) => () => Promise<Servers>

/**
 * The servers of this host. They are looked for when the first package is missing from the cache, and only once, so
 * that a command says once what it has chosen.
 */
export function supplyOf(
  root: string,
  context: { progress: Progress; signal?: AbortSignal | undefined },
): Supply {
  const { progress, signal } = context
  const note = noteOnce(progress)
  let mirrors: ReturnType<typeof findMirrors> | undefined
  return lock => async () => {
    const url = snapshotService(process.env)
    mirrors ??= findMirrors(process.env, undefined, { root, signal, note, warn: note })
    const found = await mirrors
    return {
      ...found,
      snapshot: url === undefined ? undefined : { url, suites: lock.suites },
      check: async (archive, suite, transport) => {
        // A mirror is known by the archive's first suite, since it may lack the later ones.
        const first = lock.suites.find(one => one.archive === archive)?.name ?? suite
        await checkArchive(found[archive], archive, first, {
          keys: await readKeyFolder(root),
          transport,
          signal,
        })
      },
    }
  }
}
