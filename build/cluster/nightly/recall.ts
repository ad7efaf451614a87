// The builder's memory of bad releases, from one run to the next.

import { compareVersions } from '../../../update-engine/release/version.ts'
import { type Contents, sourceNameOf, type Upload } from '../../refresh/compare.ts'
import type { Order } from '../order.ts'
import { jsonOf } from '../script.ts'
import { bounded, type GroupStatus, type Memory } from './decide.ts'
import { type Findings, NO_FINDINGS, withoutPlace } from './search.ts'

/** `Stop` is a roll-out that has halted or was taken back. */
export interface Stop {
  /** It tells this stop from others, so that the builder learns from each once. */
  mark: string
  cause: 'rollout' | 'back'
  release: string
  detail: string
}

/** `stopOf` takes a halt by a person, with no failed machine, as it takes `--back`. */
export function stopOf(
  { rollout }: GroupStatus,
  offered: readonly string[],
  { pending }: Memory,
): Stop | undefined {
  if (rollout === undefined) return undefined
  const { version, startedAt = '', why } = rollout
  if (rollout.isBack) {
    // A release that the update server was never told of has not been on a machine.
    const release = offered.findLast(one => one !== pending && compareVersions(one, version) > 0)
    const detail = `the machines went from release ${release} to ${version}`
    return release === undefined
      ? undefined
      : { mark: `back ${version} ${startedAt}`, cause: 'back', release, detail }
  }
  if (rollout.state !== 'halted') return undefined
  const cause = rollout.failed === 0 && !rollout.mayResume ? 'back' : 'rollout'
  const detail = bounded(`release ${version} was halted${why ? `: ${why}` : ''}`)
  return { mark: `halt ${version} ${startedAt}`, cause, release: version, detail }
}

/** `findingsIn` starts afresh if the memory is damaged. The rehearsal and the first machine still guard a release then. */
export function findingsIn({ findings }: Memory): Findings {
  const { verdicts, searches } = jsonOf<Findings>(findings) ?? {}
  return Array.isArray(verdicts) && Array.isArray(searches) ? { verdicts, searches } : NO_FINDINGS
}

/** `retryOf` returns what a person has asked to be tried again, in the first run after the command. */
export function retryOf({ stamp, retry = 'tested' }: Order, memory: Memory): NonNullable<Order['retry']> {
  return [memory.stamp, memory.retried].includes(stamp) ? 'none' : retry
}

/** `afterRetry` drops the findings that a person wants tried again. */
export function afterRetry(findings: Findings, retry: Order['retry']): Findings {
  return retry === 'all' ? NO_FINDINGS : retry === 'tested' ? withoutPlace(findings, 'builder') : findings
}

/** `hasMoved` tells whether a release has left the version behind that an upload replaces. */
export function hasMoved({ lock, node }: Contents, { source, from }: Upload): boolean {
  if (source === 'node') return node !== from
  return !lock.packages.some(item => item.version === from && sourceNameOf(item) === source)
}
