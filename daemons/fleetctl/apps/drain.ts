// The plan of `fleetctl drain`, and its text.

import type { DrainedInstance } from '#lib/apps/drain/shapes.ts'
import { homeUnit, instanceOf } from '#lib/apps/names.ts'
import { DRAINED_KEY } from '#lib/fleet/drain.ts'
import { evacuate } from '#lib/fleet/placing/evacuate.ts'
import { boardOf } from '#lib/fleet/placing/why.ts'
import { jobOfBody, machineOfBody } from '#lib/fleet/registry/bodies.ts'
import type { MachineBody, UnitBody } from '#lib/fleet/shapes.ts'
import { columns } from './text.ts'

/** `DrainedUnit` is a unit of no app. Without a reason it stops, and starts elsewhere. */
export interface DrainedUnit {
  unit: string
  stays?: string
}

export interface DrainPlan {
  machine: { id: string; name: string }
  instances: DrainedInstance[]
  units: DrainedUnit[]
}

/** `drainedUnits` tells by the engine's rules what becomes of the units on a machine that belong to no app. */
export function drainedUnits(
  machineId: string,
  units: readonly UnitBody[],
  machines: readonly MachineBody[],
): DrainedUnit[] {
  const drained = machines.map(one =>
    one.id === machineId ? { ...one, metadata: { ...one.metadata, [DRAINED_KEY]: 'yes' } } : one,
  )
  const board = boardOf(units.map(jobOfBody), drained.map(machineOfBody))
  const station = board.station(machineId)
  const isHome = ({ name, options = [] }: UnitBody): boolean =>
    name === homeUnit(name.split('.')[0]!) &&
    options.some(({ value }) => value.endsWith(': the home of its data'))
  const homes = new Set(units.filter(isHome).map(({ name }) => name))
  return (station === undefined ? [] : evacuate(board, station, unit => instanceOf(unit) !== undefined))
    .filter(({ unit }) => !homes.has(unit))
    .map(move => ('why' in move ? { unit: move.unit, stays: move.why } : { unit: move.unit }))
}

/** `drainLines` has a line for each instance and unit, those that move first. */
export function drainLines({ machine, instances, units }: DrainPlan): string[] {
  const rows = [
    ...instances.map(({ app, service, index, stays, stopsFirst }) => ({
      name: `${app} ${service}.${index}`,
      stays,
      how:
        stopsFirst === undefined ? 'its replacement serves first' : `it stops first, because ${stopsFirst}`,
    })),
    ...units.map(({ unit, stays }) => ({ name: unit, stays, how: 'it stops first' })),
  ].sort((a, b) => Number(a.stays !== undefined) - Number(b.stays !== undefined))
  if (rows.length === 0) return [`${machine.name} has nothing to move`]
  const table = rows.map(({ name, stays, how }) => [
    stays === undefined ? 'moves' : 'stays',
    name,
    stays ?? how,
  ])
  return [`${machine.name}:`, ...columns(table).map(line => `  ${line}`)]
}

/** `endLines` says what a drain has left on its machine. */
export function endLines({ machine: { name }, instances, units }: DrainPlan): string[] {
  const left = [
    ...instances.map(
      ({ app, service, index, stays }) =>
        `${app} ${service}.${index}: ${stays ?? 'it is not healthy, and moves when it can'}`,
    ),
    ...units.map(({ unit, stays }) => `${unit}: ${stays ?? 'it has yet to move'}`),
  ]
  const end = `${name} is drained; fleetctl undrain ${name} ends that`
  return left.length === 0 ? [end] : [`${name} still has:`, ...left.map(line => `  ${line}`), end]
}
