import { replaceEach } from '#lib/text/pieces.ts'
import type { Finding, Substitutes } from '../plan/report.ts'

const VARIABLE =
  /(?<!\\)\$(public_ipv4|private_ipv4|public_ipv6|private_ipv6)|\\(?=\$(?:public|private)_ipv[46])/g
/** An address or a name, without any character that has a meaning in YAML, JSON or a shell. */
const INERT = /^[\w:][\w.:%/-]*(?<![^:]:)$/
/** No report shows more findings. */
const MISSING_MAX = 100

export interface Missing {
  name: string
  /** From 1 on. */
  line: number
  /** From 1 on. */
  column: number
}

export interface Substituted {
  text: string
  /** Names of the variables in it, each once, in the order in which they come first. */
  used: string[]
  /** The first variables that were replaced by an empty string, except those in comments. */
  missing: Missing[]
  /** The column of the source that a column of `text` comes from. Both are from 1 on; lines stay what they are. */
  sourceColumn: (line: number, column: number) => number
  isEdited: (line: number) => boolean
}

/** One replacement: columns of its line, from 1 on. */
interface Edit {
  line: number
  source: number
  sourceLength: number
  result: number
  resultLength: number
}

/**
 * `substitute` replaces `$private_ipv4` and its like in a whole text, before it is parsed
 * (docs/protocols/provisioning.md, "Substitution"). An unknown value becomes empty; `\$private_ipv4` is the name
 * itself. Two adjacent variables are both replaced, which the original did not do.
 */
export function substitute(text: string, values: Substitutes): Substituted {
  const used = new Set<string>()
  const missing: Missing[] = []
  const lines = new LineWalk(text)
  const filled = replaceEach(text, VARIABLE, match => {
    const name = match[1] as keyof Substitutes | undefined
    if (name === undefined) return ''
    used.add(name)
    if (values[name] === undefined && missing.length < MISSING_MAX) {
      const { line, start, isComment } = lines.at(match.index)
      // An unknown value in a comment needs no warning.
      if (!isComment) missing.push({ name, line, column: match.index - start + 1 })
    }
    return valueFor(name, values)
  })
  let edits: Edit[] | undefined
  const lastEdit = (line: number, column: number) => {
    edits ??= editsOf(text, values)
    return editBefore(edits, line, column)
  }
  return {
    text: filled,
    used: [...used],
    missing,
    sourceColumn: (line, column) => columnBefore(lastEdit(line, column), column),
    isEdited: line => lastEdit(line, Number.POSITIVE_INFINITY) !== undefined,
  }
}

/** The warning for a variable that became empty. */
export function missingFinding({ name, line, column }: Missing): Finding {
  return {
    severity: 'warning',
    message: `$${name} is unknown on this machine and is replaced by an empty string`,
    path: '',
    line,
    column,
  }
}

/**
 * Reads the addresses that /etc/environment holds. People edit that file, and a value is put into user data before it
 * is parsed, so a value that could change the document's structure is returned as invalid.
 */
export function savedSubstitutes(environment: string): { values: Substitutes; invalid: string[] } {
  const values: Substitutes = {}
  const invalid: string[] = []
  for (const name of ['public_ipv4', 'private_ipv4', 'public_ipv6', 'private_ipv6'] as const) {
    const [line = '', written = ''] =
      new RegExp(`^COREOS_${name.toUpperCase()}=(.*)$`, 'm').exec(environment) ?? []
    const value = written
      .replace(/\s#.*/, '')
      .trim()
      .replace(/^(["'])(.*)\1$/, '$2')
    if (INERT.test(value)) values[name] = value
    else if (value !== '') invalid.push(line)
  }
  return { values, invalid }
}

/** An IPv6 address may end in `::`, which would make a key of it in YAML. With a zero it is the same address. */
function valueFor(name: string | undefined, values: Substitutes): string {
  const value = name === undefined ? '' : (values[name as keyof Substitutes] ?? '')
  return value.endsWith('::') ? `${value}0` : value
}

/** All replacements, in the order of the text. */
function editsOf(text: string, values: Substitutes): Edit[] {
  const edits: Edit[] = []
  const lines = new LineWalk(text)
  for (const { 0: found, 1: name, index } of text.matchAll(VARIABLE)) {
    const { line, start } = lines.at(index)
    const last = edits.at(-1)
    const source = index - start + 1
    const shift = last?.line === line ? last.result + last.resultLength - last.source - last.sourceLength : 0
    const resultLength = valueFor(name, values).length
    edits.push({ line, source, sourceLength: found.length, result: source + shift, resultLength })
  }
  return edits
}

/** The last replacement in a line that begins at or before a column of the result. */
function editBefore(edits: readonly Edit[], line: number, column: number): Edit | undefined {
  let after = 0
  for (let end = edits.length; after < end;) {
    const middle = (after + end) >> 1
    const one = edits[middle]!
    if (one.line < line || (one.line === line && one.result <= column)) after = middle + 1
    else end = middle
  }
  const edit = edits[after - 1]
  return edit?.line === line ? edit : undefined
}

/** `columnBefore` maps a column back to the source. A column inside a value maps to the start of its variable. */
function columnBefore(edit: Edit | undefined, column: number): number {
  if (edit === undefined) return column
  const { source, sourceLength, result, resultLength } = edit
  const behind = column - result - resultLength
  return behind < 0 ? source : source + sourceLength + behind
}

/** `LineWalk` finds the lines of increasing offsets in one pass over a text. */
class LineWalk {
  readonly #text: string
  #line = 1
  #start = 0
  #at = 0
  #first: string | undefined

  constructor(text: string) {
    this.#text = text
  }

  at(offset: number): { line: number; start: number; isComment: boolean } {
    for (; this.#at < offset; this.#at++) {
      const character = this.#text[this.#at]
      if (character === '\n') {
        this.#line++
        this.#start = this.#at + 1
        this.#first = undefined
      } else if (character !== ' ' && character !== '\t') this.#first ??= character
    }
    return { line: this.#line, start: this.#start, isComment: this.#first === '#' }
  }
}
