// The troubles of an app's jobs.

import { SKEW_MS_MAX } from '../apps/jobs/orders.ts'
import type { JobBody } from '../apps/jobs/shapes.ts'
import { outcomeText, runName } from '../apps/jobs/status.ts'
import type { AppBody } from '../apps/shapes.ts'
import type { Trouble } from './shapes.ts'
import { clockText } from './words.ts'

/** A roll-out, a restart of the home and the wait after a lost run are mostly over by then. */
const OVERDUE_MS = 20 * 60_000
/** A run that has kept a later time from running may hang, once it is this old. */
const HUNG_MS = 3_600_000

/** `jobTroubles` tells of runs that failed or were lost, and of jobs that do not get to run. */
export function jobTroubles(app: Pick<AppBody, 'name' | 'phase'>, job: JobBody, now: number): Trouble[] {
  const { name, failure, next, taken = 0, waitsFor, pausedBy, isUnreadable } = job
  if (app.phase === 'removing') return []
  const subject = `${app.name}: the job ${name}`
  const troubles: Trouble[] = []
  if (failure !== undefined) {
    const why = `The run of ${runName(failure, now)}: ${outcomeText(failure, now)}. It is not repeated; fleetctl run ${app.name} ${name} adds one`
    troubles.push({
      key: `job ${app.name} ${name}`,
      level: 'warn',
      what: `${subject} ${failure.state === 'lost' ? 'has lost a run' : 'has failed'}`,
      why: job.forbidsManual ? why.replace(/; fleetctl .*/, '') : why,
      ...(failure.endedAt !== undefined && { since: failure.endedAt }),
      ...(failure.lines?.length && { lines: failure.lines }),
      command: `fleetctl logs ${app.name} ${name}`,
      // The next run may mend it within a minute, and the failure would never be told.
      alert: { kind: pausedBy === 'stop' ? 'intended' : 'urgent' },
    })
  }
  const stuck = {
    key: `job overdue ${app.name} ${name}`,
    level: 'warn',
    what: `${subject} does not run`,
  } as const
  const run = job.runs.find(({ state }) => state === 'running')
  if (isUnreadable)
    troubles.push({
      ...stuck,
      why: `Its record is damaged, or of a newer release. Update the machines, or delete /_orlop/jobs/${app.name}/${name} in etcd`,
    })
  else if (taken > now + SKEW_MS_MAX)
    troubles.push({
      ...stuck,
      why: `A machine's clock was wrong, and it has run for ${clockText(taken, now)} UTC already`,
      command: `fleetctl start ${app.name} ${name}`,
    })
  else if (run !== undefined) {
    // With a time limit, its author has said how long a run may take.
    if (job.timeoutMs === undefined && taken > run.startedAt! && now - run.startedAt! >= HUNG_MS)
      troubles.push({
        ...stuck,
        what: `${subject} may hang`,
        why: `Its run of ${runName(run, now)} is still in progress, and later times are passed over. fleetctl stop ${app.name} ${name} ends it. If it is meant to take this long, give it the label orlop.timeout`,
        since: run.startedAt!,
        command: `fleetctl logs ${app.name} ${name}`,
      })
  } else if (next !== undefined && now - next >= OVERDUE_MS)
    troubles.push({
      ...stuck,
      why: `It was due at ${clockText(next, now)} UTC, and ${waitsFor ? `waits for ${waitsFor}` : 'the machine that leads may run a release without jobs'}`,
      since: next,
      command: `fleetctl apps ${app.name}`,
    })
  return troubles
}
