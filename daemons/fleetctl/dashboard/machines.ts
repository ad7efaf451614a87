// The rows of machines.

import { DRAINED_KEY } from '#lib/fleet/drain.ts'
import { knownMachines, machineTroubles } from '#lib/troubles/machines.ts'
import { helpersOf, nameOf, type Seen } from './seen.ts'
import type { MachineRow, Trouble } from './shapes.ts'
import { updateNote } from './update.ts'
import { byLevel } from './words.ts'

/** `machinesOf` lists the machines that are up or should be, each with its troubles. */
export function machinesOf(seen: Seen): { row: MachineRow; troubles: Trouble[] }[] {
  const apps = seen.apps?.apps ?? []
  const helpers = helpersOf(seen)
  const states = Map.groupBy(
    seen.states.filter(({ name }) => !helpers.has(name)),
    ({ machineID }) => machineID,
  )
  return knownMachines(seen).map(machine => {
    const { id, primaryIP: address = '', metadata } = machine
    const name = nameOf(seen, id)
    const isUp = seen.machines.some(one => one.id === id)
    const homeOf = apps.filter(({ home }) => home?.id === id).map(app => app.name)
    const hasLock = seen.listing?.lockHolders.includes(id) === true
    const { facts = {}, away } = (isUp && seen.apps && seen.facts.get(id)) || {}
    const troubles = machineTroubles(seen, machine)
    const { version = '', load, memory, disk } = facts
    const row: MachineRow = {
      ...{ id, name, address, isUp, homeOf, version },
      level: troubles.toSorted(byLevel)[0]?.level ?? 'good',
      units: isUp ? (states.get(id)?.length ?? 0) : 0,
      ...(load && { load }),
      ...(memory && { memory }),
      ...(disk && { disk }),
      notes: [
        !isUp ? 'unreachable' : away ? 'does not answer' : updateNote(facts),
        isUp && metadata?.[DRAINED_KEY] !== undefined ? 'drained' : '',
        hasLock && !facts.restart?.includes('reboot lock') ? 'holds the reboot lock' : '',
      ].filter(Boolean),
    }
    return { row, troubles }
  })
}
