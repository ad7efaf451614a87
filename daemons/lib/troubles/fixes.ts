// The troubles of the cluster's builder, and of fixes that wait.

import type { MachinesBody } from '../apps/machines.ts'
import { fixesTrouble, isAhead, lacks, overdueFixes, warningsOf } from '../fixes/judge.ts'
import { REPORT_KEY } from '../fixes/report.ts'
import { knownMachines } from './machines.ts'
import { isBuilder, isUp, reportOf, restartingOf, type Seen, versionsOf } from './seen.ts'
import type { AlertHints, Trouble } from './shapes.ts'

const COMMAND = 'orlop cluster status'
const SOURCE = 'builder'

/** `builderTroubles` returns why fixes do not arrive, and then the builder's warnings. */
export function builderTroubles(seen: Seen, now: number): Trouble[] {
  const report = reportOf(seen)
  const stop = stopTrouble(seen.listing?.report, [...versionsOf(seen).values()], now)
  const warnings = (report ? warningsOf(report, now) : []).map(
    ({ key, what, why }): Trouble => ({
      key: `builder ${key}`,
      level: 'warn',
      what,
      why,
      command: COMMAND,
      alert: { source: SOURCE },
    }),
  )
  if (stop === undefined) return warnings
  return [report === undefined ? stop : { ...stop, alert: hintsOf(seen, now) }, ...warnings]
}

/** `unseenWarnings` names the source of the builder's warnings, while its report does not tell whether they last. */
export function unseenWarnings(seen: Seen, now: number): string[] {
  const report = seen.listing?.report
  return report === 'unreadable' || (report !== undefined && isAhead(report, now)) ? [SOURCE] : []
}

/** `stopTrouble` says why fixes do not reach machines with these versions, or that nobody can tell. */
export function stopTrouble(
  report: MachinesBody['report'],
  versions: readonly string[],
  now: number,
): Trouble | undefined {
  if (report === undefined) return undefined
  const common = { key: 'fixes', command: COMMAND }
  if (report === 'unreadable') {
    const why = `the key ${REPORT_KEY} is damaged or of a newer release, so fixes may wait unnoticed`
    return { ...common, level: 'warn', what: "the builder's report cannot be read", why }
  }
  const trouble = fixesTrouble(report, versions, now)
  // The words have the time already, and the page would add `since` to them.
  return trouble && { ...common, level: trouble.level, what: trouble.what, why: trouble.why }
}

function hintsOf(seen: Seen, now: number): AlertHints {
  const [report, versions] = [reportOf(seen)!, versionsOf(seen)]
  const overdue = overdueFixes(report, [...versions.values()], now)
  const away = knownMachines(seen).find(({ id }) => isBuilder(seen, id) && !isUp(seen, id))
  // The alert of a planned restart waits for a quarter of an hour, which an overdue fix must not.
  const isEffect = away !== undefined && (overdue.length === 0 || !restartingOf(seen).includes(away.id))
  // A machine that lacks a fix still does while it cannot be asked.
  const [behind] =
    [...versions].find(([, version]) => overdue.some(({ release }) => release && lacks(version, release))) ??
    []
  return { kind: isEffect ? 'effect' : 'urgent', ...(behind && { source: `machine ${behind}` }) }
}
