// The meaning of a builder's report. `versions` has the version of each machine that was asked.

import { clockText, counted } from '../text/words.ts'
import { VERSION } from '../update-conf/keys.ts'
import { compareVersions } from '../update-conf/version.ts'
import type { Fix, Report } from './report.ts'

const HOUR_MS = 3_600_000
/** A run ends each night, and a slow one may take hours longer than the one before. */
const SILENT_HOURS_MAX = 30
/** A time that is further ahead is of a wrong clock, and would put an alert off until then. */
const AHEAD_MS_MAX = 24 * HOUR_MS
const CVES_SHOWN_MAX = 2
const SOURCES_SHOWN_MAX = 3
const FIX_LINES_MAX = 10
/** The keys of the warnings with which the builder still sees every fix. */
const HIDES_NO_FIX = /^(build-|held-|hold-|lost-releases$|end-of-)/

export interface FixesTrouble {
  level: 'bad' | 'warn'
  what: string
  why: string
  since: number
}

/** `lacks` tells whether a machine's version is below a release. One that is not a version counts as below. */
export function lacks(version: string, release: string): boolean {
  return !VERSION.test(version) || compareVersions(version, release) < 0
}

/** `waitingFixes` returns the fixes that no release has, or that some machine lacks, the oldest first. */
export function waitingFixes({ fixes }: Report, versions: readonly string[]): Fix[] {
  return fixes
    .filter(({ release }) => release === undefined || versions.some(version => lacks(version, release)))
    .sort((a, b) => a.since - b.since)
}

/** `overdueFixes` returns those that have waited for longer than the report's patience. A hold has a warning of its own. */
export function overdueFixes(report: Report, versions: readonly string[], now: number): Fix[] {
  return waitingFixes(report, versions).filter(
    fix => !isHeld(report, fix) && isOlder(fix.freedAt ?? fix.since, report.patienceMs, now),
  )
}

/** `describeFix` returns such as `openssl 3.5.9-1 → 3.5.10-1, names CVE-2026-1, CVE-2026-2 and 3 more`. */
export function describeFix({ source, from, to, cves, cveCount }: Fix): string {
  const change = from === '' ? `${to} is added` : to === '' ? `${from} is removed` : `${from} → ${to}`
  if (cveCount === 0) return `${source} ${change}`
  const named = cves.length === 0 ? counted(cveCount, 'CVE') : listed(cves.slice(0, CVES_SHOWN_MAX), cveCount)
  return `${source} ${change}, names ${named}`
}

/** `fixesTrouble` says why fixes do not arrive. It is one trouble whatever the signs, so that a cause gives one alert. */
export function fixesTrouble(
  report: Report,
  versions: readonly string[],
  now: number,
): FixesTrouble | undefined {
  const stop = stopOf(report, now)
  const overdue = overdueFixes(report, versions, now)
  if (overdue.length === 0) return stop
  const { since } = overdue[0]!
  const sources = [...new Set(overdue.map(({ source }) => source))]
  const names = listed(sources.slice(0, SOURCES_SHOWN_MAX), sources.length)
  const subject = sources.length === 1 ? `the fix of ${names} has` : `the fixes of ${names} have`
  const delay = [delayOf(overdue[0]!, versions), overdue[0]!.release && report.shortWindow]
    .filter(Boolean)
    .join('. ')
  const why = stop ? [stop.what, stop.why].filter(Boolean).join(': ') : delay
  return { level: 'bad', what: `${subject} waited since ${timeText(since, now)}`, why, since }
}

