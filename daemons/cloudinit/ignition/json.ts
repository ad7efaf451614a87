import { type Builder, NotJson, scanJson } from '#lib/text/json-scan.ts'
import type { Value } from '../cloudconfig/document.ts'
import type { Finding } from '../plan/report.ts'

const VALUES_MAX = 500_000
/** The size limit of the text. Fetched text is already bounded; this covers other callers. */
const LENGTH_MAX = 64 * 1024 * 1024

/**
 * Reads JSON (RFC 8259) as the same values that YAML is read as, and keeps the line and column of every key and value.
 * A duplicate key is an error. Parsing stops at the first syntax error.
 */
export function readJson(text: string): { value: Value | undefined; findings: Finding[] } {
  const findings: Finding[] = []
  const builder: Builder<Value> = {
    scalar: (text, quoted, origin) => ({ kind: 'text', text, quoted, origin }),
    list: (items, origin) => ({ kind: 'list', items, origin }),
    map: (members, origin) => ({
      kind: 'map',
      entries: members.map(one => ({ ...one, name: one.key })),
      origin,
    }),
    repeated: (key, first, second) => {
      findings.push({
        severity: 'error',
        message: `"${key}" is there already, in line ${first.line}`,
        ...second,
      })
    },
  }
  try {
    if (text.length > LENGTH_MAX) throw new NotJson(`is longer than ${LENGTH_MAX} characters`, 1, 1)
    return { value: scanJson(text, builder, VALUES_MAX), findings }
  } catch (error) {
    if (!(error instanceof NotJson)) throw error
    const { message, line, column } = error
    findings.push({ severity: 'error', message: `no JSON: ${message}`, path: '', line, column })
    return { value: undefined, findings }
  }
}
