import type { Mistake } from '../lib/planted/bug.ts'

/** Mistakes in the update engine and the installer. An entry is `{ name, edits: edits(FILE, [FROM, TO]), test, grep? }`. */
export const ENGINE_MISTAKES: readonly Mistake[] = []
