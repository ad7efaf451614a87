import type { Mistake } from '../lib/planted/bug.ts'

/** Mistakes in the code that partitions, formats and wipes disks. */
export const DISKS_LOSSES: readonly Mistake[] = []
