import type { Progress } from '#lib/progress.ts'

/** `lineProgress` writes whole lines, for a caller's terminal or the journal. */
export function lineProgress(): Progress {
  const told = new Set<string>()
  const note = (line: string): void => {
    // The system is prepared several times, and says the same each time.
    if (!told.has(line)) process.stderr.write(`${line}\n`)
    told.add(line)
  }
  return {
    note,
    begin: title => ({
      advance: () => undefined,
      end: summary => note(summary ? `${title}: ${summary}` : title),
    }),
  }
}
