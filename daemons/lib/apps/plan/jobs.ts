// A plan checks jobs and hooks against the facts of the machines.

import { timeAfter } from '../jobs/times.ts'
import type { MachineFacts } from '../machines.ts'
import type { Revision } from '../revision.ts'

/** A schedule of each week has met a daily window by then. */
const HORIZON_MS = 8 * 24 * 3_600_000

/** `hasJobsOrHooks` tells whether a revision has anything that an earlier release would leave undone. */
export function hasJobsOrHooks({ jobs, services }: Revision): boolean {
  return jobs !== undefined || services.some(one => one.stepOf ?? one.postStart ?? one.preStop)
}

/** `jobRemarks` refuses a machine that would not run them, and notes the new schedules that a restart may meet. */
export function jobRemarks(
  revision: Revision,
  running: Revision | undefined,
  machines: ReadonlyMap<string, MachineFacts>,
): { notes: string[]; refusals: string[] } {
  const older = [...machines].flatMap(([name, { knowsJobs }]) => (knowsJobs ? [] : name)).sort()
  const windows = [...machines.values()].flatMap(({ rebootWindow }) => rebootWindow ?? [])
  const exposed = (revision.jobs ?? []).filter(({ name, schedule }) => {
    const old = running?.jobs?.find(one => one.name === name)?.schedule
    if (schedule === undefined || (old?.cron === schedule.cron && old.zone === schedule.zone)) return false
    return windows.some(({ opensAt, lengthMs, everyMs }) => {
      for (let from = opensAt; from < opensAt + HORIZON_MS; from += everyMs)
        if ((timeAfter(schedule, from - 1) ?? Number.POSITIVE_INFINITY) <= from + lengthMs) return true
      return false
    })
  })
  const verb = older.length === 1 ? 'runs' : 'run'
  return {
    notes: exposed.map(
      ({ name }) =>
        `${name} has times in the reboot window. A restart for an update delays its run, and waits for one only 15 minutes`,
    ),
    refusals:
      older.length === 0
        ? []
        : [`jobs and hooks: ${older.join(', ')} ${verb} a release without them. Update the machines first`],
  }
}
