// `fleetctl apps` prints these lines about jobs.

import type { JobBody } from '#lib/apps/jobs/shapes.ts'
import { nextText, outcomeText, runName, scheduleText } from '#lib/apps/jobs/status.ts'

/** `jobLines` has a table of the jobs, with the last runs of each below its row, the newest first. */
export function jobLines(
  jobs: readonly JobBody[],
  now: number,
  columns: (rows: string[][]) => string[],
): string[] {
  if (jobs.length === 0) return []
  const rows = jobs.map(job => [job.name, scheduleText(job.schedule), nextText(job, now)])
  const [head, ...lines] = columns([['JOB', 'SCHEDULE', 'NEXT'], ...rows])
  const runsOf = ({ runs, askedAt, waitsFor }: JobBody): string[] => {
    const asked =
      askedAt === undefined
        ? []
        : [[runName({ state: 'starting', askedAt }, now), `waits for ${waitsFor ?? 'the leader'}`]]
    const all = [...asked, ...runs.toReversed().map(run => [runName(run, now), outcomeText(run, now)])]
    return all.length === 0 ? [] : columns(all).map(line => `  ${line}`)
  }
  return [head!, ...jobs.flatMap((job, at) => [lines[at]!, ...runsOf(job)])]
}
