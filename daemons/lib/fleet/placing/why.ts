import type { Machine } from '../model.ts'
import { countedNames, globalProblem, globalsOf, placingProblem, type ScheduleUnit } from './able.ts'
import { Board } from './board.ts'

/** A machine, and what keeps a unit from running there; `''` for nothing. */
export interface MachineProblem {
  id: string
  problem: string
  /** For a unit with `Spread=`: the other units there that it names. */
  spread?: number
}

/** `boardOf` returns a board on which each unit stands where it is placed now. */
export function boardOf(units: readonly ScheduleUnit[], machines: readonly Machine[]): Board {
  const board = new Board(machines, globalsOf(units), countedNames(units))
  for (const unit of units) {
    if (unit.target === undefined || unit.requirements.isGlobal || unit.desired === 'inactive') continue
    const station = board.station(unit.target)
    if (station !== undefined) board.place(unit, station)
  }
  return board
}

/** `problemsByMachine` checks one unit against each machine, by the engine's rules and the current placement. */
export function problemsByMachine(
  unit: ScheduleUnit,
  units: readonly ScheduleUnit[],
  machines: readonly Machine[],
): MachineProblem[] {
  const others = units.filter(({ name }) => name !== unit.name)
  const { isGlobal } = unit.requirements
  // A global unit is ranked among the other global units, so that later ones yield to it.
  const board = boardOf(isGlobal ? [...others, { ...unit, desired: 'launched' }] : others, machines)
  const countOn = board.spread.counter(unit)
  const isSpread = !isGlobal && unit.requirements.spread !== undefined
  return machines.map(({ id }) => {
    const station = board.station(id)!
    const problem = isGlobal ? globalProblem(unit, station) : placingProblem(unit, station)
    return { id, problem: problem ?? '', ...(isSpread ? { spread: countOn(station) } : {}) }
  })
}
