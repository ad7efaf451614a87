import type { Mistake } from '../lib/planted/bug.ts'

/** Mistakes in the code that opens, trims and restores etcd's data. */
export const ETCD_LOSSES: readonly Mistake[] = []
