import type { Glob } from '../unit/glob.ts'
import type { Candidate } from './crowd.ts'
import type { Station } from './station.ts'

/** `Tally` counts, by machine, the placed units that one set of patterns matches. */
type Tally = Map<Station, number>

/**
 * `Spread` counts the units that `Spread=` names on each machine. A set of patterns is matched once, when it is first
 * asked for, and only against names that share its plain start or end. Its counts then follow each move, so that
 * placing 10,000 units does not compare each with all others.
 */
export class Spread {
  readonly #names: readonly string[]
  readonly #placeOf: (name: string) => Station | undefined
  /** By the text of the patterns. */
  readonly #tallies = new Map<string, Tally>()
  /** The tallies in which a unit counts. */
  readonly #talliesOf = new Map<string, Tally[]>()
  /** The names, each written backwards, sorted. */
  #backwards: string[] | undefined

  /** @param names of all units that may be placed, sorted */
  constructor(names: readonly string[], placeOf: (name: string) => Station | undefined) {
    this.#names = names
    this.#placeOf = placeOf
  }

  /** Notes that a unit has come to a machine (1) or left it (-1). */
  note(name: string, station: Station, change: 1 | -1): void {
    for (const tally of this.#talliesOf.get(name) ?? []) add(tally, station, change)
  }

  /** Returns a function that counts the other units on a machine that a unit's `Spread=` names. */
  counter({ name, requirements: { spread } }: Candidate): (station: Station) => number {
    if (spread === undefined) return () => 0
    const tally = this.#tallyOf(spread)
    const own = spread.some(glob => glob.matches(name)) ? this.#placeOf(name) : undefined
    return station => (tally.get(station) ?? 0) - (station === own ? 1 : 0)
  }

  /** `best` returns the first of the fitting stations that have the fewest units which these spread from. */
  best(
    units: readonly Candidate[],
    stations: readonly Station[],
    fits: (station: Station) => boolean,
  ): Station | undefined {
    const counters = units.map(unit => this.counter(unit))
    let best: Station | undefined
    let fewest = Number.POSITIVE_INFINITY
    for (const station of stations) {
      let count = 0
      for (const counter of counters) count += counter(station)
      if (count >= fewest || !fits(station)) continue
      if (count === 0) return station
      best = station
      fewest = count
    }
    return best
  }

  #tallyOf(globs: readonly Glob[]): Tally {
    const key = globs.map(({ text }) => text).join(' ')
    const known = this.#tallies.get(key)
    if (known !== undefined) return known
    const tally: Tally = new Map()
    this.#tallies.set(key, tally)
    for (const name of new Set(globs.flatMap(glob => this.#matching(glob)))) {
      const tallies = this.#talliesOf.get(name)
      if (tallies === undefined) this.#talliesOf.set(name, [tally])
      else tallies.push(tally)
      const station = this.#placeOf(name)
      if (station !== undefined) add(tally, station, 1)
    }
    return tally
  }

  #matching({ text, matches }: Glob): string[] {
    const plain = text.split(/[*?[\]\\]/)
    const [from, to] = rangeOf(this.#names, plain[0]!)
    const end = plain.at(-1)!
    if (end !== '') {
      this.#backwards ??= this.#names.map(backwards).sort()
      const [low, high] = rangeOf(this.#backwards, backwards(end))
      if (high - low < to - from) return this.#backwards.slice(low, high).map(backwards).filter(matches)
    }
    return this.#names.slice(from, to).filter(matches)
  }
}

function add(tally: Tally, station: Station, change: number): void {
  tally.set(station, (tally.get(station) ?? 0) + change)
}

function backwards(text: string): string {
  return [...text].reverse().join('')
}

/** Returns the indexes between which sorted texts begin with `start`. */
function rangeOf(sorted: readonly string[], start: string): [from: number, to: number] {
  return [
    countWhile(sorted, text => text < start),
    countWhile(sorted, text => text < start || text.startsWith(start)),
  ]
}

function countWhile(sorted: readonly string[], holds: (text: string) => boolean): number {
  let low = 0
  let high = sorted.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (holds(sorted[middle]!)) low = middle + 1
    else high = middle
  }
  return low
}
