import { parseFlags } from '#lib/cli/flags.ts'
import { describeFailure } from '#lib/errors.ts'
import type { EtcdNode } from '#lib/etcd/types.ts'
import { readConfig } from './core/config.ts'
import { type Environment, FLAGS, readStore } from './core/locksmith-flags.ts'
import { decodeSemaphore } from './core/semaphore.ts'

export { FOLDER as LOCK_FOLDER } from './core/places.ts'

/** It holds the last line of locksmithd, while that runs. */
export const STATUS_FILE = '/run/update-engine/locksmithd.status'

/** Says why locksmithd would refuse these variables, for the program that sets them. Undefined if it takes them. */
export function refusalOf(env: Environment): string | undefined {
  try {
    readStore(parseFlags(FLAGS, []).flags, [], env, 'LOCKSMITHD')
    readConfig(env)
    return undefined
  } catch (error) {
    const line = describeFailure(error)
    if (line === undefined) throw error
    return line
  }
}

/** `holdersIn` returns the IDs of the machines that hold a lock at or below this node. An invalid lock has none. */
export function holdersIn({ key, dir, value, nodes }: EtcdNode): string[] {
  if (dir) return (nodes ?? []).flatMap(holdersIn)
  if (!key.endsWith('/semaphore')) return []
  try {
    return [...(decodeSemaphore(value, key).holders ?? [])]
  } catch {
    return []
  }
}
