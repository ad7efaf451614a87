// The message that a release has reached all machines: docs/alerts.md, "Fixes".

import { describeFix, lacks } from '#lib/fixes/judge.ts'
import type { Fix } from '#lib/fixes/report.ts'
import { knownMachines } from '#lib/troubles/machines.ts'
import { lockHolderOf, reportOf, type Seen, versionsOf } from '#lib/troubles/seen.ts'
import type { Change } from './state.ts'

/** It leaves room in a message for a chat's title and escapes. */
const FIXES_BYTES_MAX = 1_500

/** `Arrival` is the builder's newest release, which all machines run. */
export interface Arrival {
  version: string
  machines: number
  /** Those of earlier releases are among them. */
  fixes: Fix[]
}

/** `arrivalOf` returns undefined while a machine lacks the newest release, cannot be asked, or may still fall back. */
export function arrivalOf(seen: Seen): Arrival | undefined {
  const [report, versions] = [reportOf(seen), versionsOf(seen)]
  // A machine keeps the reboot lock until its boot is good.
  if (report?.release === undefined || lockHolderOf(seen) !== undefined) return undefined
  const { version } = report.release
  const machines = knownMachines(seen)
  if (machines.length === 0 || machines.some(({ id }) => lacks(versions.get(id) ?? '', version)))
    return undefined
  const fixes = report.fixes.filter(({ release }) => release !== undefined && !lacks(version, release))
  return { version, machines: machines.length, fixes }
}

/** `newsOf` words an arrival, unless it is the one that was `announced` last. */
export function newsOf(arrival: Arrival | undefined, announced: string | undefined, now: number): Change[] {
  if (arrival === undefined || arrival.version === announced) return []
  const { version, machines } = arrival
  // The fixes of a release whose roll-out was halted arrive with the next.
  const fixes = arrival.fixes
    .filter(({ release }) => release === version || lacks(announced ?? '', release!))
    .sort((a, b) => b.cveCount - a.cveCount)
  const what = machines === 1 ? `The machine runs ${version}` : `All ${machines} machines run ${version}`
  const notice = { key: `release ${version}`, level: 'warn', what, why: '', since: now } as const
  return [{ kind: 'opened', notice, news: { version, fixes: fixesText(fixes) } }]
}

function fixesText(fixes: readonly Fix[]): string {
  const shown: string[] = []
  for (const text of fixes.map(describeFix))
    if (Buffer.byteLength([...shown, text].join('; ')) <= FIXES_BYTES_MAX) shown.push(text)
  const more = fixes.length - shown.length
  return [...shown, ...(more > 0 ? [`and ${more} more`] : [])].join('; ')
}
