import { placingProblem, type ScheduleUnit } from '#lib/fleet/placing/able.ts'
import type { Board } from '#lib/fleet/placing/board.ts'
import type { Candidate } from '#lib/fleet/placing/crowd.ts'
import { sentenceOf } from '#lib/fleet/placing/sentence.ts'

/** The most machines examined for an explanation. In a large cluster the others are alike. */
const MACHINES_EXPLAINED_MAX = 200

/** `explain` says why no machine can run a unit, in one sentence for people. */
export function explain(
  unit: ScheduleUnit,
  group: readonly Candidate[],
  units: ReadonlyMap<string, ScheduleUnit>,
  board: Board,
): string {
  const peer = board.order.length === 0 ? undefined : missingPeer(unit, units)
  if (peer !== undefined) return peer
  const stations = board.order.slice(0, MACHINES_EXPLAINED_MAX)
  return sentenceOf(stations.map(station => placingProblem(unit, station) ?? groupProblem(unit, group)))
}

/** `missingPeer` describes a unit that `MachineOf` names and that will never be placed. */
function missingPeer(unit: ScheduleUnit, units: ReadonlyMap<string, ScheduleUnit>): string | undefined {
  for (const name of unit.requirements.peers) {
    const peer = units.get(name)
    if (peer === undefined) return `MachineOf names ${name}, which is not in the registry`
    if (peer.desired === 'inactive') return `MachineOf names ${name}, which is neither loaded nor started`
  }
  return undefined
}

function groupProblem(unit: Candidate, group: readonly Candidate[]): string {
  const others = group.filter(({ name }) => name !== unit.name).map(({ name }) => name)
  return others.length === 0 ? 'cannot run it' : `cannot run it together with ${others.join(', ')}`
}
