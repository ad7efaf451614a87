// Moving instances off a drained machine, or apart: docs/protocols/apps-rollout.md, "Relocation".

import { isDrained } from '../../fleet/drain.ts'
import { parseUnit } from '../../fleet/unit/file.ts'
import { matchesMetadata, readRequirements } from '../../fleet/unit/requirements.ts'
import type { Revision, Service } from '../revision.ts'
import { isReplaceable, spareOf } from './healing.ts'
import { neverRestarts } from './once.ts'
import { type FleetView, hasEnded, isHealthy, namesOf, reportsOf, stateOf } from './view.ts'

/** An instance that has come back to the machine that it was to leave is left there for this long. */
const RETURNED_MS = 10 * 60_000
/** Instances are moved apart when another machine has been free for this long, so that it has finished its start. */
const CROWDED_MS = 60_000
/** That time doubles whenever the spare finds no room on another machine. */
const NO_ROOM_MS_MAX = 3_600_000
/** The pause after a machine could not get an image. */
const FETCH_RETRY_MS = 60_000

/** `Fetch` asks a machine to get a service's image. */
export interface Fetch {
  service: string
  machineId: string
}

export type Mobility = { kind: 'moves' } | { kind: 'stays'; why: string }

export interface Relocation {
  needsSpare: boolean
  /** The unit to destroy now. It is created again when it has stopped, and fleet then places it elsewhere. */
  leaving?: string
  fetches?: Fetch[]
}

/** `Moves` is what a leader remembers about the relocations of one app. A new leader starts afresh. */
export class Moves {
  #now = 0
  #isMoving = false
  #places = new Map<string, string>()
  /** By unit, the machine on which it was destroyed. */
  readonly #left = new Map<string, { machineId: string; wasDrained: boolean; at: number }>()
  /** By service, the time from which its instances may be moved apart. */
  readonly #partings = new Map<string, { at: number; pauseMs: number }>()
  /** By `SERVICE MACHINE-ID`: the image is there, or the time of the next try. */
  readonly #fetches = new Map<string, 'done' | number>()

  /** Time alone can then change the decision. */
  get isWaiting(): boolean {
    return this.#isMoving || this.#partings.size > 0
  }

  observe(good: Revision, view: FleetView, now: number): void {
    const services = good.services.filter(service => mobilityOf(good, service).kind === 'moves')
    const places = new Map(
      services.flatMap(service => namesOf(good.app, service)).map(unit => [unit, machineOf(view, unit)]),
    )
    for (const [unit, machineId] of this.#places)
      if (machineId !== '' && !view.units.has(unit))
        this.#left.set(unit, { machineId, wasDrained: isDrainedIn(view, machineId), at: now })
    for (const [unit, { machineId, wasDrained, at }] of this.#left) {
      const isElsewhere = !['', machineId].includes(places.get(unit) ?? '')
      if (isElsewhere || wasDrained !== isDrainedIn(view, machineId) || now - at >= RETURNED_MS)
        this.#left.delete(unit)
    }
    for (const service of services) {
      const crowded = crowdedOn(good.app, service, view)
      const { at, pauseMs } = this.#partings.get(service.name) ?? {
        at: now + CROWDED_MS,
        pauseMs: CROWDED_MS,
      }
      const hasNoRoom = at <= now && crowded === machineOf(view, spareOf(good.app, service))
      const longerMs = Math.min(2 * pauseMs, NO_ROOM_MS_MAX)
      if (crowded === undefined) this.#partings.delete(service.name)
      else
        this.#partings.set(
          service.name,
          hasNoRoom ? { at: now + longerMs, pauseMs: longerMs } : { at, pauseMs },
        )
    }
    this.#isMoving = places.values().some(id => isDrainedIn(view, id))
    // An image may be removed again, so the next drain asks again.
    if (!this.isWaiting) this.#fetches.clear()
    this.#places = places
    this.#now = now
  }

  /** Notes that a machine is asked for an image, or its answer. */
  note({ service, machineId }: Fetch, result: 'asked' | 'done' | 'failed'): void {
    const next = result === 'asked' ? Number.POSITIVE_INFINITY : this.#now + FETCH_RETRY_MS
    this.#fetches.set(`${service} ${machineId}`, result === 'done' ? result : next)
  }

  fetchOf({ service, machineId }: Fetch): 'done' | 'due' | 'wait' {
    const state = this.#fetches.get(`${service} ${machineId}`) ?? 0
    return state === 'done' ? state : state <= this.#now ? 'due' : 'wait'
  }

  /** Tells whether a unit is back on the machine from which it was moved, since no other had room. */
  hasReturned(unit: string, machineId: string): boolean {
    return this.#left.get(unit)?.machineId === machineId
  }

  mayPart(service: string): boolean {
    return (this.#partings.get(service)?.at ?? Number.POSITIVE_INFINITY) <= this.#now
  }
}

/** `anchorOf` says why the instances of a service are never moved. It is `''` if they may be. */
export function anchorOf(revision: Revision, service: Service): string {
  const mobility = mobilityOf(revision, service)
  return mobility.kind === 'stays' ? mobility.why : ''
}

