// The syntax of update.conf. Shells and systemd read the file too, so it follows them where they agree.

/** An assignment, which may span several lines. */
export interface Assignment {
  /** The key in upper case, with `_` for `-`. */
  key: string
  value: string
  /** The first and the last line, counted from 1. */
  line: number
  lastLine: number
  /** A shell would not see this key: it has lower case, a dash, or a blank before the `=`. */
  isLoose: boolean
  /** A `#word` follows a value without quotes, and may have been meant as part of it. */
  hasTightComment: boolean
  /** How the value differs from what a shell would read. It never contains the value, which may be a password. */
  doubt: string | undefined
}

/** A line that is neither an assignment nor a comment. */
export interface InvalidLine {
  line: number
  key?: undefined
}

type Value = Pick<Assignment, 'value' | 'hasTightComment' | 'doubt'>

/** The most lines of one value. */
const LINES_MAX = 32
const HEAD = /^\s*(?:export\s+)?([A-Za-z_][\w-]*)(\s*)=/
const COMMENT = /^\s*(?:[#;]|$)/
/** One piece of a quoted value: in single quotes, in double quotes, an escape, or other text. */
const PIECE = /'([^']*)'|"((?:[^"\\]|\\.)*)"|\\(.)|([^\s'"\\]+)/sy
const VARIABLE = /(?<!\\)(?:\$[A-Za-z_{(]|`)/
const NOT_EXPANDED = 'has a variable or command, which is not expanded; put it in single quotes if it is text'

/** Splits a text into assignments and invalid lines, in their order. */
export function readLines(text: string): (Assignment | InvalidLine)[] {
  const lines = text.split(/\r\n?|\n/)
  const found: (Assignment | InvalidLine)[] = []
  for (let at = 0; at < lines.length; at++) {
    const line = at + 1
    if (COMMENT.test(lines[at]!)) continue
    const [head, written, blanks] = HEAD.exec(lines[at]!) ?? []
    if (head === undefined || written === undefined) {
      found.push({ line })
      continue
    }
    const key = written.toUpperCase().replaceAll('-', '_')
    const first = lines[at]!.slice(head.length)
    const { more, ...value } = readValue(first, lines.slice(line, at + LINES_MAX))
    at += more
    found.push({ key, ...value, line, lastLine: at + 1, isLoose: key !== written || blanks !== '' })
  }
  return found
}

/** Reads a value, and as many of the following lines as an open quote or a final backslash asks for. */
function readValue(first: string, following: readonly string[]): Value & { more: number } {
  let source = first
  for (let more = 0; ; more++) {
    const value = /^\s*["']/.test(source) ? quoted(source.trimStart()) : bare(source)
    if (value !== undefined) return { ...value, more }
    const next = following[more]
    // A forgotten quote must not swallow the settings after it.
    if (next === undefined || HEAD.test(next) || COMMENT.test(next)) break
    source += `\n${next}`
  }
  const doubt = 'has an open quote or ends with a backslash, and is taken as written'
  return { value: first.trim(), hasTightComment: false, doubt, more: 0 }
}

/** Reads a value that begins with a quote. Returns undefined if it is incomplete. */
function quoted(source: string): Value | undefined {
  let [value, at, hasVariable] = ['', 0, false]
  for (PIECE.lastIndex = 0; ; at = PIECE.lastIndex) {
    const piece = PIECE.exec(source)
    if (piece === null) break
    const [, single, double, escaped, text] = piece
    hasVariable ||= VARIABLE.test(double ?? text ?? '')
    value += single ?? text ?? escaped?.replace('\n', '') ?? double!.replaceAll(/\\(?:([$`"\\])|\n)/g, '$1')
  }
  const rest = source.slice(at)
  if (/^\s*(?:#|$)/.test(rest))
    return { value, hasTightComment: false, doubt: hasVariable ? NOT_EXPANDED : undefined }
  // Such as "it"s" or "a" "b". Machines have always taken what is between the outer quotes.
  const inner = /^(["'])([^\n]*)\1$/.exec(source.trimEnd())?.[2]
  if (inner === undefined && /^["'\\]/.test(rest)) return undefined
  const doubt = 'has quotes that do not enclose the whole value, and they are kept; escape or remove them'
  return { value: inner ?? source.trimEnd(), hasTightComment: false, doubt }
}

/** Reads a value without quotes. Inner blanks are kept, as systemd does. Returns undefined if it is incomplete. */
function bare(source: string): Value | undefined {
  const comment = source.search(/(?<!\\)\s#/)
  const text = (comment < 0 ? source : source.slice(0, comment)).trim()
  const unescaped = text.replaceAll(/\\[\W_]/g, '')
  if (unescaped.endsWith('\\')) return undefined
  let doubt: string | undefined
  // DOMAIN\alice keeps its backslash, which a shell would drop.
  if (/["'\\]/.test(unescaped)) doubt = 'has a quote or backslash, which is kept; put the value in quotes'
  else if (VARIABLE.test(unescaped)) doubt = NOT_EXPANDED
  const hasTightComment = comment >= 0 && /\S/.test(source[comment + 2] ?? '')
  return { value: text.replaceAll(/\\(?:\n|([\W_]))/g, '$1'), hasTightComment, doubt }
}

/** Formats an assignment so that `readLines`, shells and systemd all read the value unchanged. */
export function lineOf(key: string, value: string): string {
  if (/^[\w@%+=:,./-]*$/.test(value)) return `${key}=${value}`
  return value.includes("'") ? `${key}="${value.replaceAll(/[$`"\\]/g, '\\$&')}"` : `${key}='${value}'`
}

/** Sets values in a text. Each replaces the first assignment of its key, however that is spelt, and drops the others. */
export function editLines(text: string, values: readonly { name: string; value: string }[]): string {
  const wanted = new Map(values.map(({ name, value }) => [name, lineOf(name, value)]))
  const missing = new Map(wanted)
  const lines: (string | undefined)[] = text.split(/\r\n?|\n/)
  if (lines.at(-1) === '') lines.pop()
  for (const one of readLines(text)) {
    if (one.key === undefined || !wanted.has(one.key)) continue
    lines.fill(undefined, one.line - 1, one.lastLine)
    lines[one.line - 1] = missing.get(one.key)
    missing.delete(one.key)
  }
  return [...lines, ...missing.values()].map(line => (line === undefined ? '' : `${line}\n`)).join('')
}
