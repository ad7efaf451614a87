// Replacing unhealthy instances: docs/apps.md, "Health".

import { mountsOf } from '../mounted.ts'
import { unitName } from '../names.ts'
import type { Revision, Service } from '../revision.ts'
import { endedUnits, neverRestarts } from './once.ts'
import type { Restart } from './steps.ts'
import { containerOf, type FleetView, isHealthy, namesOf, reportsOf, stateOf, stateOn } from './view.ts'

/** A container must stay unhealthy this long. The time doubles with each replacement in its service. */
const PATIENCE_MS = 30_000
const PATIENCE_MS_MAX = 3_600_000
/** After this long without a replacement, the back-off starts over. */
const CALM_MS = 2 * PATIENCE_MS_MAX
/** A restart that has had no effect by then is asked for again. */
const RESTART_MS_MAX = 10 * 60_000
/** At a shutdown, containers may end with 0 just before their units stop. That must not count as done. */
const ENDED_MS_MIN = 20_000

/** `Vigil` is the leader's record of the health of a running app's containers. A new leader starts afresh. */
export class Vigil {
  #now = 0
  /** Since when each container has been unhealthy, and each one-off unit has been at its end. */
  #since = new Map<string, number>()
  readonly #replaced = new Map<string, { at: number; count: number }>()

  /** Time alone can then change the decision. */
  get isWaiting(): boolean {
    return this.#since.size > 0
  }

  observe(good: Revision, view: FleetView, now: number): void {
    // While the home restarts, the checks of the other services fail for want of their database.
    const awaitsHome = good.services
      .flatMap(service => (service.isAtHome && service.kind === 'service' ? namesOf(good.app, service) : []))
      .some(unit => view.units.has(unit) && ['waiting', 'starting'].includes(stateOf(view, unit)))
    const sick = good.services
      .filter(service => !awaitsHome && isReplaceable(good, service))
      .flatMap(service => sickIn(service, [...namesOf(good.app, service), spareOf(good.app, service)], view))
    const keys = [...sick.map(({ container }) => container), ...endedUnits(good, view)]
    this.#since = new Map(keys.map(key => [key, this.#since.get(key) ?? now]))
    this.#now = now
  }

  /** Notes a restart that fleet has taken. */
  note({ service, container }: Restart): void {
    this.#replaced.set(service, { at: this.#now, count: this.#countOf(service) + 1 })
    this.#since.set(container, this.#now + RESTART_MS_MAX)
  }

  isDue({ service, container }: Restart): boolean {
    return this.#lasts(container, Math.min(PATIENCE_MS * 2 ** this.#countOf(service), PATIENCE_MS_MAX))
  }

  isDone(unit: string): boolean {
    return this.#lasts(unit, ENDED_MS_MIN)
  }

  #lasts(key: string, ms: number): boolean {
    return this.#now - (this.#since.get(key) ?? this.#now) >= ms
  }

  #countOf(service: string): number {
    const last = this.#replaced.get(service)
    return last === undefined || this.#now - last.at > CALM_MS ? 0 : last.count
  }
}

/** `isReplaceable` is false for a service with data of any kind, which may be recovering it. */
export function isReplaceable(revision: Revision, service: Service): boolean {
  const mounts = mountsOf({ ...revision, services: [service] })
  const hasData = service.data.length > 0 || mounts.some(({ kind }) => kind !== 'other')
  return service.kind !== 'job' && !hasData && !neverRestarts(service)
}

/** `spareOf` names the instance that stands in while an unhealthy one is replaced. */
export function spareOf(app: string, { name, since, count }: Service): string {
  return unitName({ app, service: name, since, index: count + 1 })
}

/**
 * `heal` says whether a service needs its spare, and which container to restart. It restarts one at a time.
 *
 * @param hasPlace whether a machine has the spare, or could take it
 */
export function heal(
  good: Revision,
  service: Service,
  view: FleetView,
  vigil: Vigil,
  hasPlace = (): boolean => true,
): { needsSpare: boolean; restart?: Restart | undefined } {
  if (!isReplaceable(good, service)) return { needsSpare: false }
  const [units, spare] = [namesOf(good.app, service), spareOf(good.app, service)]
  const dueIn = (names: string[]) => sickIn(service, names, view).find(one => vigil.isDue(one))
  const due = dueIn(units)
  if (service.kind === 'global' || service.stopsFirst !== '' || (due !== undefined && !hasPlace()))
    return { needsSpare: false, restart: due }
  const isMissed = (unit: string): boolean => stateOf(view, unit) !== 'stopped' && !isHealthy(view, unit)
  if (!view.units.has(spare)) return { needsSpare: due !== undefined }
  if (!units.some(isMissed)) return { needsSpare: false }
  // A spare that does not get healthy shows that the cause lies elsewhere, so the old container stays.
  return { needsSpare: true, restart: isHealthy(view, spare) ? due : dueIn([spare]) }
}

/** Only a unit that has passed counts: a starting container is never stopped for its health. */
function sickIn({ name: service }: Service, units: readonly string[], view: FleetView): Restart[] {
  return units
    .filter(unit => stateOf(view, unit) !== 'stopped')
    .flatMap(unit =>
      reportsOf(view, unit).flatMap(report => {
        if (report === undefined || stateOn(report) !== 'passed') return []
        const { machineID: machineId = '' } = report
        const { container = '', unhealthy } = containerOf(view, unit, machineId) ?? {}
        return unhealthy === undefined ? [] : { unit, machineId, container, service }
      }),
    )
}
