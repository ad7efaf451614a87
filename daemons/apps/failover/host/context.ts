import type { Context } from '../../backup/host/context.ts'

export interface FailoverContext extends Context {
  /** The ID of this boot. */
  boot: string
  /** Counts the members of the mesh, also those that are down; 0 if meshd has never answered. */
  members(): Promise<number>
  /** Tells whether a machine has announced a planned restart. */
  isAbsent(machineId: string): boolean
}
