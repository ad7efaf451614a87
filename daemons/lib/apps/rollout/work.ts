// Work that no deadline ends: docs/protocols/apps-rollout.md, "Slow work".

import { parseDuration } from '../../cli/duration.ts'
import type { Work } from '../head.ts'
import type { Service } from '../revision.ts'
import { type AppState, type FleetView, reportsOf, type Unit, unitsByService, versionOf } from './view.ts'

/** The label by which a user limits the time of a job. */
export const TIMEOUT_LABEL = 'orlop.timeout'

/** `unitWork` lists the jobs that run, the containers that are being created, and the old ones that stop. */
export function unitWork(app: AppState, view: FleetView): Work[] {
  return [...unitsByService(view, app.name).values()]
    .flat()
    .flatMap(unit => (unit.exists ? startsOf(app, unit, view) : stopsOf(unit, view)))
}

/** `timeoutOf` returns the user's limit for a job, or undefined if there is none. */
export function timeoutOf({ container }: Service): number | undefined {
  const text = (container?.Labels as Record<string, string> | undefined)?.[TIMEOUT_LABEL]
  const ms = text === undefined ? undefined : parseDuration(text)
  return ms !== undefined && ms > 0 ? ms : undefined
}

/** `workKey` tells one piece of work from another. A job that starts again on another machine is a new one. */
export function workKey({ kind, unit = '', machineId = '' }: Work): string {
  return `${kind} ${unit} ${machineId}`
}

function startsOf(app: AppState, unit: Unit, view: FleetView): Work[] {
  const version = versionOf(app, unit)
  const { touched, target } = app.head
  const isWanted = app.revisions.get(target)?.services.some(one => one === version)
  if (!isWanted || !touched.includes(unit.service)) return []
  return reportsOf(view, unit.name).flatMap((report): Work[] => {
    if (report?.systemdActiveState !== 'activating') return []
    const place = { unit: unit.name, machineId: report.machineID ?? '' }
    // `appctl create` runs before the start. Its pull ends by itself when it makes no progress.
    if (report.systemdSubState === 'start-pre') return [{ kind: 'create', ...place }]
    return version?.kind === 'job' ? [{ kind: 'job', ...place }] : []
  })
}

/** systemd ends a stop after the service's own `stop_grace_period`. */
function stopsOf({ name }: Unit, view: FleetView): Work[] {
  return (view.states.get(name) ?? []).flatMap(({ systemdActiveState, machineID: machineId = '' }): Work[] =>
    systemdActiveState === 'deactivating' && view.machines.has(machineId)
      ? [{ kind: 'stop', unit: name, machineId }]
      : [],
  )
}