/** `fixesLines` tells people of the last run, the newest release and the fixes that wait. A fix's line is indented. */
export function fixesLines(
  report: Report,
  versions: readonly string[],
  now: number,
  fixesMax = FIX_LINES_MAX,
): string[] {
  const { builder, ranAt, hasRun, running, failure, release } = report
  const time = (at: number): string => timeText(at, now)
  const waiting = waitingFixes(report, versions)
  const lines = [
    hasRun
      ? `The last run of the builder on ${builder} ended at ${time(ranAt)}`
      : `The builder on ${builder} was set up at ${time(ranAt)}, and has not finished a run yet`,
  ]
  if (failure) lines.push(`Its runs have failed since ${time(failure.since)}: ${failure.why}`)
  if (running) lines.push(`A run has been at the step "${running.step}" since ${time(running.since)}`)
  if (release) {
    const { version, madeAt, unrehearsed } = release
    const rehearsal = unrehearsed === undefined ? 'rehearsed' : `not rehearsed: ${unrehearsed}`
    lines.push(`Release ${version} was made at ${time(madeAt)}, and was ${rehearsal}`)
  }
  lines.push(...heldLines(report, now, fixesMax))
  if (waiting.length === 0)
    return [
      ...lines,
      mayLackFixes(report, now) ? 'Fixes may wait that the builder has not seen' : 'No fix waits',
    ]
  lines.push(waiting.length === 1 ? '1 fix waits:' : `${waiting.length} fixes wait:`)
  for (const fix of waiting.slice(0, fixesMax))
    lines.push(
      `  ${describeFix(fix)} (since ${time(fix.since)}; ${isHeld(report, fix) ? 'it is held' : delayOf(fix, versions)})`,
    )
  if (waiting.length > fixesMax) lines.push(`  and ${waiting.length - fixesMax} more`)
  return lines
}

/** `warningsOf` leaves out those of a run with a wrong clock, to which any mirror looks old. */
export function warningsOf(report: Report, now: number): Report['warnings'] {
  return isAhead(report, now) ? [] : report.warnings
}

/** `isAhead` tells whether the last run is of the future, so that a clock is wrong. */
export function isAhead({ ranAt }: Report, now: number): boolean {
  return ranAt - now > AHEAD_MS_MAX
}

function isHeld({ held = [] }: Report, { source, release }: Fix): boolean {
  return release === undefined && held.some(one => one.source === source)
}

/** `heldLines` says what is held, since when and why. */
export function heldLines({ held = [] }: Report, now: number, linesMax = FIX_LINES_MAX): string[] {
  const lines = held.map(
    ({ source, from, why, since }) =>
      `${source} is held at ${from} since ${timeText(since, now)}, because ${why}`,
  )
  const more = lines.length - linesMax
  return more > 0
    ? [...lines.slice(0, linesMax), `${more} more are held; see \`orlop cluster status --json\``]
    : lines
}

/** `mayLackFixes` tells whether the report's list of fixes may be incomplete. A warning of an unknown kind may say so. */
function mayLackFixes(report: Report, now: number): boolean {
  return stopOf(report, now) !== undefined || report.warnings.some(({ key }) => !HIDES_NO_FIX.test(key))
}

/** `stopOf` returns the trouble of the builder itself. */
function stopOf(report: Report, now: number): FixesTrouble | undefined {
  const { builder, ranAt, running, failure, patienceMs } = report
  const subject = `the builder on ${builder}`
  if (isAhead(report, now)) {
    const why = `a clock is wrong, since that run ended at ${timeText(ranAt, now)}`
    return { level: 'bad', what: `${subject} reports a run in the future`, why, since: now }
  }
  if (now - ranAt > SILENT_HOURS_MAX * HOUR_MS) {
    const why = running
      ? `a run has been at the step "${running.step}" since ${timeText(running.since, now)}`
      : failure
        ? `the last one failed: ${failure.why}`
        : 'no fixes arrive without it'
    const what = `${subject} has not finished a run since ${timeText(ranAt, now)}`
    return { level: 'bad', what, why, since: ranAt }
  }
  if (failure === undefined) return undefined
  const level = isOlder(failure.since, patienceMs, now) ? 'bad' : 'warn'
  return { level, what: `the nightly run on ${builder} has failed`, ...failure }
}

/** `delayOf` says what a fix waits for. */
function delayOf({ release }: Fix, versions: readonly string[]): string {
  if (release === undefined) return 'no release is offered yet'
  if (versions.length === 1) return `release ${release} is not installed yet`
  const count = versions.filter(version => lacks(version, release)).length
  return `release ${release} is missing on ${count} of ${versions.length} machines`
}

function isOlder(since: number, ageMs: number, now: number): boolean {
  return now - since > ageMs || since - now > AHEAD_MS_MAX
}

/** `listed` returns `a`, `a and b`, or `a, b and 3 more` for the first names of a longer list. */
export function listed(names: readonly string[], count: number): string {
  const all = count > names.length ? [...names, `${count - names.length} more`] : names
  return all.length === 1 ? all[0]! : `${all.slice(0, -1).join(', ')} and ${all.at(-1)}`
}

function timeText(at: number, now: number): string {
  return `${clockText(at, now)} UTC`
}
