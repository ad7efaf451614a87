import type { YAMLError } from 'yaml'
import { oddityOf } from './oddity.ts'

/** `CLEARER` replaces the parser's technical messages with ones for the author of the file. */
const CLEARER: Readonly<Partial<Record<YAMLError['code'], string>>> = {
  TAB_AS_INDENT: 'tabs cannot be used for indentation: use spaces',
  RESOURCE_EXHAUSTION: 'the document is nested too deep',
  MULTIPLE_DOCS: 'a second document begins here: only one is read',
  BLOCK_AS_IMPLICIT_KEY:
    'a key cannot follow in the line of another key: is a quote or a line break missing?',
  MULTILINE_IMPLICIT_KEY: 'this line has no colon: is it a key without a value, or indented too little?',
  BAD_SCALAR_START: 'a value that begins with this character needs quotes',
}

/** Errors for which the text of the line gives a better explanation than the parser. */
const EXPLAINED_BY_LINE: ReadonlySet<YAMLError['code']> = new Set([
  'BLOCK_AS_IMPLICIT_KEY',
  'MISSING_CHAR',
  'MULTILINE_IMPLICIT_KEY',
])

const LINES_MAX = 10
/** The parser's messages may quote a whole value. */
const MESSAGE_LENGTH_MAX = 200

/** A mistake in YAML as one clear line, at the offset of `text` that shows it best. */
export function describeMistake(
  { code, message, pos }: YAMLError,
  text = '',
): { message: string; offset: number } {
  const odd = EXPLAINED_BY_LINE.has(code) ? oddLine(text, pos) : undefined
  return odd ?? { message: CLEARER[code] ?? plain(message), offset: pos[0] }
}

/** The first line with something odd in it, of those that the parser could not make out together. */
function oddLine(text: string, [from, to]: readonly [number, number]) {
  let start = text.lastIndexOf('\n', from - 1) + 1
  for (const line of text.slice(start, to).split('\n', LINES_MAX)) {
    const whole = text.slice(start).split('\n', 1)[0]!
    const message = oddityOf(whole)
    if (message !== undefined) return { message, offset: start + /^\s*/.exec(whole)![0].length }
    start += line.length + 1
  }
  return undefined
}

function plain(message: string): string {
  const line = message
    .slice(0, MESSAGE_LENGTH_MAX)
    .split('\n', 1)[0]!
    .replace(/ at line \d+, column \d+:?$/, '')
    .replace(/[.:]$/, '')
    .replace(/^Missing closing (['"])quote$/, 'the quote $1 is not closed')
  return line.replace(/^[A-Z](?=[a-z])/, letter => letter.toLowerCase())
}
