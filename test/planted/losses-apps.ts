import type { Mistake } from '../lib/planted/bug.ts'

/** Mistakes in the code that decides about apps' data. */
export const APPS_LOSSES: readonly Mistake[] = []
