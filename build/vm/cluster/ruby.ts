import { UserError } from '#lib/errors.ts'
import { integerOfWord } from '#lib/text/scalar.ts'
import type { Setting } from './config.ts'

/**
 * `TOKEN_BLOCK` starts the block in coreos-vagrant's sample that puts a fresh discovery token into the user-data. It is
 * the only code in most files. The parser reports it as a setting with this name.
 */
export const TOKEN_BLOCK = "if File.exist?('user-data')"
const BLOCK = /if\s+File\.exists?\?[\s(]*['"][^'"\n]*user-data[\s\S]*?^end\b/my
/** Blanks, a comment, and a backslash that continues the line. */
const BLANKS = /(?:[^\S\n]+|#[^\n]*|\\\n)*/y
/** Comments between `=begin` and `=end` too, and all that follows `__END__`. */
const GAP = /(?:^=begin\b[\s\S]*?^=end\b[^\n]*|^__END__$[\s\S]*|\s|#[^\n]*|\\\n)*/my
/** The most hashes and parentheses inside one another. Settings have one. */
const DEPTH_MAX = 16
const ESCAPES: Readonly<Record<string, string>> = { n: '\n', t: '\t', r: '\r', s: ' ' }

/** A value that is not a literal: it is refused where it is needed. */
export class Expression {}

/**
 * The assignments of a config.rb: `$name = value`, where a value is a whole number or arithmetic with such
 * (`2 * 1024`), a text in quotes, true, false, nil, or a hash of these (`{8080 => 80}`). Comments are skipped. Anything
 * else is Ruby, and refused by its line: half a program does something else than the whole.
 *
 * @param note takes a line for each value of a hash that a later one replaces
 * @throws UserError
 */
export function parseRuby(
  text: string,
  path: string,
  note: (line: string) => void = () => undefined,
): Setting[] {
  return new Reader(text, path, note).settings()
}

/** Returns the error for a line that is Ruby code rather than a plain value. */
export function notPlain(path: string, line: number): UserError {
  return new UserError(
    `${path}:${line}: only lines such as $num_instances=3 are understood, not Ruby in general`,
    'put such lines into a file of their own',
  )
}

/** Ends the reading of a value that needs Ruby itself. */
class NotLiteral extends Error {}

class Reader {
  readonly #text: string
  readonly #path: string
  readonly #note: (line: string) => void
  #at = 0
  #line = 1

  constructor(text: string, path: string, note: (line: string) => void) {
    this.#text = text
    this.#path = path
    this.#note = note
  }

  settings(): Setting[] {
    const settings: Setting[] = []
    for (this.#take(GAP); this.#at < this.#text.length; this.#take(GAP)) {
      const line = this.#line
      if (this.#take(/;/y) !== undefined) continue
      if (this.#take(/^=begin\b/my) !== undefined) throw this.#error('=begin has no =end')
      if (this.#take(BLOCK) !== undefined) {
        settings.push({ name: TOKEN_BLOCK, value: new Expression(), line })
        continue
      }
      const name = this.#take(/\$\w+/y)?.slice(1)
      if (name === undefined || !this.#sees(/=(?![=~>])/y)) throw notPlain(this.#path, line)
      this.#take(GAP)
      // Ruby would take the next assignment for the value.
      const isEmpty = this.#at === this.#text.length || (this.#line > line && this.#text[this.#at] === '$')
      settings.push({ name, value: isEmpty ? '' : this.#assigned(line), line })
    }
    return settings
  }

  /** The value of an assignment, which only a comment or a semicolon may follow. */
  #assigned(line: number): unknown {
    const start = { at: this.#at, line: this.#line }
    try {
      const value = this.#sum(0)
      if (this.#sees(/(?=;|$)/my)) return value
    } catch (error) {
      if (!(error instanceof NotLiteral)) throw error
    }
    this.#at = start.at
    this.#line = start.line
    const code = this.#take(this.#text[this.#at] === '{' ? /[\s\S]*?\}[ \t]*(?:#.*)?$/my : /.*/y)
    // Code is skipped where its value has no effect, but another assignment must not be lost with it.
    if (code === undefined || /^(?:[^#\n]*;)?[ \t]*\$\w+[ \t]*=[^=>]/m.test(code))
      throw notPlain(this.#path, line)
    return new Expression()
  }

  #sum(depth: number): unknown {
    let value = this.#product(depth)
    for (let sign = this.#operator(/[-+]/y); sign !== undefined; sign = this.#operator(/[-+]/y)) {
      const [left, right] = [whole(value), whole(this.#product(depth))]
      value = whole(sign === '+' ? left + right : left - right)
    }
    return value
  }

  #product(depth: number): unknown {
    let value = this.#power(depth)
    for (let sign = this.#operator(/[*/]/y); sign !== undefined; sign = this.#operator(/[*/]/y)) {
      const [left, right] = [whole(value), whole(this.#power(depth))]
      value = whole(sign === '*' ? left * right : Math.floor(left / right))
    }
    return value
  }

  #power(depth: number): unknown {
    if (depth > DEPTH_MAX) throw this.#error(`this value is nested deeper than ${DEPTH_MAX} levels`)
    const value = this.#literal(depth)
    return this.#operator(/\*\*/y) === undefined
      ? value
      : whole(whole(value) ** whole(this.#power(depth + 1)))
  }

  #literal(depth: number): unknown {
    if (this.#operator(/\{/y) !== undefined) return this.#hash(depth + 1)
    if (this.#operator(/\(/y) !== undefined) {
      const value = this.#sum(depth + 1)
      this.#take(GAP)
      if (!this.#sees(/\)/y)) throw new NotLiteral()
      return value
    }
    const number = this.#take(/\d\w*(?![\w.])/y)
    if (number !== undefined) return whole(integerOfWord(number))
    const single = this.#take(/'(?:[^'\\\n]|\\.)*'/y)
    if (single !== undefined) return single.slice(1, -1).replaceAll(/\\(['\\])/g, '$1')
    const double = this.#take(/"(?:[^"\\#\n]|\\.|#(?![{$@]))*"/y)
    if (double !== undefined)
      return double.slice(1, -1).replaceAll(/\\(.)/g, (_, letter: string) => ESCAPES[letter] ?? letter)
    const word = this.#take(/(?:true|false|nil)\b/y)
    if (word === undefined) throw new NotLiteral()
    return word === 'nil' ? null : word === 'true'
  }

  /** A trailing comma is allowed. */
  #hash(depth: number): Map<unknown, unknown> {
    const pairs = new Map<unknown, unknown>()
    while (!this.#sees(/\}/y)) {
      const line = this.#line
      const key = this.#sum(depth)
      if (this.#operator(/=>/y) === undefined) throw new NotLiteral()
      if (pairs.has(key))
        this.#note(`${this.#path}:${line}: ${JSON.stringify(key)} is repeated; the last value is used`)
      pairs.set(key, this.#sum(depth))
      this.#take(GAP)
      if (this.#operator(/,|(?=\})/y) === undefined) throw new NotLiteral()
    }
    return pairs
  }

  /** Takes a sign after which the value may go on in the next line. */
  #operator(pattern: RegExp): string | undefined {
    this.#take(BLANKS)
    const sign = this.#take(pattern)
    if (sign !== undefined) this.#take(GAP)
    return sign
  }

  /** Takes a sign in this line. */
  #sees(pattern: RegExp): boolean {
    this.#take(BLANKS)
    return this.#take(pattern) !== undefined
  }

  #take(pattern: RegExp): string | undefined {
    pattern.lastIndex = this.#at
    const found = pattern.exec(this.#text)?.[0]
    if (found === undefined) return undefined
    this.#at += found.length
    this.#line += found.split('\n').length - 1
    return found
  }

  #error(message: string): UserError {
    return new UserError(`${this.#path}:${this.#line}: ${message}`)
  }
}

/** Arithmetic is read for whole numbers only. */
function whole(value: unknown): number {
  if (typeof value === 'number' && Number.isSafeInteger(value)) return value
  throw new NotLiteral()
}