/** `mobilityOf` tells whether the instances of a service may ever be moved. */
export function mobilityOf(revision: Revision, service: Service): Mobility {
  if (service.kind === 'global') return staying('it runs on every machine')
  if (service.kind === 'job') return staying('it is a job, and would run again')
  if (service.isAtHome)
    return staying(service.data.length > 0 ? 'its data is here' : "it runs on the app's home")
  if (neverRestarts(service)) return staying('it has restart: "no", and would run again')
  return isReplaceable(revision, service) ? { kind: 'moves' } : staying('it writes to a path of this machine')
}

function staying(why: string): Mobility {
  return { kind: 'stays', why }
}

/** `placesFor` returns the machines that are not drained and could take a further instance. It ignores reservations. */
export function placesFor(app: string, service: Service, view: FleetView): string[] {
  const { metadata, conflicts } = readRequirements(spareOf(app, service), parseUnit(service.unit))
  const taken = conflicts.length === 0 ? [] : namesOf(app, service).map(unit => machineOf(view, unit))
  return [...view.machines.values()]
    .filter(one => !isDrained(one) && matchesMetadata(metadata, one.metadata) && !taken.includes(one.id))
    .map(({ id }) => id)
}

/** `isAtWork` is false for a unit that a person has stopped, or whose container has ended with 0. A move would start it. */
export function isAtWork(view: FleetView, unit: string): boolean {
  return view.units.has(unit) && stateOf(view, unit) !== 'stopped' && !reportsOf(view, unit).some(hasEnded)
}

/** `machineOf` returns the ID of a unit's machine; `''` while it has none. */
export function machineOf(view: FleetView, unit: string): string {
  return view.units.get(unit)?.machineID ?? ''
}

/**
 * `relocate` decides the next step by which a service leaves a drained machine, or stops having all its instances on
 * one. An instance keeps its name, so it must end before it starts elsewhere. The spare serves in between.
 *
 * @param units the names of the service's units that are to exist
 */
export function relocate(
  good: Revision,
  service: Service,
  units: readonly string[],
  view: FleetView,
  moves: Moves,
): Relocation {
  if (mobilityOf(good, service).kind === 'stays') return { needsSpare: false }
  const spare = spareOf(good.app, service)
  const misplaced = units.filter(unit => isAtWork(view, unit) && isMisplaced(view, unit))
  const crowded = moves.mayPart(service.name) ? crowdedOn(good.app, service, view) : undefined
  const due = misplaced.length > 0 || crowded === undefined ? misplaced : units.slice(-1)
  const places = due.length === 0 ? [] : placesFor(good.app, service, view)
  if (places.length === 0) return { needsSpare: false }

  const needsSpare = service.stopsFirst === ''
  const movable = due.filter(unit => !moves.hasReturned(unit, machineOf(view, unit)))
  // An instance that has not passed serves nobody.
  const idle = movable.find(unit => stateOf(view, unit) !== 'passed')
  if (idle !== undefined) return { needsSpare: needsSpare && due.length > 1, leaving: idle }
  const isSettled = (unit: string): boolean =>
    movable.includes(unit) || isHealthy(view, unit) || (view.units.has(unit) && !isAtWork(view, unit))
  const [leaving] = movable
  if (leaving === undefined || !units.every(isSettled)) return { needsSpare }
  if (needsSpare) {
    const isElsewhere = places.includes(machineOf(view, spare)) && machineOf(view, spare) !== crowded
    return isHealthy(view, spare) && isElsewhere ? { needsSpare, leaving } : { needsSpare }
  }
  // Nothing serves in its place, so the gap must not include a download.
  const fetches = places.map(machineId => ({ service: service.name, machineId }))
  if (fetches.every(one => moves.fetchOf(one) === 'done')) return { needsSpare, leaving }
  return { needsSpare, fetches: fetches.filter(one => moves.fetchOf(one) === 'due') }
}

/** `isSpareMisplaced` tells whether the spare is on a drained machine, and no instance depends on it. */
export function isSpareMisplaced(spare: string, units: readonly string[], view: FleetView): boolean {
  const isMissed = (unit: string): boolean => stateOf(view, unit) !== 'stopped' && !isHealthy(view, unit)
  return isDrainedIn(view, machineOf(view, spare)) && !(isHealthy(view, spare) && units.some(isMissed))
}

/** A spare becomes an instance when the count is raised. It is then replaced, since fleet would never count it. */
function isMisplaced(view: FleetView, unit: string): boolean {
  const isTemporary = view.units.get(unit)?.options?.some(({ name }) => name === 'Temporary') === true
  return isTemporary || isDrainedIn(view, machineOf(view, unit))
}

function isDrainedIn(view: FleetView, machineId: string): boolean {
  const machine = view.machines.get(machineId)
  return machine !== undefined && isDrained(machine)
}

/** `crowdedOn` returns the machine that has all of several healthy instances, although another could take one. */
function crowdedOn(app: string, service: Service, view: FleetView): string | undefined {
  const units = namesOf(app, service)
  const id = machineOf(view, units[0] ?? '')
  if (units.length < 2 || !units.every(unit => machineOf(view, unit) === id)) return undefined
  if (!units.every(unit => isHealthy(view, unit) && isAtWork(view, unit))) return undefined
  return placesFor(app, service, view).some(other => other !== id) ? id : undefined
}
