import { oddityOf } from '#lib/text/oddity.ts'
import type { Origin } from '../plan/plan.ts'
import { type Finding, findingOf, type Severity } from '../plan/report.ts'
import { shown } from '../source/shown.ts'
import type { Entry, Text, Value } from './document.ts'
import { nearest } from './nearest.ts'
import { floatOf, integerOf, isNothing, LINE_LENGTH_MAX, truthOf, withoutFinalNewlines } from './scalar.ts'
import { CLOUD_CONFIG, type Fields, type Schema, type TextSchema } from './schema.ts'
import { insteadOf } from './strangers.ts'

/** `CONTROL` matches characters that move the cursor or end a line or string. A tab is allowed. */
const CONTROL = /[\0-\x08\x0a-\x1f\x7f]/

/**
 * `checkDocument` finds unknown keys, wrong types and impossible values by the schema (docs/cloud-config.md,
 * "When something is wrong").
 */
export function checkDocument(value: Value): Finding[] {
  const checker = new Checker()
  checker.check('', value, CLOUD_CONFIG)
  return checker.findings
}

class Checker {
  readonly findings: Finding[] = []

  check(name: string, value: Value, schema: Schema): void {
    // A key without a value counts as not set.
    if (isNothing(value)) return
    switch (schema.kind) {
      case 'map':
        if (value.kind !== 'map') this.#type(name, value, schema)
        else for (const entry of value.entries) this.#entry(entry, schema.fields)
        return
      case 'list':
        if (value.kind !== 'list') this.#type(name, value, schema)
        else for (const item of value.items) this.check(name, item, schema.of)
        return
      case 'text':
        if (value.kind !== 'text') this.#type(name, value, schema)
        else this.#text(name, value, schema)
        return
      case 'bool':
        if (truthOf(value) === undefined) this.#type(name, value, schema)
        return
      case 'int':
        if (integerOf(value) === undefined) this.#type(name, value, schema)
        return
      case 'float':
        if (floatOf(value) === undefined) this.#type(name, value, schema)
    }
  }

  #entry({ key, name, origin, value }: Entry, fields: Fields): void {
    const schema = Object.hasOwn(fields, key) ? fields[key] : undefined
    if (schema === undefined) {
      this.#add('warning', `unrecognized key "${shown(name)}"${hint(key, name, fields, origin.path)}`, origin)
      return
    }
    if (schema.refused !== undefined) {
      this.#add('error', `"${name}" is not supported: ${schema.refused}`, origin)
      return
    }
    if (schema.deprecated !== undefined)
      this.#add('warning', `deprecated key "${name}" (${schema.deprecated})`, origin)
    this.check(name, value, schema)
  }

  #text(name: string, { text, origin }: Text, { pattern, words, advice, lines }: TextSchema): void {
    if (lines !== true && text.length > LINE_LENGTH_MAX) {
      this.#add('error', `"${name}" is longer than ${LINE_LENGTH_MAX} characters`, origin)
      return
    }
    const line = withoutFinalNewlines(text)
    if (words?.includes(line.toLowerCase()) === false)
      this.#add(
        'error',
        `invalid value ${shown(text)}${advice === undefined ? choice(line, words) : ` for "${name}": ${advice}`}`,
        origin,
      )
    else if (pattern?.test(line) === false) this.#add('error', `invalid value ${shown(text)}`, origin)
    else if (lines !== true && CONTROL.test(line))
      this.#add('error', `"${name}" must be one line without control characters`, origin)
  }

  #type(name: string, value: Value, schema: Schema): void {
    const first =
      value.kind === 'map' ? value.entries[0]?.name : value.kind === 'text' ? value.text : undefined
    const odd = schema.kind === 'map' || schema.kind === 'list' ? oddityOf(first ?? '') : undefined
    const why = odd === undefined ? '' : `: ${odd}`
    this.#add('warning', `incorrect type for "${name}" (want ${typeName(schema)})${why}`, value.origin)
  }

  #add(severity: Severity, message: string, origin: Origin): void {
    this.findings.push(findingOf(severity, message, origin))
  }
}

/** `hint` suggests the probable meaning of an unknown key. */
function hint(key: string, name: string, fields: Fields, path: string): string {
  const instead = insteadOf(path)
  if (instead !== undefined) return `: not supported here; ${instead}`
  const { coreos } = CLOUD_CONFIG.fields
  if (path === key && coreos?.kind === 'map' && Object.hasOwn(coreos.fields, key))
    return ': it belongs below coreos'
  if (path === `coreos.${key}` && Object.hasOwn(CLOUD_CONFIG.fields, key))
    return ': it belongs at the top level, not below coreos'
  const odd = oddityOf(name)
  if (odd !== undefined) return `: ${odd}`
  const found = nearest(key, Object.keys(fields))
  if (found === undefined) return ''
  return `: did you mean "${name.includes('-') ? found.replaceAll('_', '-') : found}"?`
}

function choice(word: string, words: readonly string[]): string {
  const found = nearest(word, words)
  if (found !== undefined) return `: did you mean "${found}"?`
  return ''
}

/** `typeName` returns the name of the Go type, as the original reports it. */
function typeName(schema: Schema): string {
  switch (schema.kind) {
    case 'map':
      return 'struct'
    case 'text':
      return 'string'
    case 'float':
      return 'float64'
    case 'list':
      return `[]${typeName(schema.of)}`
    default:
      return schema.kind
  }
}
