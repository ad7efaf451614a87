import type { Mistake } from '../lib/planted/bug.ts'

/** Mistakes in the code that guards ports, and deletes files of updates and of the host. */
export const GUARDS_LOSSES: readonly Mistake[] = []
