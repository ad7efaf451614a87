import { type Finding, findingOf } from '../plan/report.ts'

/** The limit on findings, since nobody reads more. */
export const FINDINGS_MAX = 100
const SEVERITIES = ['error', 'warning', 'info'] as const

/** Findings as lines, in the order of the document: `line 3:7: warning: …`. */
export function renderFindings(findings: readonly Finding[]): string[] {
  return sortFindings(findings).map(finding => {
    const { line, column } = finding
    return `${line === 0 ? '' : column === 0 ? `line ${line}: ` : `line ${line}:${column}: `}${sentence(finding)}`
  })
}

/** Findings as the lines that the original's `-validate` printed: `line 3: warning: …`. */
export function renderOriginal(findings: readonly Finding[]): string[] {
  // The original reported findings about the whole document at line 1.
  return sortFindings(findings).map(finding => `line ${Math.max(1, finding.line)}: ${sentence(finding)}`)
}

/** Findings in the order of the document; those of one place in the order in which they were found. */
export function sortFindings(findings: readonly Finding[]): Finding[] {
  return findings.toSorted((a, b) => a.line - b.line || a.column - b.column)
}

/** Keeps the first findings of a document, errors before others. A last one counts the rest, with its worst severity. */
export function boundFindings(findings: readonly Finding[]): Finding[] {
  const sorted = sortFindings(findings)
  // One more may be the last one of an earlier call.
  if (sorted.length <= FINDINGS_MAX + 1) return sorted
  const ranked = SEVERITIES.flatMap(severity => sorted.filter(finding => finding.severity === severity))
  const kept = sortFindings(ranked.slice(0, FINDINGS_MAX))
  const next = ranked[FINDINGS_MAX]!
  const { line, column } = sortFindings([next, kept.at(-1)!])[1]!
  return [
    ...kept,
    findingOf(next.severity, `and ${ranked.length - FINDINGS_MAX} more`, { path: '', line, column }),
  ]
}

function sentence({ severity, message }: Finding): string {
  return `${severity}: ${message}`
}
