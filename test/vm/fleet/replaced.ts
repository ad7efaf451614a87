import type { Test } from 'tap'
import type { Fleet } from './lab.ts'
import { sleeper } from './units.ts'

/**
 * `beforeReplacement` runs the first half of the original's TestDynamicClusterMemberReboot. It starts three conflicting
 * units and maps each to its machine ID.
 */
export async function beforeReplacement(fleet: Fleet): Promise<Map<string, string>> {
  await fleet.write('conflict@.service', sleeper(['Conflicts=conflict@*.service']))
  await fleet.said('start', ...[1, 2, 3].map(number => `${fleet.folder}/conflict@${number}.service`))
  return await fleet.untilRunning(3)
}

/** `afterReplacement` runs the second half: only the replaced machine's unit must have moved to the new machine ID. */
export async function afterReplacement(
  t: Test,
  fleet: Fleet,
  before: ReadonlyMap<string, string>,
): Promise<void> {
  await fleet.untilMachines(3)
  const after = await fleet.untilRunning(3)
  const moved = [...after].filter(([name, id]) => before.get(name) !== id)
  t.equal(moved.length, 1, 'exactly one unit has another machine')
  t.notOk([...before.values()].includes(moved[0]?.[1] ?? ''), 'the new one')
  await fleet.untilClean()
}
