// The plan of a drain for the instances on a machine, and the wait for its end.

import { isDrained, isRestarting } from '../../fleet/drain.ts'
import type { Revision, Service } from '../revision.ts'
import { ENDINGS_MAX } from '../rollout/failure.ts'
import { spareOf } from '../rollout/healing.ts'
import { isAtWork, type Mobility, machineOf, mobilityOf, placesFor } from '../rollout/relocate.ts'
import {
  type AppState,
  containerOf,
  type FleetView,
  isHealthy,
  namesOf,
  runUnits,
  stateOf,
  unitsByService,
} from '../rollout/view.ts'
import type { DrainedInstance } from './shapes.ts'
import { workNeeding } from './work.ts'

const ROLLING = ['preparing', 'rolling', 'watching', 'returning']

/** `drainPlan` lists the instances on a machine, each with how it moves or why it stays. */
export function drainPlan(machineId: string, apps: Iterable<AppState>, view: FleetView): DrainedInstance[] {
  return [...apps].flatMap(app => {
    const revision = app.revisions.get(app.head.good || app.head.target)
    return [...unitsByService(view, app.name).values()]
      .flat()
      .filter(({ name }) => machineOf(view, name) === machineId)
      .map(({ name: unit, service: name, index }) => {
        const service = revision?.services.find(one => one.name === name)
        const instance = { unit, app: app.name, service: name, index }
        if (service === undefined) return { ...instance, stays: 'its roll-out has not ended' }
        const fate = fateOf(machineId, app, revision!, service, view)
        if (fate.kind === 'stays') return { ...instance, stays: fate.why }
        if (!isAtWork(view, unit)) return { ...instance, stays: 'it does not run' }
        return service.stopsFirst === '' ? instance : { ...instance, stopsFirst: service.stopsFirst }
      })
  })
}

/** `fateOf` tells whether a service can leave a machine now. */
function fateOf(
  machineId: string,
  { name: app, head }: AppState,
  revision: Revision,
  service: Service,
  view: FleetView,
): Mobility {
  const stays = (why: string): Mobility => ({ kind: 'stays', why })
  const mobility = mobilityOf(revision, service)
  if (mobility.kind === 'stays') return mobility
  if (head.phase === 'failed') return stays('its roll-out has failed')
  if (placesFor(app, service, view).every(id => id === machineId)) {
    const hasOthers = view.machines.values().some(one => one.id !== machineId && !isDrained(one))
    return stays(
      hasOthers
        ? 'no other machine meets its constraints, or has its ports free'
        : 'no other machine takes units',
    )
  }
  const spare = spareOf(app, service)
  const { reason = '', machineID } = view.units.get(spare) ?? {}
  if (reason !== '') return stays(`its replacement has no machine: ${reason}`)
  const restarts = containerOf(view, spare, machineID)?.restarts ?? 0
  const isFailing = stateOf(view, spare) === 'failed' || (restarts >= ENDINGS_MAX && !isHealthy(view, spare))
  return isFailing ? stays(`its replacement fails on ${view.machines.get(machineID ?? '')?.name}`) : mobility
}

/** `DrainWatch` follows one drain. It remembers which services were healthy, since only those are worth a wait. */
export class DrainWatch {
  readonly #machineId: string
  /** The services, as `APP.SERVICE`, that had an instance here while all were healthy. */
  readonly #healthy = new Set<string>()

  constructor(machineId: string) {
    this.#machineId = machineId
  }

  /** Names what the drain waits for, such as `shop.web`. It is over when there is nothing. */
  pending(apps: Iterable<AppState>, view: FleetView): string[] {
    const sorted = [...apps].sort((a, b) => (a.name < b.name ? -1 : 1))
    return sorted.flatMap(app => {
      const { phase, good, touched } = app.head
      const here = [...unitsByService(view, app.name).values()]
        .flat()
        .filter(({ name }) => this.#isHere(view, name))
      const isRolling = ROLLING.includes(phase)
      const rollout = isRolling && here.some(({ service }) => touched.includes(service))
      const revision = isRolling || phase === 'running' ? app.revisions.get(good) : undefined
      const moving = (revision?.services ?? []).filter(
        service =>
          !(isRolling && touched.includes(service.name)) && this.#isMoving(app, revision!, service, view),
      )
      return [
        ...(rollout ? [`the roll-out of ${app.name}`] : workNeeding(this.#machineId, [app], view)),
        ...moving.map(({ name }) => `${app.name}.${name}`),
        ...this.#runs(app, view),
      ]
    })
  }

  /** A run is not moved, since it would begin again. One on another machine would lose its database with the home. */
  #runs({ name, head }: AppState, view: FleetView): string[] {
    const machine = view.machines.get(this.#machineId)
    const losesHome = head.home?.id === this.#machineId && machine !== undefined && isRestarting(machine)
    const runs = runUnits(view, name).filter(unit => losesHome || this.#isHere(view, unit.name))
    return [...new Set(runs.map(({ service }) => `the run of ${name}.${service}`))]
  }

  #isMoving(app: AppState, good: Revision, service: Service, view: FleetView): boolean {
    if (fateOf(this.#machineId, app, good, service, view).kind === 'stays') return false
    const key = `${app.name}.${service.name}`
    const spare = spareOf(app.name, service)
    const isIdle = (unit: string): boolean =>
      app.head.done?.includes(unit) || (view.units.has(unit) && !isAtWork(view, unit))
    const units = namesOf(app.name, service).filter(unit => !isIdle(unit))
    const here = [...units, spare].filter(unit => this.#isHere(view, unit))
    const areHealthy = units.every(unit => isHealthy(view, unit))
    if (here.length > 0 && areHealthy) this.#healthy.add(key)
    if (this.#healthy.has(key)) return here.length > 0 || !areHealthy
    // A service in trouble is waited for only until it serves from elsewhere.
    const serving = [...units, spare].filter(unit => isHealthy(view, unit))
    return service.stopsFirst === '' && serving.length > 0 && serving.every(unit => here.includes(unit))
  }

  /** A destroyed unit is here until it has stopped. */
  #isHere(view: FleetView, unit: string): boolean {
    const id = this.#machineId
    return (
      machineOf(view, unit) === id ||
      (!view.units.has(unit) && (view.states.get(unit) ?? []).some(one => one.machineID === id))
    )
  }
}
