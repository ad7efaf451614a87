import { homeUnit } from '../names.ts'
import type { Revision, Service } from '../revision.ts'
import { heal, spareOf, Vigil } from './healing.ts'
import { doneWith, endedUnits } from './once.ts'
import { isSpareMisplaced, Moves, machineOf, placesFor, relocate } from './relocate.ts'
import { standInsOf } from './stand-in.ts'
import { becoming, type Decision, destroying, joined, type Step } from './steps.ts'
import { type AppState, type FleetView, namesOf, runUnits, type Unit, unitsByService } from './view.ts'

/** `Memory` is what the leader remembers about the services that it keeps running. */
interface Memory {
  vigil: Vigil
  moves: Moves
}

/** `keep` mends a running app. A unit that a person has stopped exists, and so stays stopped. */
export function keep(
  app: AppState,
  good: Revision,
  view: FleetView,
  vigil = new Vigil(),
  moves = new Moves(),
): Decision {
  const { done = [] } = app.head
  const ended = endedUnits(good, view).filter(unit => vigil.isDone(unit) && !done.includes(unit))
  if (ended.length > 0) return becoming({ ...app.head, ...doneWith(good, [...done, ...ended]) })

  const units = unitsByService(view, app.name)
  const services = good.services.filter(({ kind }) => kind !== 'job')
  const unwanted = [...units.values()]
    .flat()
    .filter(unit => !services.some(({ name }) => name === unit.service))
  const steps = destroying(unwanted)
  const kept = services.map(one =>
    reconcileService(app, good, one, units.get(one.name) ?? [], view, { vigil, moves }),
  )
  const home = homeUnit(app.name)
  // Units that have `MachineOf` must be gone first.
  const hasOld =
    unwanted.length + runUnits(view, app.name).length > 0 ||
    services.some(one => units.get(one.name)?.some(unit => unit.since !== one.since))
  if (good.homeMetadata === undefined && !hasOld && view.units.has(home))
    steps.push({ kind: 'destroy', unit: home })
  return joined({ steps, waiting: '' }, kept)
}

/** `keepUntouched` reconciles the services that a roll-out leaves alone, so that no drain waits for its end. */
export function keepUntouched(app: AppState, view: FleetView, memory: Memory): Decision[] {
  const good = app.revisions.get(app.head.good)
  const units = unitsByService(view, app.name)
  return (good?.services ?? [])
    .filter(({ name, kind, isAtHome }) => kind === 'service' && !isAtHome && !app.head.touched.includes(name))
    .map(service => reconcileService(app, good!, service, units.get(service.name) ?? [], view, memory))
}

/** `reconcileService` gives one service its instances, replaces unhealthy ones, and moves those that are misplaced. */
function reconcileService(
  app: AppState,
  good: Revision,
  service: Service,
  units: readonly Unit[],
  view: FleetView,
  { vigil, moves }: Memory,
): Decision {
  const names = namesOf(app.name, service).filter(unit => !app.head.done?.includes(unit))
  const spare = spareOf(app.name, service)
  const hasPlace = (): boolean =>
    machineOf(view, spare) !== '' || placesFor(app.name, service, view).length > 0
  const healing = heal(good, service, view, vigil, hasPlace)
  const { needsSpare, leaving, fetches = [] } = relocate(good, service, names, view, moves)
  const hasSpare = (healing.needsSpare || needsSpare) && !isSpareMisplaced(spare, names, view)
  const extras = standInsOf(good, service, view)
  if (hasSpare) extras.set(spare, `${service.unit}Temporary=true\n`)
  const wanted = [...names, ...extras.keys()]
  const strays = units.filter(({ name }) => !wanted.includes(name))
  const steps: Step[] = destroying(strays)
  // The old machine's report of a unit that still stops could be taken for that of the new one.
  const missing = strays.length > 0 ? [] : wanted.filter(unit => !units.some(({ name }) => name === unit))
  for (const unit of missing) steps.push({ kind: 'launch', unit, text: extras.get(unit) ?? service.unit })
  if (leaving !== undefined && steps.length === 0) steps.push({ kind: 'destroy', unit: leaving })
  return { steps, restarts: healing.restart === undefined ? [] : [healing.restart], fetches, waiting: '' }
}
