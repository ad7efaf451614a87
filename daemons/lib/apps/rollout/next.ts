// The roll-out as a state machine: docs/protocols/apps-rollout.md, "Phases".

import { hasDataAtHome } from '../mounted.ts'
import { homeUnit, instanceOf } from '../names.ts'
import { keyOf, type Revision, type Service } from '../revision.ts'
import { settled } from './begin.ts'
import { failing, faultOf, STALL_MS_MAX, stallOf, TASK_MS_MAX } from './failure.ts'
import { settlingHome } from './fixtures.ts'
import { Vigil } from './healing.ts'
import { keep, keepUntouched } from './keep.ts'
import { move, stopsFirst } from './move.ts'
import { doneWith, endedUnits } from './once.ts'
import { becoming, type Decision, destroying, joined, type Step } from './steps.ts'
import { Timers } from './timers.ts'
import { transferring } from './transfer.ts'
import {
  type AppState,
  containerOf,
  type FleetView,
  namesOf,
  reportsOf,
  stateOf,
  type Unit,
  unitsByService,
  versionOf,
} from './view.ts'

const NOTHING: Decision = { steps: [], waiting: '' }

interface Scene {
  app: AppState
  view: FleetView
  timers: Timers
  units: ReadonlyMap<string, readonly Unit[]>
}

/** `next` decides the leader's next move for one app. */
export function next(app: AppState, view: FleetView, timers: Timers): Decision {
  const { head } = app
  const scene = { app, view, timers, units: unitsByService(view, app.name) }
  if (head.phase === 'removing') return remove(scene)
  if (head.phase === 'removed') return { steps: destroying([...scene.units.values()].flat()), waiting: '' }
  const target = app.revisions.get(head.target)
  if (head.phase === 'failed' || target === undefined) return NOTHING
  const { vigil = new Vigil(), moves } = timers
  const withUntouched = (decision: Decision): Decision =>
    decision.head === undefined ? joined(decision, keepUntouched(app, view, { vigil, moves })) : decision
  if (head.phase === 'preparing')
    return withUntouched(head.transfer ? transferring(app, target, view, timers) : prepare(scene, target))
  const home = target.homeMetadata && head.home ? settlingHome(app.name, head.home, view) : []
  if (home.length > 0) return { steps: home, waiting: '' }
  return head.phase === 'running' ? keep(app, target, view, vigil, moves) : withUntouched(roll(scene, target))
}

/** `waitingFor` names the thing that an app's phase waits for. Any machine can tell, not only the leader. */
export function waitingFor(app: AppState, view: FleetView): string {
  return next(app, view, new Timers(app, 0)).waiting
}

function prepare(scene: Scene, target: Revision): Decision {
  const { app, view, timers, units } = scene
  const { head } = app
  const wait = (waiting: string, more: Partial<Decision> = {}): Decision =>
    timers.now - timers.progressAt < (timers.task === 'running' ? TASK_MS_MAX : STALL_MS_MAX)
      ? { steps: [], waiting, ...more }
      : failing(app, view, { reason: `it waited too long for ${waiting}` })
  const home = head.newHome ?? head.home
  const isHomeNeeded =
    head.newHome !== undefined ||
    head.needsPoint === true ||
    target.data.some(datum => !head.made.includes(keyOf(datum))) ||
    target.services.some(({ name, isAtHome }) => isAtHome && head.touched.includes(name))
  let ready = settled(head)
  if (target.homeMetadata !== undefined && home === undefined) {
    const steps = settlingHome(app.name, target.homeMetadata, view)
    const { machineID = '', reason } = view.units.get(homeUnit(app.name)) ?? {}
    const machine = steps.length === 0 ? view.machines.get(machineID) : undefined
    if (machine === undefined) return wait(`a home for its data${reason ? `: ${reason}` : ''}`, { steps })
    return becoming({ ...head, newHome: { id: machine.id, name: machine.name } })
  }
  if ((target.homeMetadata !== undefined || head.needsPoint) && home !== undefined && isHomeNeeded) {
    const { task } = timers
    if (typeof task !== 'object') {
      if (!view.machines.has(home.id)) return wait(`${home.name}, which has its data`)
      const work = head.needsPoint ? 'images and a point of the data' : 'images and data'
      return wait(`${work} on ${home.name}`, { task: { kind: 'prepare', home } })
    }
    if ('error' in task) return failing(app, view, { reason: task.error, machineId: home.id })
    const paths = target.data.flatMap(datum => (datum.kind === 'volume' ? [] : [datum.source]))
    // Work that has filled the old data has to fill the new.
    if (head.home !== undefined && head.home.id !== home.id && !head.seed?.isRestore) delete ready.done
    ready = { ...ready, home, made: task.made, dataPaths: [...new Set([...head.dataPaths, ...paths])] }
    if (task.point !== undefined) ready.point = task.point
  }
  // A unit that is left from a failed roll-out, or stopped, would fail this one at once. It gets a fresh start.
  const touched = target.services.filter(({ name }) => head.touched.includes(name))
  const stale = touched.flatMap(({ name, kind, since }) =>
    (units.get(name) ?? []).filter(
      unit =>
        unit.since === since && (kind === 'job' || ['failed', 'stopped'].includes(stateOf(view, unit.name))),
    ),
  )
  const steps = destroying(stale)
  return steps.length > 0 ? wait('units to stop', { steps }) : becoming({ ...ready, phase: 'rolling' })
}

