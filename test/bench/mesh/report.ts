import type { HostFacts } from '../host.ts'
import { measuredBy, paragraphs, type Target, table } from '../tables.ts'
import { median } from '../timing.ts'
import type { Throughput } from './throughput.ts'

export interface MeshResults extends Throughput {
  /** Of each machine: under the last release without the mesh, and today without and with a secret. */
  idleMemoryMiB?: Record<'before' | 'open' | 'closed', number[]> | undefined
  machine: HostFacts
}

/** `meshSections` returns the tables that were measured. */
export function meshSections(results: MeshResults): Record<string, string> {
  const { idleMemoryMiB: memory, containersMbit, bareMbit, machine } = results
  const section = (title: string, unit: string, rows: Record<string, number[]>): string => {
    const cells = Object.entries(rows).map(([what, values]) => [
      what,
      `${median(values).toFixed(1)} ${unit}`,
      `${Math.min(...values).toFixed(1)} to ${Math.max(...values).toFixed(1)}`,
    ])
    return paragraphs(measuredBy('mesh', machine), table([title, 'median', 'range'], cells))
  }
  const speeds = {
    'between two containers': containersMbit,
    'between their machines, by bare WireGuard': bareMbit,
  }
  const sections = { 'mesh-throughput': section('throughput', 'Mbit/s', speeds) }
  if (memory === undefined) return sections
  const sizes = { 'of an open cluster': memory.open, 'of a closed cluster': memory.closed }
  return { ...sections, 'mesh-memory': section('memory of an idle member', 'MiB', sizes) }
}

/** `meshGoals` compares with bare WireGuard, and with the last release without the mesh. */
export function meshGoals({ idleMemoryMiB: memory, containersMbit, bareMbit }: MeshResults): Target[] {
  const above = (kind: 'open' | 'closed') => memory && median(memory[kind]) - median(memory.before)
  return [
    [
      'throughput of containers, over that of bare WireGuard',
      median(containersMbit) / median(bareMbit),
      '≥',
      0.9,
    ],
    ['idle member of a closed cluster, MiB above 6acda97', above('closed'), '≤', 15],
    ['idle member of an open cluster, MiB above 6acda97', above('open'), '≤', 0],
  ]
}
