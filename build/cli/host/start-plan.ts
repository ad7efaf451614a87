import { silent } from '#lib/progress.ts'
import type { Cluster } from '../../vm/cluster/host/cluster.ts'
import { hasDisk } from '../../vm/machine/host/disk.ts'
import type { Arguments, CliContext, Plan } from '../command.ts'
import { lookUp, machineCalled, type NamedMachine, openCluster } from './machines.ts'

/** `wantedMachines` returns the machines that `up` names, else those of the config. */
export function wantedMachines(
  { operands }: Arguments,
  cluster: Cluster,
  instances: number | undefined,
): NamedMachine[] {
  const names = operands.length > 0 ? operands : cluster.members(instances).map(({ name }) => name)
  return [...new Set(names)].map(machineCalled)
}

/** `planStart` is the plan of `up`. */
export async function planStart(
  parsed: Arguments,
  context: CliContext,
  instances: number | undefined,
): Promise<Plan> {
  // The command itself gives the notes on the config.
  const cluster = await openCluster(parsed, { ...context, progress: silent })
  const names = { creates: [] as string[], starts: [] as string[] }
  for (const { name, folder } of wantedMachines(parsed, cluster, instances))
    if (!(await lookUp(folder))?.running) names[hasDisk(folder) ? 'starts' : 'creates'].push(name)
  const lines = Object.entries(names).flatMap(([verb, some]) =>
    some.length > 0 ? `This ${verb} ${some.join(', ')}.` : [],
  )
  return { lines, asks: false }
}
