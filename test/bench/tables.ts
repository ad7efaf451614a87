// The forms that the benches share: tables for docs/measurements.md, and goals for the terminal.

import type { HostFacts } from './host.ts'

/** A limit on a figure. The terminal says whether it is reached; the page has the figure alone. */
export type Target = [what: string, measured: number | undefined, bound: '≤' | '≥', limit: number]

/** `measuredBy` returns the line that stands above a bench's figures. */
export function measuredBy(bench: string, machine: HostFacts): string {
  const { cores, cpu, memoryMiB, kernel, accelerator, node, commit, loadBefore } = machine
  const guests = accelerator === 'none' ? '' : `guests under ${accelerator.toUpperCase()}, `
  return (
    `Measured by \`npm run bench:${bench}\`${commit ? ` at ${commit}` : ''} on ${cores} cores of ${cpu}, ${memoryMiB} MiB of memory, ` +
    `Linux ${kernel}, ${guests}Node ${node}; load before the run ${loadBefore}.`
  )
}

/** `table` returns a Markdown table, or '' without rows. All columns but the first are aligned as numbers. */
export function table(headings: readonly string[], rows: readonly (readonly (string | number)[])[]): string {
  if (rows.length === 0) return ''
  const line = (cells: readonly (string | number)[]): string => `| ${cells.join(' | ')} |`
  return [line(headings), `|---|${'---:|'.repeat(headings.length - 1)}`, ...rows.map(line)].join('\n')
}

/** `paragraphs` joins the parts that are not empty. */
export function paragraphs(...parts: readonly string[]): string {
  return parts.filter(part => part !== '').join('\n\n')
}

/** `isMissed` is false for a figure that was not measured. */
export function isMissed([, measured, bound, limit]: Target): boolean {
  return measured !== undefined && !(bound === '≤' ? measured <= limit : measured >= limit)
}

/** `formatGoals` returns a line for each goal whose figure was measured. */
export function formatGoals(targets: readonly Target[]): string {
  const short = (value: number): number => Number(value.toFixed(3))
  return targets
    .flatMap(target => {
      const [what, measured, bound, limit] = target
      if (measured === undefined) return []
      return `${isMissed(target) ? 'missed' : 'reached'}: ${what}: ${short(measured)}, goal ${bound} ${short(limit)}`
    })
    .join('\n')
}
