import type { MachineState } from './api.ts'
import type { Fleet } from './rollout/fleet.ts'
import type { Machine } from './rollout/model.ts'

/** The machines of a group in numbers, without the retired ones. */
export interface Counted {
  machines: number
  retired: number
  states: ReadonlyMap<MachineState, number>
  versions: ReadonlyMap<string, number>
}

/**
 * Checks whether a machine is left out of the counts, because it was not heard for a day. One that failed in the
 * present roll-out stays in them: the version may be why it is not heard.
 */
export function isRetired(fleet: Fleet, { group, lastSeen, state, grant }: Machine): boolean {
  if (lastSeen > fleet.count(group).census.retiredUntil) return false
  const hasFailed = state === 'failed' || state === 'silent'
  return !hasFailed || grant === undefined || grant.rollout !== fleet.groups.get(group)?.rollout?.version
}

/** Counts the machines of a group. It looks at each of them only if some are retired. */
export function countGroup(fleet: Fleet, group: string): Counted {
  const count = fleet.count(group)
  const [states, versions] = [new Map(count.states), new Map(count.versions)]
  let retired = 0
  for (const id of count.census.retired === 0 ? [] : count.machines) {
    const machine = fleet.machines.get(id)!
    if (!isRetired(fleet, machine)) continue
    retired += 1
    takeOne(states, machine.state)
    takeOne(versions, machine.version)
  }
  return { machines: count.machines.size - retired, retired, states, versions }
}

function takeOne<Key>(counts: Map<Key, number>, key: Key): void {
  const left = counts.get(key)! - 1
  if (left === 0) counts.delete(key)
  else counts.set(key, left)
}
