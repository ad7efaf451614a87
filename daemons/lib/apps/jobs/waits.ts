// The things that keep a run from starting: docs/jobs.md, "When a job cannot run".

import { isDrained, isRestarting } from '../../fleet/drain.ts'
import type { Revision, Service } from '../revision.ts'
import { placesFor } from '../rollout/relocate.ts'
import { type AppState, type FleetView, isHealthy, namesOf, unitsByService } from '../rollout/view.ts'
import type { JobRecord } from './record.ts'

/** `obstacleOf` names what a job's next run must wait for, such as `the roll-out`. Any machine can tell. */
export function obstacleOf(
  app: AppState,
  name: string,
  record: JobRecord,
  view: FleetView,
): string | undefined {
  const { phase, transfer, good, home } = app.head
  if (transfer !== undefined) return `the ${transfer.kind}`
  if (phase === 'failed') return 'a deploy that succeeds'
  const revision = app.revisions.get(good)
  const job = revision?.services.find(one => one.name === name)
  if (phase !== 'running' || revision === undefined || job === undefined) return 'the roll-out'

  // Also a job that runs elsewhere: few files name all that a job needs in `depends_on`.
  if (revision.homeMetadata !== undefined && home !== undefined) {
    const machine = view.machines.get(home.id)
    if (machine === undefined || view.unreachable?.has(home.id)) return `${home.name}, the app's home`
    if (isRestarting(machine)) return `the restart of ${home.name}`
  }
  // A constraint that no machine meets is left to fleet, which says so.
  if (!job.isAtHome && placesFor(app.name, job, view).length === 0 && view.machines.values().some(isDrained))
    return 'a machine that is not drained'
  const lacking = job.dependsOn.find(other => !isUsable(app, revision, other, view))
  if (lacking !== undefined) return `${lacking} to be healthy`
  return record.awaited && `${record.awaited.machine.name}, where a lost run may still go on`
}

function isUsable(app: AppState, revision: Revision, name: string, view: FleetView): boolean {
  const service: Service | undefined = revision.services.find(one => one.name === name)
  if (service === undefined || service.kind === 'job') return true
  if (namesOf(app.name, service).every(unit => app.head.done?.includes(unit))) return true
  return (unitsByService(view, app.name).get(name) ?? []).some(unit => isHealthy(view, unit.name))
}
