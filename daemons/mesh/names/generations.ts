// A former home's containers get no names: docs/protocols/mesh-network.md, "Names".

import type { Machine } from './machines.ts'
import type { Instance } from './report.ts'

/**
 * `withoutFormerHomes` drains each instance whose service runs on another machine with newer data. A machine that was
 * paused wakes with the containers of before a failover, and must get no request before it has noticed.
 */
export function withoutFormerHomes(machines: readonly Machine[]): readonly Machine[] {
  const newest = new Map<string, number>()
  for (const { isUp, report } of machines)
    for (const instance of isUp ? report.instances : [])
      if (instance.generation !== undefined)
        newest.set(keyOf(instance), Math.max(instance.generation, newest.get(keyOf(instance)) ?? 0))
  const isOld = (instance: Instance): boolean =>
    instance.generation !== undefined && instance.generation < (newest.get(keyOf(instance)) ?? 0)
  return machines.map(machine => {
    const { report } = machine
    if (!machine.isUp || !report.instances.some(isOld)) return machine
    const instances = report.instances.map(
      (one): Instance => (isOld(one) ? { ...one, state: 'drained' } : one),
    )
    return { ...machine, report: { ...report, instances } }
  })
}

/** Any image can give itself a name and a generation by labels. Only the app's own containers have its network. */
function keyOf({ network, names }: Instance): string {
  return `${network} ${names[0]}`
}
