// The work that a restart would cut off: docs/protocols/apps-rollout.md, "Planned restarts".

import { instanceOf } from '../names.ts'
import { machineOf } from '../rollout/relocate.ts'
import { type AppState, type FleetView, unitsByService } from '../rollout/view.ts'
import { unitWork } from '../rollout/work.ts'

/** `workNeeding` names the jobs, restores and moves that need a machine to stay up, such as `the job shop.migrate`. */
export function workNeeding(machineId: string, apps: Iterable<AppState>, view: FleetView): string[] {
  return [...apps].flatMap(app => {
    const { name, head } = app
    // The backup may be read from any machine, and the head does not say from which.
    if (head.transfer !== undefined) return [`the ${head.transfer.kind} of ${name}`]
    return unitWork(app, view).flatMap(({ kind, unit = '', machineId: place }) => {
      const service = instanceOf(unit)?.service
      const isJob = app.revisions
        .get(head.target)
        ?.services.some(one => one.name === service && one.kind === 'job')
      // A job on another machine would lose its database.
      const isNeeded = place === machineId || head.home?.id === machineId || isHeld(machineId, app, view)
      return kind !== 'stop' && isJob && isNeeded ? `the job ${name}.${service}` : []
    })
  })
}

/** `isHeld` tells whether a machine has instances that no drain moves before the app's roll-out has ended. */
function isHeld(machineId: string, { name, head }: AppState, view: FleetView): boolean {
  const units = unitsByService(view, name)
  return head.touched.some(service =>
    units.get(service)?.some(one => machineOf(view, one.name) === machineId),
  )
}
