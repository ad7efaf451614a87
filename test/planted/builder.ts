import type { Mistake } from '../lib/planted/bug.ts'

/** Mistakes in the builder. An entry is `{ name, edits: edits(FILE, [FROM, TO]), test, grep? }`. */
export const BUILDER_MISTAKES: readonly Mistake[] = []
