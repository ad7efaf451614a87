import type { Progress } from '#lib/progress.ts'

const said = new WeakMap<Progress, Set<string>>()

/** Gives a function that notes each line only once. A release reads the same files for its image and its extensions. */
export function noteOnce(progress: Progress): (line: string) => void {
  const lines = said.getOrInsert(progress, new Set())
  return line => {
    if (!lines.has(line)) progress.note(line)
    lines.add(line)
  }
}
