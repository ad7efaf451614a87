import { isDrained } from '../drain.ts'
import type { TargetState } from '../model.ts'
import type { Candidate } from './crowd.ts'
import { machineProblem, type Station } from './station.ts'

/** A unit as the engine sees it. */
export interface ScheduleUnit extends Candidate {
  desired: TargetState
  target: string | undefined
}

/** Global units that are to run, in the order in which machines take them. */
export function globalsOf<T extends ScheduleUnit>(units: Iterable<T>): T[] {
  return [...units]
    .filter(({ requirements, desired }) => requirements.isGlobal && desired !== 'inactive')
    .sort((a, b) => (a.name < b.name ? -1 : 1))
}

/**
 * `stationProblem` says why a unit cannot run beside what a machine runs, by the first rule in its way
 * (docs/protocols/fleet.md, "Engine").
 */
export function stationProblem(unit: Candidate, station: Station): string | undefined {
  const problem = machineProblem(unit, station.machine)
  if (problem !== undefined) return problem
  const peer = station.missingPeerOf(unit)
  return peer === undefined ? conflictProblem(unit, station) : `does not run ${peer}, which MachineOf names`
}

/** As `stationProblem`, for a unit that is not there yet: its reservation must be free as well. */
export function placingProblem(unit: Candidate, station: Station): string | undefined {
  if (unit.requirements.isTemporary && isDrained(station.machine)) return 'is drained'
  return stationProblem(unit, station) ?? station.shortageFor(unit)
}

/** `fits` checks whether a machine can run the whole group. It adds the units one by one, then removes them. */
export function fits(group: readonly Candidate[], station: Station): boolean {
  if (group.length === 1) return placingProblem(group[0]!, station) === undefined
  const added: Candidate[] = []
  let isFit = true
  for (const unit of group) {
    if (
      machineProblem(unit, station.machine) ??
      conflictProblem(unit, station) ??
      station.shortageFor(unit)
    ) {
      isFit = false
      break
    }
    station.add(unit)
    added.push(unit)
  }
  isFit &&= group.every(unit => stationProblem(unit, station) === undefined)
  for (const unit of added) station.remove(unit.name)
  return isFit
}

/** `countedNames` returns the names of the units that `Spread=` can count, sorted. */
export function countedNames(units: readonly Candidate[]): string[] {
  return units.flatMap(({ name, requirements }) => (requirements.isTemporary ? [] : name)).sort()
}

/** `conflictProblem` describes the conflict that placing a unit on a machine would cause, if any. */
export function conflictProblem(unit: Candidate, station: Station): string | undefined {
  return describeConflict(station.conflictWith(unit))
}

/** `globalProblem` says why a machine does not run a global unit; undefined when it does. */
export function globalProblem(unit: Candidate, station: Station): string | undefined {
  return machineProblem(unit, station.machine) ?? describeConflict(station.obstacleTo(unit))
}

function describeConflict(name: string | undefined): string | undefined {
  return name === undefined ? undefined : `runs ${name}, with which it conflicts`
}
