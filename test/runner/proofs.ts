// The record of the long proofs: see docs/testing.md, "The record".

import type { Outcome } from './outcome.ts'

export const PROOFS = 'test/proofs.json'

/** A run of a whole file in a clean checkout, in which nothing failed. */
export interface Run {
  commit: string
  /** UTC, as in `2026-12-28T17:30Z`, so that texts sort by time. */
  at: string
  seconds: number
  /** The host's pace (test/lib/pace.ts), which makes the seconds of different hosts comparable. */
  pace: number
}

export interface Proof {
  passed?: Run
  /** A later run that skipped tests. It is not a pass. */
  skipped?: Run & { reasons: string[] }
}

/** By the path of the test file. */
export type Proofs = Readonly<Record<string, Proof>>

/** These settings say where things are, or how to wait for them. Any other may filter a test, or change its size. */
const HARMLESS =
  /^ORLOP_(ACCEL|APP_CASES|CACHE(_MAX)?|COMPOSE(_CASES)?|DEBIAN_\w+|HOME|IGNITION_VALIDATE|KEYS|KUBE_APISERVER|NODE_MIRROR|OUT|TEST_(CORES|PACE))$/
const SETTING = /^(ORLOP_\w+|TAP_(GREP|INVERT|ONLY|SNAPSHOT))$/

/** `alteringSetting` names a variable with which a file does not run as it is written, if there is one. */
export function alteringSetting(env: Readonly<Record<string, string | undefined>>): string | undefined {
  return Object.keys(env).find(name => env[name] && SETTING.test(name) && !HARMLESS.test(name))
}

/** `withOutcome` returns the record after a run. Only a whole pass at the first try replaces the last pass. */
export function withOutcome(proofs: Proofs, outcome: Outcome, run: Run): Proofs {
  const { name, failed, unsteady, skips: reasons = [] } = outcome
  if (failed > 0 || unsteady !== undefined) return proofs
  const proof = reasons.length === 0 ? { passed: run } : { ...proofs[name], skipped: { ...run, reasons } }
  return { ...proofs, [name]: proof }
}

/**
 * `oldestFirst` sorts files by their last recorded run, and puts those without one first. A run with skips counts here,
 * or a file that this host cannot run whole would be chosen every time.
 */
export function oldestFirst<File extends { path: string }>(files: readonly File[], proofs: Proofs): File[] {
  const last = ({ path }: File): string => (proofs[path]?.skipped ?? proofs[path]?.passed)?.at ?? ''
  return files.toSorted((a, b) => last(a).localeCompare(last(b), 'en'))
}

/** `formatProofs` writes one line for each of `paths` that has a record. Lines of deleted tests are dropped. */
export function formatProofs(proofs: Proofs, paths: readonly string[]): string {
  const lines = paths
    .filter(path => path in proofs)
    .sort()
    .map(path => `\n  ${JSON.stringify(path)}: ${JSON.stringify(proofs[path])}`)
  return `{${lines.join(',')}\n}\n`
}

/** `describeProofs` lists the files that have no whole pass on record, and names the oldest pass. */
export function describeProofs(proofs: Proofs, paths: readonly string[]): string[] {
  const passes = paths.flatMap(path => (proofs[path]?.passed ? [{ path, ...proofs[path].passed }] : []))
  const lines = [`${PROOFS} has a whole pass of ${passes.length} of ${paths.length} long files.`]
  const [oldest] = passes.sort((a, b) => a.at.localeCompare(b.at, 'en'))
  if (oldest) lines.push(`The oldest is ${oldest.path}, at ${oldest.commit} on ${oldest.at}.`)
  for (const path of paths) {
    const { passed, skipped } = proofs[path] ?? {}
    if (!passed) lines.push(`  no pass: ${path}${skipped ? ` (skipped: ${skipped.reasons[0]})` : ''}`)
  }
  return lines
}
