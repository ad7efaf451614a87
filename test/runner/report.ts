import { closingLine, type Outcome, outcomeLine, slowParts, totalsOf } from './outcome.ts'

/** `outcomeLines` returns what is shown when a file has ended. */
export function outcomeLines(outcome: Outcome): string[] {
  return [outcomeLine(outcome), ...slowParts(outcome), ...outcome.details.map(indent)]
}

/**
 * `summaryLines` names all that was not a plain pass, and ends with the closing line.
 *
 * @param notes paragraphs about the run as a whole
 */
export function summaryLines(outcomes: readonly Outcome[], notes: readonly string[]): string[] {
  const paragraphs: string[] = []
  const skips = outcomes.flatMap(({ name, skips = [] }) => skips.map(skip => `  ${name}: ${skip}`))
  if (skips.length > 0) paragraphs.push([`${skips.length} skipped:`, ...skips].join('\n'))
  for (const { name, unsteady } of outcomes)
    if (unsteady !== undefined)
      paragraphs.push(
        `Unsteady: ${name} failed, and passed when it was run alone:\n${indent(unsteady.join('\n'))}`,
      )
  paragraphs.push(...notes)
  const failed = outcomes.filter(outcome => outcome.failed > 0)
  if (failed.length > 0) paragraphs.push(`Failed: ${failed.map(({ name }) => name).join(', ')}`)
  if (failed.some(({ details }) => details.some(detail => detail.includes('left the mirror (superseded)'))))
    paragraphs.push(
      'The Debian archives no longer have a locked package: `npm run orlop -- lock` refreshes the lock.',
    )
  return [...paragraphs.map(text => `\n${text}`), closingLine(totalsOf(outcomes))]
}

function indent(text: string): string {
  return text.replaceAll(/^/gm, '     ')
}
