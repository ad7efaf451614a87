import { isDrained } from '../drain.ts'
import { fits, placingProblem } from './able.ts'
import type { Board } from './board.ts'
import type { Candidate } from './crowd.ts'
import { sentenceOf } from './sentence.ts'
import type { Station } from './station.ts'

/** `Evacuation` says where a unit of a drained machine goes, or why it stays. */
export type Evacuation = { unit: string; to: Station } | { unit: string; why: string }

/**
 * `evacuate` moves the units of a drained machine on the board, each with those that `MachineOf` ties to it. It leaves
 * the instances of apps alone: appd replaces them, and starts the new one first.
 */
export function evacuate(board: Board, from: Station, isInstance: (unit: string) => boolean): Evacuation[] {
  return groupsOf([...from.placed()]).flatMap((group): Evacuation[] => {
    const own = group.filter(({ name }) => !isInstance(name))
    if (own.length < group.length)
      return own.map(({ name }) => ({ unit: name, why: 'it follows the instance that MachineOf names' }))
    const others = board.order.filter(({ machine }) => !isDrained(machine))
    const to = board.spread.best(
      group,
      others,
      place => fits(group, place) && !group.some(unit => place.replacementOf(unit) !== undefined),
    )
    if (to === undefined)
      return group.map(unit => ({ unit: unit.name, why: whyItStays(unit, group, others) }))
    for (const unit of group) {
      board.take(unit.name)
      board.place(unit, to)
    }
    return group.map(({ name }) => ({ unit: name, to }))
  })
}

function whyItStays(unit: Candidate, group: readonly Candidate[], others: readonly Station[]): string {
  if (unit.requirements.machineId !== undefined) return 'MachineID ties it to this machine'
  if (others.length === 0) return 'no other machine takes units'
  if (group.length > 1) return 'no other machine can run it together with the units that MachineOf ties to it'
  return `of the others, ${sentenceOf(others.map(place => placingProblem(unit, place) ?? 'runs a unit that replaces it'))}`
}

/** `groupsOf` joins units that `MachineOf` ties together, in either direction. */
function groupsOf(units: readonly Candidate[]): Candidate[][] {
  const sorted = units.toSorted((a, b) => (a.name < b.name ? -1 : 1))
  const groups = new Map(sorted.map(unit => [unit.name, [unit]]))
  for (const { name, requirements } of sorted)
    for (const peer of requirements.peers) {
      const [own, other] = [groups.get(name)!, groups.get(peer)]
      if (other === undefined || other === own) continue
      other.push(...own)
      for (const unit of own) groups.set(unit.name, other)
    }
  return [...new Set(groups.values())]
}
