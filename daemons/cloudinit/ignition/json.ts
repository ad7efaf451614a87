import { type Builder, NotJson, scanJson } from '#lib/text/json-scan.ts'
import type { Value } from '../cloudconfig/document.ts'
import type { Origin } from '../plan/plan.ts'
import type { Finding } from '../plan/report.ts'

/** The limit on the values of a configuration, with all that it merges. A file takes about five. */
export const VALUES_MAX = 100_000
/** The size limit of the text. Fetched text is already bounded; this covers other callers. */
const LENGTH_MAX = 64 * 1024 * 1024

/**
 * Reads JSON (RFC 8259) as the same values that YAML is read as, and keeps the line and column of every key and value.
 * A duplicate key is an error. Parsing stops at the first syntax error.
 *
 * @param budget how many values may still be read; it is reduced by those of this text
 */
export function readJson(
  text: string,
  budget: { values: number } = { values: VALUES_MAX },
): { value: Value | undefined; findings: Finding[] } {
  const findings: Finding[] = []
  const counted = (value: Value): Value => {
    if (--budget.values < 0) throw new TooLarge(value.origin)
    return value
  }
  const builder: Builder<Value> = {
    scalar: (text, quoted, origin) => counted({ kind: 'text', text, quoted, origin }),
    list: (items, origin) => counted({ kind: 'list', items, origin }),
    map: (members, origin) =>
      counted({
        kind: 'map',
        entries: members.map(({ key, origin, value }) => ({ key, origin, value, name: key })),
        origin,
      }),
    repeated: (key, first, second) => {
      findings.push({
        severity: 'error',
        message: `"${key}" is already defined in line ${first.line}`,
        ...second,
      })
    },
  }
  try {
    if (text.length > LENGTH_MAX) throw new NotJson(`is longer than ${LENGTH_MAX} characters`, 1, 1)
    return { value: scanJson(text, builder, Number.POSITIVE_INFINITY), findings }
  } catch (error) {
    if (error instanceof TooLarge) {
      const message = `the configuration is too large: more than ${VALUES_MAX} values`
      return { value: undefined, findings: [{ severity: 'error', message, ...error.origin, path: '' }] }
    }
    if (!(error instanceof NotJson)) throw error
    const { message, line, column } = error
    findings.push({ severity: 'error', message: `invalid JSON: ${message}`, path: '', line, column })
    return { value: undefined, findings }
  }
}

class TooLarge extends Error {
  readonly origin: Origin

  constructor(origin: Origin) {
    super('too many values')
    this.origin = origin
  }
}
