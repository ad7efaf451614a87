import { oddityOf } from '#lib/text/oddity.ts'
import { integerOfWord, truthOfWord } from '#lib/text/scalar.ts'
import type { Entry, Value } from '../cloudconfig/document.ts'
import { nearest } from '../cloudconfig/nearest.ts'
import { LINE_LENGTH_MAX } from '../cloudconfig/scalar.ts'
import { type Finding, findingOf, type Severity } from '../plan/report.ts'
import { asksNothing, fieldOf, type Language, namesOf } from './keys.ts'
import type { Schema } from './schema.ts'

export type { Language } from './keys.ts'

const INTEGER = /^-?\d+$/
const MODE_MAX = 0o7777
/** Keys whose text is the content of a file or unit. */
const CONTENT_KEYS = new Set(['contents', 'inline', 'source', 'url'])
const KINDS = {
  string: 'a string',
  bool: 'true or false',
  int: 'a whole number',
  mode: 'a whole number',
  list: 'a list',
  map: 'an object',
}

/** Compares a document with the schema: types are errors, unknown keys warnings, and unsupported keys are refused. */
export function checkConfig(value: Value, schema: Schema, language: Language): Finding[] {
  const checker = new Checker(language)
  checker.check(value, schema)
  return checker.findings
}

/** The bits of a mode: decimal in Ignition; in Butane a number of YAML, octal with a zero before it. */
export function modeOf(text: string, language: Language): number | undefined {
  const isPlain = INTEGER.test(text) && !/^0\d/.test(text)
  const mode = language === 'butane' ? integerOfWord(text) : isPlain ? Number(text) : undefined
  return mode !== undefined && mode >= 0 && mode <= MODE_MAX ? mode : undefined
}

class Checker {
  readonly findings: Finding[] = []
  readonly #language: Language

  constructor(language: Language) {
    this.#language = language
  }

  check(value: Value, schema: Schema, isContent = false): void {
    if (schema.kind === 'refused') {
      if (!asksNothing(value))
        this.#add('error', `not supported: ${value.origin.path}; ${schema.instead}`, value)
      return
    }
    // null counts as not set, as in Ignition.
    if (value.kind === 'text' && !value.quoted && /^(null|~|)$/.test(value.text)) return
    if (value.kind === 'text' && !isContent && value.text.length > LINE_LENGTH_MAX) {
      this.#add('error', `${value.origin.path} is longer than ${LINE_LENGTH_MAX} characters`, value)
    } else if (schema.kind === 'map' && value.kind === 'map') {
      for (const entry of value.entries) this.#entry(entry, schema.fields)
    } else if (schema.kind === 'list' && value.kind === 'list') {
      for (const item of value.items) this.check(item, schema.of)
    } else {
      const isScalar = schema.kind !== 'map' && schema.kind !== 'list' && value.kind === 'text'
      if (!isScalar || !this.#fits(value, schema.kind)) this.#type(value, schema)
    }
  }

  #fits(
    { text, quoted }: { text: string; quoted: boolean },
    kind: 'string' | 'bool' | 'int' | 'mode',
  ): boolean {
    if (kind === 'mode')
      return (this.#language === 'butane' || !quoted) && modeOf(text, this.#language) !== undefined
    if (this.#language === 'butane') {
      if (kind === 'bool') return truthOfWord(text) !== undefined
      return kind === 'string' || integerOfWord(text) !== undefined
    }
    if (kind === 'string' || quoted) return kind === 'string' && quoted
    return kind === 'bool' ? text === 'true' || text === 'false' : INTEGER.test(text)
  }

  #entry(entry: Entry, fields: Readonly<Record<string, Schema>>): void {
    const { name, value, origin } = entry
    const found = fieldOf(entry, fields, this.#language)
    if (found !== undefined) {
      this.check(value, fields[found]!, CONTENT_KEYS.has(found))
      return
    }
    const meant = nearest(name, namesOf(fields, this.#language))
    const why = oddityOf(name) ?? (meant === undefined ? undefined : `did you mean "${meant}"?`)
    const message = `unused key ${name}${why === undefined ? '' : `: ${why}`}`
    this.findings.push(findingOf('warning', message, origin))
  }

  #type(value: Value, schema: Schema): void {
    const wanted = KINDS[schema.kind as keyof typeof KINDS]
    this.#add(
      'error',
      `${value.origin.path || 'the document'} must be ${wanted}${this.#why(value, schema)}`,
      value,
    )
  }

  /** Returns a hint for a value of the wrong type, if the cause is evident. */
  #why(value: Value, { kind }: Schema): string {
    if (value.kind !== 'text') return ''
    const odd = kind === 'map' && !value.quoted ? oddityOf(value.text) : undefined
    if (odd !== undefined) return `: ${odd}`
    if (kind === 'int' && value.quoted && INTEGER.test(value.text)) return ', without quotes'
    const octal = kind === 'mode' ? modeOf(value.text, 'butane') : undefined
    return octal === undefined ? '' : `, such as ${octal} for 0${octal.toString(8)}`
  }

  #add(severity: Severity, message: string, { origin }: Value): void {
    this.findings.push(findingOf(severity, message, origin))
  }
}