/** `roll` serves `rolling`, `watching` and `returning`. */
function roll(scene: Scene, target: Revision): Decision {
  const { app, view, timers, units } = scene
  const { head } = app
  const isReturning = head.phase === 'returning'
  const fault =
    (isReturning ? undefined : faultOf(app, target, view, timers)) ?? stallOf(app, target, view, timers)
  if (fault !== undefined) return failing(app, view, fault)

  const wanted = new Map(target.services.map(service => [service.name, service]))
  const isLeaving = (unit: Unit): boolean =>
    (isReturning && versionOf(app, unit)?.kind === 'job') ||
    (!wanted.has(unit.service) && stopsFirst(app, unit))
  const leaving = [...units.values()].flat().filter(isLeaving)
  if (leaving.length > 0) return { steps: destroying(leaving), waiting: `${leaving[0]!.service} to stop` }

  const moves = new Map<string, Step[]>()
  const cleaning: Step[] = []
  for (const service of target.services.filter(({ name }) => head.touched.includes(name))) {
    const own = units.get(service.name) ?? []
    const isJob = service.kind === 'job'
    if (isJob && (isReturning || head.jobsDone.includes(service.name))) {
      cleaning.push(...destroying(own))
      continue
    }
    const steps = move(app, service, own, view)
    if (steps !== undefined) moves.set(service.name, steps)
    else if (isJob) return becoming({ ...head, jobsDone: [...head.jobsDone, service.name] })
  }
  const waits = (service: Service): boolean =>
    service.dependsOn.some(other => moves.has(other) && !mayBeNeededBy(scene, service, wanted.get(other)!))
  const due = [...moves.keys()].filter(name => !waits(wanted.get(name)!))
  const steps = [...cleaning, ...due.flatMap(name => moves.get(name)!)]
  if (moves.size > 0 || steps.length > 0) return { steps, waiting: due.join(', ') }
  const { done = [], ...rest } = head
  const running = { ...rest, phase: 'running' as const, touched: [], jobsDone: [] }
  if (isReturning) return becoming({ ...running, ...doneWith(target, done) })
  if (head.phase === 'rolling') return becoming({ ...head, phase: 'watching' })

  const monitorMs = Math.max(0, ...head.touched.map(name => wanted.get(name)?.monitorMs ?? 0))
  if (timers.now - timers.wellSince < monitorMs) return NOTHING
  const before = head.good === head.target || head.good === 0 ? head.before : head.good
  const ended = endedUnits(target, view).filter(unit => head.touched.includes(instanceOf(unit)!.service))
  return becoming({ ...running, good: head.target, before, ...doneWith(target, [...done, ...ended]) })
}

/**
 * `mayBeNeededBy` tells whether a dependency runs without passing, and so may itself wait for this service. Compose
 * would have started both by now. A service that has old instances keeps them, since the dependency may be broken.
 */
function mayBeNeededBy({ app, view, units }: Scene, service: Service, other: Service): boolean {
  const isStuck = (unit: string): boolean =>
    reportsOf(view, unit).some(report => {
      const { unhealthy, closed } = containerOf(view, unit, report?.machineID) ?? {}
      return (unhealthy ?? closed) !== undefined
    })
  const isNew = (units.get(service.name) ?? []).every(({ since }) => since === service.since)
  return isNew && service.startsAfter?.includes(other.name) === true && namesOf(app.name, other).some(isStuck)
}

function remove({ app, view, timers, units }: Scene): Decision {
  const { head } = app
  const left = [...units.values()].flat()
  if (left.length > 0) {
    const needed = new Set(left.flatMap(unit => versionOf(app, unit)?.dependsOn ?? []))
    const free = left.filter(({ service }) => !needed.has(service))
    // Two revisions may depend on each other in opposite ways.
    const due = free.length > 0 ? free : left
    return { steps: destroying(due), waiting: `${due[0]!.service} to stop` }
  }
  if (view.units.has(homeUnit(app.name)))
    return { steps: [{ kind: 'destroy', unit: homeUnit(app.name) }], waiting: '' }
  const removed = {
    ...settled(head),
    phase: 'removed' as const,
    target: 0,
    good: 0,
    before: 0,
    touched: [],
    jobsDone: [],
  }
  if (head.home === undefined || !hasDataAtHome(head)) return becoming(null)
  if (!head.deletesData) return becoming(removed)
  const { task } = timers
  const isLate = timers.now - timers.progressAt >= (task === 'running' ? TASK_MS_MAX : STALL_MS_MAX)
  if (typeof task === 'object' && 'made' in task) return becoming(null)
  if (typeof task !== 'object' && !isLate)
    return {
      steps: [],
      task: { kind: 'delete', home: head.home },
      waiting: `${head.home.name} to delete the data`,
    }
  const reason = `the data is not deleted: ${typeof task === 'object' ? task.error : 'its home does not answer'}`
  const failure = {
    revision: 0,
    service: '',
    machine: head.home.name,
    reason,
    lines: [],
    mayHaveChangedData: false,
  }
  return becoming({ ...removed, failure })
}
