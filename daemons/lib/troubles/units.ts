// The rows and troubles of units that belong to no app.

import { instanceOf } from '../apps/names.ts'
import type { UnitBody, UnitStateBody } from '../fleet/shapes.ts'
import { readRequirements } from '../fleet/unit/requirements.ts'
import { helpersOf, nameOf, type Seen } from './seen.ts'
import type { Dot, Level, Trouble, UnitRow } from './shapes.ts'
import { byLevel, byName, counted } from './words.ts'

/** `unitRows` lists the worst first. Without appd it lists the units of apps too. */
export function unitRows(seen: Seen): UnitRow[] {
  const apps = new Set(seen.apps?.apps.map(({ name }) => name))
  const helpers = helpersOf(seen)
  const up = new Set(seen.machines.map(({ id }) => id))
  const reports = Map.groupBy(
    seen.states.filter(({ machineID = '' }) => up.has(machineID)),
    ({ name }) => name,
  )
  return seen.units
    .filter(({ name }) => !helpers.has(name) && !apps.has(instanceOf(name)?.app ?? ''))
    .map(unit => unitRow(seen, unit, reports.get(unit.name) ?? [], up))
    .sort((a, b) => byLevel(a, b) || byName(a, b))
}

/** `unitTroubles` returns the trouble of a row, if it has one. */
export function unitTroubles({ name, level, why, dots }: UnitRow): Trouble[] {
  if (level !== 'bad' && level !== 'warn') return []
  const [dot, ...more] = dots.filter(one => one.level === level)
  const common = { key: `unit ${name}`, level, why }
  if (dot?.machine === undefined)
    return [{ ...common, what: `${name} runs nowhere`, command: `fleetctl why ${name}` }]
  const where = more.length === 0 ? dot.machine.name : counted(more.length + 1, 'machine')
  if (level === 'warn') return [{ ...common, what: `${name} keeps restarting on ${where}`, dot }]
  return [{ ...common, what: `${name} has failed on ${where}`, dot, command: `fleetctl restart ${name}` }]
}

function unitRow(
  seen: Seen,
  unit: UnitBody,
  all: readonly UnitStateBody[],
  up: ReadonlySet<string>,
): UnitRow {
  const { name, machineID, desiredState, reason = '' } = unit
  const { isGlobal } = readRequirements(name, unit.options ?? [])
  const reports = all.filter(report => isGlobal || report.machineID === machineID)
  const on = (id: string) => ({ machine: { id, name: nameOf(seen, id) } })
  if (reports.length === 0) {
    const isAway = machineID !== undefined && !up.has(machineID)
    const why = isAway ? `its machine ${nameOf(seen, machineID)} is unreachable` : reason
    const [level, state]: [Level, string] =
      desiredState !== 'launched' ? ['idle', 'not started'] : [why === '' ? 'moving' : 'bad', 'waiting']
    const dot = { unit: name, key: name, level, state, ...(machineID && !isAway && on(machineID)) }
    return { name, level, state, why, dots: [dot] }
  }
  const dots = reports
    .map((report): Dot => {
      const [level, state] = stateOf(report, desiredState === 'launched')
      const id = report.machineID!
      return { unit: name, key: isGlobal ? `${name} ${id}` : name, level, state, ...on(id) }
    })
    .sort((a, b) => byName(a.machine!, b.machine!))
  const { level, state } = dots.toSorted(byLevel)[0]!
  return { name, level, state, why: reports.find(report => report.reason)?.reason ?? '', dots }
}

function stateOf(report: UnitStateBody, isWanted: boolean): [Level, string] {
  const { systemdActiveState: active, systemdSubState: sub = '', reason, agentState } = report
  if (active === 'active' || active === 'reloading') return ['good', sub]
  if (active === 'deactivating') return ['moving', 'stopping']
  // A unit that a timer or socket starts is only loaded, and can fail all the same.
  if (active === 'failed' || reason) return ['bad', 'failed']
  if (sub.includes('auto-restart')) return ['warn', 'restarting']
  if (active === 'activating' || (isWanted && agentState === 'loaded')) return ['moving', 'starting']
  return ['idle', isWanted ? 'finished' : 'stopped']
}
