// docs/protocols/apps-rollout.md, "Failure"

import { isRestarting } from '../../fleet/drain.ts'
import type { RolloutFailure } from '../head.ts'
import { instanceOf } from '../names.ts'
import { badAnswerLine, exitText } from '../reports.ts'
import type { Revision } from '../revision.ts'
import { settled } from './begin.ts'
import { becoming, type Decision } from './steps.ts'
import type { Timers } from './timers.ts'
import { type AppState, containerOf, type FleetView, isHealthy, namesOf, reportsOf, stateOn } from './view.ts'
import { TIMEOUT_LABEL, timeoutOf } from './work.ts'

export const ENDINGS_MAX = 3
/** A roll-out fails when no unit has passed and no work has gone on for this long, plus the longest start period. */
export const STALL_MS_MAX = 10 * 60_000
/** Older releases end a task after this long. It is kept for programs that import it. */
export const TASK_MS_MAX = 6 * 3_600_000

export interface Fault {
  reason: string
  /** The reason without the container's words, if it has any. */
  summary?: string
  service?: string
  unit?: string
  machineId?: string | undefined
}

/**
 * `dueFault` returns the fault that ends a roll-out now. The rollback would kill a running job, and a migration that is
 * cut off is worse than a late rollback. So a fault waits for the jobs, unless one of them depends on the failed service.
 */
export function dueFault(
  app: AppState,
  target: Revision,
  view: FleetView,
  timers: Timers,
): Fault | undefined {
  const jobs = timers.work().flatMap(({ kind, unit = '', machineId, ms }) => {
    const version = target.services.find(({ name }) => name === instanceOf(unit)?.service)
    return kind === 'job' && version !== undefined ? { version, unit, machineId, ms } : []
  })
  for (const { version, ms, ...where } of jobs) {
    const limitMs = timeoutOf(version)
    if (limitMs !== undefined && ms >= limitMs)
      return {
        ...where,
        service: version.name,
        reason: `it has run for longer than its label ${TIMEOUT_LABEL} allows`,
      }
  }
  if (jobs.length === 0) return faultOf(app, target, view, timers)
  const needed = new Set(jobs.flatMap(({ version }) => version.dependsOn))
  const services = new Map(target.services.map(service => [service.name, service]))
  for (const name of needed) for (const other of services.get(name)?.dependsOn ?? []) needed.add(other)
  return faultOf(
    app,
    { ...target, services: target.services.filter(({ name }) => needed.has(name)) },
    view,
    timers,
  )
}

/** `isStalled` tells whether a wait outside of `rolling` has lasted too long. A task that runs is never late. */
export function isStalled({ task, now, progressAt }: Timers): boolean {
  return task !== 'running' && now - progressAt >= STALL_MS_MAX
}

/** `faultOf` finds a new unit that has failed, keeps ending or answers badly. A machine's death or restart is neither. */
export function faultOf(app: AppState, target: Revision, view: FleetView, timers: Timers): Fault | undefined {
  for (const { service, unit } of newUnits(app, target, view))
    for (const report of reportsOf(view, unit)) {
      if (report === undefined || isRestarting(view.machines.get(report.machineID ?? '')!)) continue
      const where = { service, unit, machineId: report.machineID }
      const { lastExit: exit, badAnswer } = containerOf(view, unit, report.machineID) ?? {}
      const cause = exit?.cause === 'memory' ? `: it ${exitText(exit)}` : ''
      const ending =
        exit?.status && exit.cause === undefined ? exitText(exit) : `exited with an error${cause}`
      if (stateOn(report) === 'failed') return { ...where, reason: report.reason || `it ${ending}` }
      if ((timers.endings.get(`${unit} ${report.machineID}`) ?? 0) >= ENDINGS_MAX)
        return { ...where, reason: `it exited ${ENDINGS_MAX} times${cause}` }
      // A report may outlast its container, and a unit that has passed has answered well.
      if (badAnswer?.failedAfterMs !== undefined && stateOn(report) === 'starting') {
        const summary = `${badAnswer.text} after ${badAnswer.failedAfterMs / 1000} s, and revision ${app.head.good} did not`
        return { ...where, summary, reason: badAnswerLine({ text: summary, words: badAnswer.words }) }
      }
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
  const why = view.units.get(late.unit)?.reason || closed
  const reason = `it has not become healthy in ${time}${why ? `: ${why}` : ''}`
  const output = !why && unhealthy && { reason: `${reason}: its check says: ${unhealthy}`, summary: reason }
  return { ...late, machineId: report?.machineID, reason, ...output }
}

/** `failing` turns a roll-out back, or gives up if nothing is left to go back to. */
export function failing(
  app: AppState,
  view: FleetView,
  { reason, summary, service = '', unit, machineId }: Fault,
): Decision {
  const { head } = app
  const target = app.revisions.get(head.target)
  // An automatic update has a backup just if its services can reach data, if only through others.
  const reachesData = target?.deployed?.isAutomatic === true && head.point !== undefined
  const hasWritten = (target === undefined ? [] : newUnits(app, target, view)).some(
    ({ version }) => reachesData || version.kind === 'job' || version.data.length > 0,
  )
  const mayHaveChangedData = head.phase !== 'preparing' && (hasWritten || head.jobsDone.length > 0)
  const failure = {
    revision: head.target,
    service,
    machine: view.machines.get(machineId ?? '')?.name ?? '',
    reason,
    ...(summary !== undefined && { summary }),
    lines: [],
    mayHaveChangedData,
    ...(mayHaveChangedData && head.point && { undo: `fleetctl restore ${app.name} ${head.point}` }),
    ...(head.earlierPoint &&
      head.transfer === undefined && { undoEarlier: `fleetctl restore ${app.name} ${head.earlierPoint}` }),
  }
  const blame = unit === undefined || machineId === undefined ? {} : { blamed: { unit, machineId } }
  // The first failure explains why the app tried to go back.
  if (head.phase === 'returning' && head.failure !== undefined) {
    const first = head.failure
    const then = `. The rollback failed too: ${service === '' ? '' : `${service}: `}`
    const both = {
      reason: first.reason + then + reason,
      ...((first.summary ?? summary) !== undefined && {
        summary: summaryOf(first) + then + (summary ?? reason),
      }),
    }
    return becoming({ ...head, phase: 'failed', failure: { ...first, ...both } })
  }
  const end =
    head.good === 0 || head.phase === 'returning'
      ? { phase: 'failed' as const }
      : { phase: 'returning' as const, target: head.good }
  return { ...becoming({ ...settled(head), ...end, failure }), ...blame }
}

/** `summaryOf` returns a failure's reason without the container's words. The heads of older releases have no `summary`. */
export function summaryOf({ reason, summary }: RolloutFailure): string {
  return summary ?? reason.replace(/: its check says: .*/s, '')
}

function newUnits({ name: app, head }: AppState, target: Revision, view: FleetView) {
  return target.services
    .filter(({ name }) => head.touched.includes(name) && !head.jobsDone.includes(name))
    .flatMap(version => namesOf(app, version).map(unit => ({ service: version.name, unit, version })))
    .filter(({ unit }) => view.units.has(unit))
}
