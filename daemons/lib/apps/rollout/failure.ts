// docs/protocols/apps-rollout.md, "Failure"

import { isRestarting } from '../../fleet/drain.ts'
import { exitText } from '../reports.ts'
import type { Revision } from '../revision.ts'
import { settled } from './begin.ts'
import { becoming, type Decision } from './steps.ts'
import type { Timers } from './timers.ts'
import { type AppState, containerOf, type FleetView, isHealthy, namesOf, reportsOf, stateOn } from './view.ts'

export const ENDINGS_MAX = 3
/** A roll-out fails when no unit has passed for this long, plus the longest start period. */
export const STALL_MS_MAX = 10 * 60_000
/** Pulling images, making a point and unpacking data may take this long. */
export const TASK_MS_MAX = 6 * 3_600_000

export interface Fault {
  reason: string
  service?: string
  unit?: string
  machineId?: string | undefined
}

/** `faultOf` finds a new unit that has failed or keeps ending. A machine's death or restart is neither. */
export function faultOf(app: AppState, target: Revision, view: FleetView, timers: Timers): Fault | undefined {
  for (const { service, unit } of newUnits(app, target, view))
    for (const report of reportsOf(view, unit)) {
      if (report === undefined || isRestarting(view.machines.get(report.machineID ?? '')!)) continue
      const where = { service, unit, machineId: report.machineID }
      const exit = containerOf(view, unit, report.machineID)?.lastExit
      const cause = exit?.cause === 'memory' ? `: it ${exitText(exit)}` : ''
      if (stateOn(report) === 'failed')
        return { ...where, reason: report.reason || `it exited with an error${cause}` }
      if ((timers.endings.get(`${unit} ${report.machineID}`) ?? 0) >= ENDINGS_MAX)
        return { ...where, reason: `it exited ${ENDINGS_MAX} times${cause}` }
    }
  return undefined
}

/** `stallOf` blames the first unit that has not passed, once the roll-out has stood still for too long. */
export function stallOf(app: AppState, target: Revision, view: FleetView, timers: Timers): Fault | undefined {
  const limitMs = STALL_MS_MAX + Math.max(0, ...target.services.map(s => s.startPeriodMs + s.monitorMs))
  if (timers.now - timers.progressAt < limitMs) return undefined
  const time = `${Math.floor(limitMs / 60_000)} minutes`
  const late = newUnits(app, target, view).find(({ unit }) => !isHealthy(view, unit))
  if (late === undefined) return { reason: `the roll-out stood still for ${time}` }
  const on = (id: string | undefined) => containerOf(view, late.unit, id)
  const report = reportsOf(view, late.unit).find(
    report =>
      report !== undefined && (stateOn(report) !== 'passed' || on(report.machineID)?.unhealthy !== undefined),
  )
  const { unhealthy, closed } = on(report?.machineID) ?? {}
  const why = view.units.get(late.unit)?.reason || closed || (unhealthy && `its check says: ${unhealthy}`)
  return {
    ...late,
    machineId: report?.machineID,
    reason: `it has not become healthy in ${time}${why ? `: ${why}` : ''}`,
  }
}

/** `failing` turns a roll-out back, or gives up if nothing is left to go back to. */
export function failing(
  app: AppState,
  view: FleetView,
  { reason, service = '', unit, machineId }: Fault,
): Decision {
  const { head } = app
  const target = app.revisions.get(head.target)
  const hasWritten = (target === undefined ? [] : newUnits(app, target, view)).some(
    ({ version }) => version.kind === 'job' || version.data.length > 0,
  )
  const mayHaveChangedData = head.phase !== 'preparing' && (hasWritten || head.jobsDone.length > 0)
  const failure = {
    revision: head.target,
    service,
    machine: view.machines.get(machineId ?? '')?.name ?? '',
    reason,
    lines: [],
    mayHaveChangedData,
    ...(mayHaveChangedData && head.point && { undo: `fleetctl restore ${app.name} ${head.point}` }),
  }
  const blame = unit === undefined || machineId === undefined ? {} : { blamed: { unit, machineId } }
  // The first failure explains why the app tried to go back.
  if (head.phase === 'returning' && head.failure !== undefined) {
    const both = `${head.failure.reason}. The rollback failed too: ${service === '' ? '' : `${service}: `}${reason}`
    return becoming({ ...head, phase: 'failed', failure: { ...head.failure, reason: both } })
  }
  const end =
    head.good === 0 || head.phase === 'returning'
      ? { phase: 'failed' as const }
      : { phase: 'returning' as const, target: head.good }
  return { ...becoming({ ...settled(head), ...end, failure }), ...blame }
}

function newUnits({ name: app, head }: AppState, target: Revision, view: FleetView) {
  return target.services
    .filter(({ name }) => head.touched.includes(name) && !head.jobsDone.includes(name))
    .flatMap(version => namesOf(app, version).map(unit => ({ service: version.name, unit, version })))
    .filter(({ unit }) => view.units.has(unit))
}
