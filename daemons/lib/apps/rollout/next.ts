// The roll-out as a state machine: docs/protocols/apps-rollout.md, "Phases".

import type { Head, Home } from '../head.ts'
import { hasDataAtHome } from '../mounted.ts'
import { homeUnit, instanceOf } from '../names.ts'
import { keyOf, type Revision, type Service } from '../revision.ts'
import { settled } from './begin.ts'
import { dueFault, failing, isStalled, stallOf } from './failure.ts'
import { settlingHome } from './fixtures.ts'
import { Vigil } from './healing.ts'
import { keep, keepUntouched } from './keep.ts'
import { nextMove, stopsFirst } from './move.ts'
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
  unitsOf,
  versionOf,
} from './view.ts'

const NOTHING: Decision = { steps: [], waiting: '' }

interface Scene {
  app: AppState
  view: FleetView
  timers: Timers
  units: ReadonlyMap<string, readonly Unit[]>
}

/** A stage of a phase either needs a decision carried out first, or is finished. */
type Stage<Result = unknown> = { kind: 'pending'; decision: Decision } | ({ kind: 'finished' } & Result)

/** `next` decides the leader's next move for one app. */
export function next(app: AppState, view: FleetView, timers: Timers): Decision {
  const { head } = app
  const scene = { app, view, timers, units: unitsByService(view, app.name) }
  if (head.phase === 'removing') return remove(scene)
  if (head.phase === 'removed') return { steps: destroying(unitsOf(view, app.name)), waiting: '' }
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

/** `prepare` does what is slow or may fail while the old revision still serves. */
function prepare(scene: Scene, target: Revision): Decision {
  const { app, view, units } = scene
  const { head } = app

  // 1. Data needs a machine, before it can be created.
  const home = head.newHome ?? head.home
  if (target.homeMetadata !== undefined && home === undefined) return chooseHome(scene, target.homeMetadata)

  // 2. The home is asked only if it has work, so that other services can be deployed while it is unreachable.
  let ready = settled(head)
  if (home !== undefined && hasWorkAtHome(head, target)) {
    const stage = prepareHome(scene, target, home)
    if (stage.kind === 'pending') return stage.decision
    ready = stage.head
  }

  // 3. A unit that is left from a failed roll-out, or stopped, would fail this one at once. It gets a fresh start.
  const touched = target.services.filter(({ name }) => head.touched.includes(name))
  const stale = touched.flatMap(({ name, kind, since }) =>
    (units.get(name) ?? []).filter(
      unit =>
        unit.since === since && (kind === 'job' || ['failed', 'stopped'].includes(stateOf(view, unit.name))),
    ),
  )
  const steps = destroying(stale)
  return steps.length > 0
    ? waitOrFail(scene, 'units to stop', { steps })
    : becoming({ ...ready, phase: 'rolling' })
}

/** `chooseHome` leaves the choice to fleet: the machine that gets the home unit becomes the home. */
function chooseHome(scene: Scene, metadata: readonly string[]): Decision {
  const { app, view } = scene
  const steps = settlingHome(app.name, metadata, view)
  const { machineID = '', reason } = view.units.get(homeUnit(app.name)) ?? {}
  // A unit that still has another text was placed by other requirements.
  const machine = steps.length === 0 ? view.machines.get(machineID) : undefined
  if (machine === undefined)
    return waitOrFail(scene, `a home for its data${reason ? `: ${reason}` : ''}`, { steps })
  return becoming({ ...app.head, newHome: { id: machine.id, name: machine.name } })
}

function hasWorkAtHome(head: Head, target: Revision): boolean {
  // The old data is backed up even if the target has none.
  if (head.needsPoint) return true
  if (target.homeMetadata === undefined) return false
  const hasNewData = target.data.some(datum => !head.made.includes(keyOf(datum)))
  const needsImages = target.services.some(({ name, isAtHome }) => isAtHome && head.touched.includes(name))
  return head.newHome !== undefined || hasNewData || needsImages
}

/** `prepareHome` has the home get its images, make a backup and create new data. It finishes with a head that records that. */
function prepareHome(scene: Scene, target: Revision, home: Home): Stage<{ head: Head }> {
  const { app, view, timers } = scene
  const { head } = app
  const { task } = timers
  if (task === undefined || task === 'running') {
    if (!view.machines.has(home.id)) return pending(waitOrFail(scene, `${home.name}, which has its data`))
    const work = head.needsPoint ? 'images and a backup of the data' : 'images and data'
    return pending(waitOrFail(scene, `${work} on ${home.name}`, { task: { kind: 'prepare', home } }))
  }
  if ('error' in task) return pending(failing(app, view, { reason: task.error, machineId: home.id }))
  // A home that has lost the extension makes no backup. A person is told so by the plan, and here nobody is.
  if (head.needsPoint && task.point === undefined && target.deployed?.isAutomatic)
    return pending(failing(app, view, { reason: 'it made no backup of the data', machineId: home.id }))
  const paths = target.data.flatMap(datum => (datum.kind === 'volume' ? [] : [datum.source]))
  const ready = {
    ...settled(head),
    home,
    made: task.made,
    dataPaths: [...new Set([...head.dataPaths, ...paths])],
  }
  // Work that has filled the old data has to fill the new.
  if (head.home !== undefined && head.home.id !== home.id && !head.seed?.isRestore) delete ready.done
  if (task.point !== undefined) ready.point = task.point
  return { kind: 'finished', head: ready }
}

/** `waitOrFail` bounds each wait of `preparing`. A running task has no deadline, since images and data may be large. */
function waitOrFail({ app, view, timers }: Scene, waiting: string, more: Partial<Decision> = {}): Decision {
  return isStalled(timers)
    ? failing(app, view, { reason: `it waited too long for ${waiting}` })
    : { steps: [], waiting, ...more }
}

function pending(decision: Decision): Stage<never> {
  return { kind: 'pending', decision }
}

/** `roll` serves `rolling`, `watching` and `returning`. The first rule that fits applies. */
function roll(scene: Scene, target: Revision): Decision {
  const { app, view, timers, units } = scene
  const { head } = app
  const isReturning = head.phase === 'returning'

  // 1. A failed unit fails a roll-out. A rollback has no other revision left, so it keeps trying until it stalls.
  const fault =
    (isReturning ? undefined : dueFault(app, target, view, timers)) ?? stallOf(app, target, view, timers)
  if (fault !== undefined) return failing(app, view, fault)

  // 2. The jobs of an abandoned revision, and dropped services that stop first, may hold data or ports that the target
  // needs. Other dropped services serve until the app is `running`.
  const wanted = new Map(target.services.map(service => [service.name, service]))
  const isLeaving = (unit: Unit): boolean =>
    (isReturning && versionOf(app, unit)?.kind === 'job') ||
    (!wanted.has(unit.service) && stopsFirst(app, unit))
  const leaving = [...units.values()].flat().filter(isLeaving)
  if (leaving.length > 0) return { steps: destroying(leaving), waiting: `${leaving[0]!.service} to stop` }

  // 3. Each touched service must be at its version. That holds in `watching` too, where a unit may be lost again.
  const stage = moveServices(scene, wanted)
  if (stage.kind === 'pending') return stage.decision

  // 4. A rollback is not watched: its revision is `good` already.
  const { done = [], ...rest } = head
  const running = { ...rest, phase: 'running' as const, touched: [], jobsDone: [] }
  if (isReturning) return becoming({ ...running, ...doneWith(target, done) })

  // 5. A new revision may crash soon after its start, so all of it must have served for the longest `monitor`.
  if (head.phase === 'rolling') return becoming({ ...head, phase: 'watching' })
  const monitorMs = Math.max(0, ...head.touched.map(name => wanted.get(name)?.monitorMs ?? 0))
  const dueMs = timers.wellSince + monitorMs - timers.now
  if (dueMs > 0) return { ...NOTHING, dueMs }

  // 6. The target becomes `good`. Rolling out the same revision again keeps `before`, to which a rollback goes.
  const before = head.good === head.target || head.good === 0 ? head.before : head.good
  const ended = endedUnits(target, view).filter(unit => head.touched.includes(instanceOf(unit)!.service))
  return becoming({ ...running, good: head.target, before, ...doneWith(target, [...done, ...ended]) })
}

/** `moveServices` moves the touched services in parallel, each when its dependencies are finished. */
function moveServices(scene: Scene, wanted: ReadonlyMap<string, Service>): Stage {
  const { app, view, units } = scene
  const { head } = app
  /** The next steps of each service that is not finished. */
  const moves = new Map<string, Step[]>()
  const cleaning: Step[] = []
  const isHomeAway = head.home !== undefined && !view.machines.has(head.home.id)
  for (const service of [...wanted.values()].filter(({ name }) => head.touched.includes(name))) {
    const own = units.get(service.name) ?? []
    const isJob = service.kind === 'job'
    // A rollback runs no job, and a finished job is destroyed so that fleet does not repeat it.
    if (isJob && (head.phase === 'returning' || head.jobsDone.includes(service.name))) {
      cleaning.push(...destroying(own))
      continue
    }
    // A rollback does not wait for a dead home, nor for services that may need it, or it would block the next restore.
    // The phase `running` creates their units, which start if the home returns. Only serving instances are still replaced.
    const hasOld = own.some(({ since }) => since !== service.since)
    if (head.phase === 'returning' && isHomeAway && (service.isAtHome || !hasOld)) continue
    const inTheWay = own.length === 0 ? unitsBeforeStep(scene, service, wanted) : []
    if (inTheWay.length > 0) {
      moves.set(service.name, destroying(inTheWay))
      continue
    }
    const move = nextMove(app, service, own, view)
    if (move.kind !== 'finished') moves.set(service.name, move.kind === 'act' ? move.steps : [])
    // The head records the job before its unit goes, or the next decision would launch it again.
    else if (isJob) return pending(becoming({ ...head, jobsDone: [...head.jobsDone, service.name] }))
  }
  const waits = (service: Service): boolean =>
    service.dependsOn.some(other => moves.has(other) && !mayBeNeededBy(scene, service, wanted.get(other)!))
  const due = [...moves.keys()].filter(name => !waits(wanted.get(name)!))
  const steps = [...cleaning, ...due.flatMap(name => moves.get(name)!)]
  return moves.size > 0 || steps.length > 0
    ? pending({ steps, waiting: due.join(', ') })
    : { kind: 'finished' }
}

/** A step of `pre_start` has its service's data. If two versions must not share that, the old one stops before it. */
function unitsBeforeStep(
  { app, units }: Scene,
  { stepOf, count }: Service,
  wanted: ReadonlyMap<string, Service>,
): Unit[] {
  if (stepOf === undefined || count === 0 || !app.head.touched.includes(stepOf)) return []
  const service = wanted.get(stepOf)!
  // A service that stops first for another reason may serve until the steps have succeeded.
  const isExclusive = service.stopsFirst !== '' && service.data.length > 0
  return isExclusive ? [...(units.get(stepOf) ?? [])] : []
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

function remove({ app, view, timers }: Scene): Decision {
  const { head } = app
  const left = unitsOf(view, app.name)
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
  if (typeof task === 'object' && 'made' in task) return becoming(null)
  if (typeof task !== 'object' && !isStalled(timers))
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
