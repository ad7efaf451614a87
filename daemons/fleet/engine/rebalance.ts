import { isDrained } from '#lib/fleet/drain.ts'
import { placingProblem, type ScheduleUnit } from '#lib/fleet/placing/able.ts'
import type { Board } from '#lib/fleet/placing/board.ts'
import type { Station } from '#lib/fleet/placing/station.ts'
import type { Plan } from './schedule.ts'

/** A difference of one cannot be evened out. */
const DIFFERENCE_MIN = 2

/**
 * `rebalance` moves at most `movesMax` units from the fullest machines to the emptiest, as after a machine has
 * returned. It skips units that are tied to others or marked to stay, and moves none to more of those that its
 * `Spread=` names.
 */
export function rebalance(plan: Plan, units: ReadonlyMap<string, ScheduleUnit>, movesMax: number): void {
  const { board, decisions } = plan
  const asked = new Set([...units.values()].flatMap(unit => unit.requirements.peers))
  for (let moves = 0; moves < movesMax; moves++) {
    const found = findMove(board, units, asked)
    if (found === undefined) return
    const { unit, from, to } = found
    board.take(unit.name)
    board.place(unit, to)
    const machine = from.machine.id
    decisions.push({ type: 'unschedule', unit: unit.name, machine, reason: 'rebalancing' })
    decisions.push({ type: 'schedule', unit: unit.name, machine: to.machine.id })
  }
}

function findMove(
  { order, spread }: Board,
  units: ReadonlyMap<string, ScheduleUnit>,
  asked: ReadonlySet<string>,
): { unit: ScheduleUnit; from: Station; to: Station } | undefined {
  for (const from of [...order].reverse()) {
    const emptiest = order[0]!
    if (from.count - emptiest.count < DIFFERENCE_MIN) return undefined
    for (const { name } of [...from.placed()].sort((a, b) => (a.name < b.name ? 1 : -1))) {
      const unit = units.get(name)
      if (unit === undefined || !isFree(unit, asked)) continue
      const countOn = spread.counter(unit)
      const to = spread.best(
        [unit],
        order,
        place =>
          from.count - place.count >= DIFFERENCE_MIN &&
          !isDrained(place.machine) &&
          countOn(place) <= countOn(from) &&
          placingProblem(unit, place) === undefined &&
          place.replacementOf(unit) === undefined &&
          !place.givesWay(unit),
      )
      if (to !== undefined) return { unit, from, to }
    }
  }
  return undefined
}

function isFree({ name, requirements }: ScheduleUnit, asked: ReadonlySet<string>): boolean {
  return !requirements.isGlobal && !requirements.stays && requirements.peers.length === 0 && !asked.has(name)
}
