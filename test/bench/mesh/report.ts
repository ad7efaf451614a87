import type { HostFacts } from '../host.ts'
import { measuredBy, paragraphs, type Target, table } from '../tables.ts'
import { median } from '../timing.ts'
import type { Throughput } from './throughput.ts'

export interface MeshResults extends Throughput {
  /** Of each machine: under the last release without the mesh, and today without and with a secret. */
  idleMemoryMiB: Record<'before' | 'open' | 'closed', number[]>
  machine: HostFacts
}

/** `meshSection` returns the section of docs/numbers.md. */
export function meshSection(results: MeshResults): string {
  const { idleMemoryMiB, containersMbit, bareMbit, machine } = results
  const row = (what: string, values: number[], unit: string): string[] => [
    what,
    `${median(values).toFixed(1)} ${unit}`,
    `${Math.min(...values).toFixed(1)} to ${Math.max(...values).toFixed(1)}`,
  ]
  return paragraphs(
    measuredBy('mesh', machine),
    table(
      ['what', 'median', 'range'],
      [
        row('memory of an idle member, open cluster', idleMemoryMiB.open, 'MiB'),
        row('the same, closed cluster', idleMemoryMiB.closed, 'MiB'),
        row('from container to container', containersMbit, 'Mbit/s'),
        row('from machine to machine, bare WireGuard', bareMbit, 'Mbit/s'),
      ],
    ),
  )
}

/** `meshGoals` compares with the last release without the mesh, and with bare WireGuard. */
export function meshGoals({ idleMemoryMiB, containersMbit, bareMbit }: MeshResults): Target[] {
  const { before, open, closed } = idleMemoryMiB
  const above = `MiB above the ${median(before)} of 6acda97`
  return [
    [
      'throughput of containers, over that of bare WireGuard',
      median(containersMbit) / median(bareMbit),
      '≥',
      0.9,
    ],
    [`idle member of a closed cluster, ${above}`, median(closed) - median(before), '≤', 15],
    [`idle member of an open cluster, ${above}`, median(open) - median(before), '≤', 0],
  ]
}
