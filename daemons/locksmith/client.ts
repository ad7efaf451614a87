import { parseFlags } from '#lib/cli/flags.ts'
import { describeFailure } from '#lib/errors.ts'
import type { EtcdNode } from '#lib/etcd/types.ts'
import { readConfig } from './core/config.ts'
import { type Environment, FLAGS, readStore } from './core/locksmith-flags.ts'
import { decodeSemaphore } from './core/semaphore.ts'
import { lookAtWindow } from './core/window.ts'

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

/** `nextWindow` says when these variables next let the machine restart. Undefined for any time, for never, and for invalid ones. */
export function nextWindow(
  env: Environment,
  now: Date,
): { opensAt: number; lengthMs: number; everyMs: number } | undefined {
  try {
    const { strategy, window } = readConfig(env)
    if (window === undefined || strategy === 'off') return undefined
    const everyMs = (window.day === undefined ? 1 : 7) * 24 * 3_600_000
    return {
      opensAt: now.getTime() + lookAtWindow(window, now).opensInMs,
      lengthMs: window.lengthMs,
      everyMs,
    }
  } catch (error) {
    if (describeFailure(error) === undefined) throw error
    return undefined
  }
}

/** `windowLeftMs` says how long the window of these variables stays open: 0 while closed, undefined without one. @throws UserError */
export function windowLeftMs(env: Environment, now: Date): number | undefined {
  const { window } = readConfig(env)
  return window && (lookAtWindow(window, now).leftMs ?? 0)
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
