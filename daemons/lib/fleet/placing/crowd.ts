import type { Glob } from '../unit/glob.ts'
import type { Requirements } from '../unit/requirements.ts'

/** `Candidate` holds the fields of a unit that placement rules use. */
export interface Candidate {
  name: string
  requirements: Requirements
}

type PatternsOf = (requirements: Requirements) => readonly Glob[]

const CONFLICTS: PatternsOf = ({ conflicts }) => conflicts
const REPLACES: PatternsOf = ({ replaces }) => replaces

/** `Crowd` holds the units on one machine. Checking one unit against the others costs no more than the unit itself. */
export class Crowd {
  readonly #units = new Map<string, Candidate>()
  // Units with `Conflicts` or `Replaces` patterns. Most machines have none.
  readonly #picky = new Map<string, Candidate>()
  #memoryBytes = 0
  #cpuMillis = 0

  get size(): number {
    return this.#units.size
  }

  /** The total memory that the units reserve. */
  get memoryBytes(): number {
    return this.#memoryBytes
  }

  /** The total CPU that the units reserve. */
  get cpuMillis(): number {
    return this.#cpuMillis
  }

  has(name: string): boolean {
    return this.#units.has(name)
  }

  values(): IterableIterator<Candidate> {
    return this.#units.values()
  }

  add(unit: Candidate): void {
    const { conflicts, replaces, reserves } = unit.requirements
    this.#units.set(unit.name, unit)
    if (conflicts.length > 0 || replaces.length > 0) this.#picky.set(unit.name, unit)
    this.#memoryBytes += reserves.memoryBytes
    this.#cpuMillis += reserves.cpuMillis
  }

  remove(name: string): void {
    const unit = this.#units.get(name)
    if (unit === undefined) return
    this.#units.delete(name)
    this.#picky.delete(name)
    this.#memoryBytes -= unit.requirements.reserves.memoryBytes
    this.#cpuMillis -= unit.requirements.reserves.cpuMillis
  }

  /** Units that conflict with this one, either way; a unit never does with itself. */
  *conflictsWith(unit: Candidate): Generator<string> {
    for (const other of this.#concerned(unit, CONFLICTS))
      if (speaks(unit, other, CONFLICTS) || speaks(other, unit, CONFLICTS)) yield other.name
  }

  /** The first unit that replaces this one or is replaced by it. Two that replace each other do not. */
  replacementOf(unit: Candidate): string | undefined {
    for (const other of this.#concerned(unit, REPLACES))
      if (speaks(unit, other, REPLACES) !== speaks(other, unit, REPLACES)) return other.name
    return undefined
  }

  /** `drivesAway` tells whether a unit here would drive this one away at once. */
  drivesAway(unit: Candidate): boolean {
    for (const other of this.#picky.values())
      if (speaks(other, unit, REPLACES) && !speaks(unit, other, REPLACES)) return true
    return false
  }

  /** Units here that this one drives away. */
  replacedBy(unit: Candidate): Candidate[] {
    if (unit.requirements.replaces.length === 0) return []
    return [...this.#units.values()].filter(
      other => speaks(unit, other, REPLACES) && !speaks(other, unit, REPLACES),
    )
  }

  /** Returns the units to compare with this one. If it has no patterns itself, only those with patterns matter. */
  #concerned(unit: Candidate, patternsOf: PatternsOf): IterableIterator<Candidate> {
    return (patternsOf(unit.requirements).length > 0 ? this.#units : this.#picky).values()
  }
}

/** `conflict` tells whether two units conflict. */
export function conflict(a: Candidate, b: Candidate): boolean {
  return speaks(a, b, CONFLICTS) || speaks(b, a, CONFLICTS)
}

/** `speaks` tells whether a pattern of one unit names the other. */
function speaks(unit: Candidate, other: Candidate, patternsOf: PatternsOf): boolean {
  if (unit.name === other.name) return false
  for (const pattern of patternsOf(unit.requirements)) if (pattern.matches(other.name)) return true
  return false
}
