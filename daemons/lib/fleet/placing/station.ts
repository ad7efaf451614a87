import { isOurs, type Machine } from '../model.ts'
import { formatMemory } from '../unit/quantity.ts'
import { matchesMetadata, type Requirements } from '../unit/requirements.ts'
import { type Candidate, Crowd, conflict } from './crowd.ts'

/**
 * `Station` holds a machine, the units placed on it, and the global units that run beside them. The engine, the agent
 * and the code that explains placements all use it, so that they follow one rule:
 *
 * Placed units come first, because they may have no other machine, while global units run elsewhere as well. Global
 * units then join in name order, each if the machine meets its requirements and no earlier unit conflicts with it.
 */
export class Station {
  readonly machine: Machine
  readonly #placed = new Crowd()
  /** Global units that the machine could run, by name. */
  readonly #eligible: readonly Candidate[]
  #joined: Crowd

  /** @param globals the global units that should run, sorted by name */
  constructor(machine: Machine, globals: readonly Candidate[]) {
    this.machine = machine
    this.#eligible = globals.filter(unit => machineProblem(unit, machine) === undefined)
    this.#joined = this.#join()
  }

  /** Units on it, global ones included. */
  get count(): number {
    return this.#placed.size + this.#joined.size
  }

  has(name: string): boolean {
    return this.#placed.has(name) || this.#joined.has(name)
  }

  /** Units that are placed here. */
  placed(): IterableIterator<Candidate> {
    return this.#placed.values()
  }

  /** Places a unit here; global ones give way to it. */
  add(unit: Candidate): void {
    this.#placed.add(unit)
    if (this.givesWay(unit)) this.#joined = this.#join()
  }

  remove(name: string): void {
    this.#placed.remove(name)
    if (this.#joined.size < this.#eligible.length) this.#joined = this.#join()
  }

  /** Returns a unit whose conflict with this one, in either direction, prevents placing it here. */
  conflictWith(unit: Candidate): string | undefined {
    for (const name of this.#placed.conflictsWith(unit)) return name
    if (isOurs(this.machine)) return undefined
    // Daemons of the original take all units by name: a global one that comes first does not give way there.
    for (const name of this.#joined.conflictsWith(unit)) if (name < unit.name) return name
    return undefined
  }

  /** Returns a unit whose conflict with this global unit keeps it from running here. */
  obstacleTo(unit: Candidate): string | undefined {
    for (const crowd of [this.#placed, this.#joined])
      for (const name of crowd.conflictsWith(unit)) return name
    return undefined
  }

  /** `givesWay` tells whether a global unit has to end here if this one is placed. */
  givesWay(unit: Candidate): boolean {
    return this.#joined.conflictsWith(unit).next().done !== true
  }

  /** The first of its peers that would not be here beside a unit. A unit that names itself asks for nothing. */
  missingPeerOf(unit: Candidate): string | undefined {
    const { peers } = unit.requirements
    if (peers.length === 0) return undefined
    const joined = this.#beside(unit)
    return peers.find(name => name !== unit.name && !this.#placed.has(name) && !joined.has(name))
  }

  /** The first unit here that replaces this one or is replaced by it. Two that replace each other do not. */
  replacementOf(unit: Candidate): string | undefined {
    return this.#placed.replacementOf(unit)
  }

  /** `drivesAway` tells whether a unit here would drive this one away at once. */
  drivesAway(unit: Candidate): boolean {
    return this.#placed.drivesAway(unit)
  }

  /** Units here that this one drives away. */
  replacedBy(unit: Candidate): Candidate[] {
    return this.#placed.replacedBy(unit)
  }

  /** Describes the part of a unit's reservation that the machine lacks. An unreported capacity is unlimited. */
  shortageFor(unit: Candidate): string | undefined {
    const { reserves } = unit.requirements
    if (reserves.memoryBytes === 0 && reserves.cpuMillis === 0) return undefined
    const { memoryBytes, cpuMillis } = this.machine.capacity
    const joined = this.#beside(unit)
    const freeBytes = memoryBytes - this.#placed.memoryBytes - joined.memoryBytes
    if (memoryBytes > 0 && reserves.memoryBytes > 0 && reserves.memoryBytes > freeBytes)
      return `has ${formatMemory(Math.max(0, freeBytes))} of memory left, ${formatMemory(reserves.memoryBytes)} are reserved`
    const freeMillis = cpuMillis - this.#placed.cpuMillis - joined.cpuMillis
    if (cpuMillis > 0 && reserves.cpuMillis > 0 && reserves.cpuMillis > freeMillis)
      return `has ${Math.max(0, freeMillis) / 1000} cores left, ${reserves.cpuMillis / 1000} are reserved`
    return undefined
  }

  /** Global units that run here when this one does as well. */
  #beside(unit: Candidate): Crowd {
    return this.givesWay(unit) ? this.#join(unit) : this.#joined
  }

  /** @param guest a unit to treat as placed here as well */
  #join(guest?: Candidate): Crowd {
    const joined = new Crowd()
    for (const unit of this.#eligible) {
      if (guest !== undefined && conflict(unit, guest)) continue
      const isFree = [this.#placed, joined].every(crowd => crowd.conflictsWith(unit).next().done === true)
      if (isFree) joined.add(unit)
    }
    return joined
  }
}

/** `machineProblem` says why a machine's ID or metadata rule out a unit; undefined if they do not. */
export function machineProblem({ requirements }: Candidate, machine: Machine): string | undefined {
  const { machineId, metadata } = requirements
  if (machineId !== undefined && machineId !== machine.id && machineId !== machine.id.slice(0, 8))
    return `is not the machine ${machineId} that MachineID names`
  if (!matchesMetadata(metadata, machine.metadata)) return `lacks the metadata ${describeMetadata(metadata)}`
  return undefined
}

/** `region=us|eu, disk=ssd` */
function describeMetadata(metadata: Requirements['metadata']): string {
  return [...metadata].map(([key, values]) => `${key}=${[...values].join('|')}`).join(', ')
}
