// The reader of the value at `REPORT_KEY`.

import { isObject } from '../object.ts'
import { printable } from '../printable.ts'
import { VERSION } from '../update-conf/keys.ts'
import {
  CVES_MAX,
  FIXES_MAX,
  type Fix,
  type Held,
  type Report,
  type Step,
  WARNINGS_MAX,
  WHY_LENGTH_MAX,
} from './report.ts'

const STEPS: readonly Step[] = ['sign', 'look', 'build', 'rehearse', 'offer']
/** It bounds the names of machines, packages and CVEs, versions, and the keys of warnings. */
const NAME_LENGTH_MAX = 100
/** A `Date` holds no later time. */
const NUMBER_MAX = 8.64e15

class InvalidReport extends Error {}

/**
 * `decodeReport` returns undefined for a value that is absent, damaged or of a newer format. It cuts texts that are too
 * long, and drops fields that it does not know.
 */
export function decodeReport(text: string | undefined): Report | undefined {
  if (text === undefined) return undefined
  try {
    return reportOf(JSON.parse(text))
  } catch (error) {
    if (error instanceof InvalidReport || error instanceof SyntaxError) return undefined
    throw error
  }
}

function reportOf(value: unknown): Report {
  const {
    format,
    builder,
    ranAt,
    hasRun,
    running,
    failure,
    warnings,
    release,
    fixes,
    held,
    patienceMs,
    memory,
  } = fieldsOf(value)
  const { shortWindow } = fieldsOf(value)
  if (format !== 1 || (hasRun !== undefined && hasRun !== true)) throw new InvalidReport()
  return {
    format,
    builder: nameOf(builder),
    ranAt: numberOf(ranAt),
    ...(hasRun && { hasRun }),
    ...(running !== undefined && { running: runningOf(running) }),
    ...(failure !== undefined && { failure: failureOf(failure) }),
    warnings: listOf(warnings, WARNINGS_MAX).map(warningOf),
    ...(release !== undefined && { release: releaseOf(release) }),
    fixes: listOf(fixes, FIXES_MAX).map(fixOf),
    ...(held !== undefined && { held: listOf(held, FIXES_MAX).map(heldOf) }),
    patienceMs: numberOf(patienceMs),
    ...(shortWindow !== undefined && { shortWindow: lineOf(shortWindow) }),
    ...(memory !== undefined && { memory: memoryOf(memory) }),
  }
}

function runningOf(value: unknown): NonNullable<Report['running']> {
  const { step, since } = fieldsOf(value)
  if (!STEPS.includes(step as Step)) throw new InvalidReport()
  return { step: step as Step, since: numberOf(since) }
}

function failureOf(value: unknown): NonNullable<Report['failure']> {
  const { why, since } = fieldsOf(value)
  return { why: lineOf(why), since: numberOf(since) }
}

function warningOf(value: unknown): Report['warnings'][number] {
  const { key, what, why } = fieldsOf(value)
  return { key: nameOf(key), what: lineOf(what), why: lineOf(why) }
}

function releaseOf(value: unknown): NonNullable<Report['release']> {
  const { version, madeAt, unrehearsed } = fieldsOf(value)
  return {
    version: versionOf(version),
    madeAt: numberOf(madeAt),
    ...(unrehearsed !== undefined && { unrehearsed: lineOf(unrehearsed) }),
  }
}

function fixOf(value: unknown): Fix {
  const { source, from, to, cves, cveCount, since, freedAt, release } = fieldsOf(value)
  const named = listOf(cves, CVES_MAX).map(nameOf)
  if (!Number.isInteger(cveCount) || numberOf(cveCount) < named.length) throw new InvalidReport()
  return {
    source: nameOf(source),
    from: nameOf(from),
    to: nameOf(to),
    cves: named,
    cveCount: numberOf(cveCount),
    since: numberOf(since),
    ...(freedAt !== undefined && { freedAt: numberOf(freedAt) }),
    ...(release !== undefined && { release: versionOf(release) }),
  }
}

function heldOf(value: unknown): Held {
  const { source, from, to, cause, why, since } = fieldsOf(value)
  return {
    source: nameOf(source),
    from: nameOf(from),
    to: nameOf(to),
    cause: nameOf(cause),
    why: lineOf(why),
    since: numberOf(since),
  }
}

/** The memory is shown to nobody, so its texts stay as they are. */
function memoryOf(value: unknown): Record<string, string> {
  const memory = fieldsOf(value)
  if (Object.values(memory).some(text => typeof text !== 'string')) throw new InvalidReport()
  return memory as Record<string, string>
}

function fieldsOf(value: unknown): Record<string, unknown> {
  if (!isObject(value)) throw new InvalidReport()
  return value
}

function listOf(value: unknown, lengthMax: number): unknown[] {
  if (!Array.isArray(value) || value.length > lengthMax) throw new InvalidReport()
  return value
}

function numberOf(value: unknown): number {
  if (typeof value !== 'number' || value < 0 || value > NUMBER_MAX) throw new InvalidReport()
  return value
}

function versionOf(value: unknown): string {
  if (typeof value !== 'string' || value.length > NAME_LENGTH_MAX || !VERSION.test(value))
    throw new InvalidReport()
  return value
}

function nameOf(value: unknown): string {
  return lineOf(value, NAME_LENGTH_MAX)
}

function lineOf(value: unknown, lengthMax = WHY_LENGTH_MAX): string {
  if (typeof value !== 'string') throw new InvalidReport()
  return printable(value.length > lengthMax ? `${value.slice(0, lengthMax - 1)}…` : value).toWellFormed()
}
