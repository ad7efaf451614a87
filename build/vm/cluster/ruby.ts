import { UserError } from '#lib/errors.ts'
import type { Setting } from './config.ts'

/**
 * `TOKEN_BLOCK` starts the block in coreos-vagrant's sample that puts a fresh discovery token into the user-data. It is
 * the only code in most files. The parser reports it as a setting with this name.
 */
export const TOKEN_BLOCK = "if File.exist?('user-data')"
const BLOCK_START = /^if\s+File\.exists?\?\s*\(?\s*['"][^'"]*user-data/
/** The most lines that a multi-line hash may span. */
const VALUE_LINES_MAX = 1000

/** A value that is no literal: it is refused where it is needed. */
export class Expression {}

/**
 * The assignments of a config.rb: `$name = literal`, where a literal is a number, a text in quotes, true, false, nil,
 * or a hash of such (`{8080 => 80}`). Comments and empty lines are skipped. Anything else is Ruby, and refused by its
 * line: half a program does something else than the whole.
 *
 * @throws UserError
 */
export function parseRuby(text: string, path: string): Setting[] {
  const settings: Setting[] = []
  const lines = text.split('\n')
  for (let index = 0; index < lines.length; index++) {
    const line = index + 1
    const code = lines[index]!.trim()
    if (code === '' || code.startsWith('#')) continue
    if (BLOCK_START.test(code)) {
      const length = lines.slice(index).findIndex(inner => /^end\b/.test(inner))
      if (length === -1) throw notPlain(path, line)
      settings.push({ name: TOKEN_BLOCK, value: new Expression(), line })
      index += length
      continue
    }
    const found = /^\$([a-z_]+)\s*=\s*(.*)$/.exec(code)
    if (found === null) throw notPlain(path, line)
    let source = found[2]!
    while (isOpen(source) && index + 1 < lines.length && index - line < VALUE_LINES_MAX)
      source += ` ${lines[++index]!.replace(/^\s*#.*/, '').trim()}`
    settings.push({ name: found[1]!, value: new Literals(source).read(), line })
  }
  return settings
}

/** Returns the error for a line that is Ruby code rather than a plain value. */
export function notPlain(path: string, line: number): UserError {
  return new UserError(
    `${path}:${line}: only lines such as $num_instances=3 are understood, not Ruby in general`,
    'put such lines into a file of their own',
  )
}

/** `isOpen` tells whether a hash goes on in the next line. */
function isOpen(source: string): boolean {
  return source.startsWith('{') && !/\}\s*(#.*)?$/.test(source)
}

class Literals {
  #rest: string

  constructor(text: string) {
    this.#rest = text
  }

  /** The value, when nothing follows but a comment. */
  read(): unknown {
    const value = this.#value()
    return this.#rest === '' || this.#rest.startsWith('#') ? value : new Expression()
  }

  #value(): unknown {
    if (this.#take(/^\{/) !== undefined) return this.#hash()
    const number = this.#take(/^\d[\d_]*(?![\w.])/)
    if (number !== undefined) return Number(number.replaceAll('_', ''))
    const single = this.#take(/^'(?:[^'\\]|\\.)*'/)
    if (single !== undefined) return single.slice(1, -1).replaceAll(/\\(['\\])/g, '$1')
    const double = this.#take(/^"(?:[^"\\#]|\\.|#(?!\{))*"/)
    if (double !== undefined) return double.slice(1, -1).replaceAll(/\\(.)/g, '$1')
    const word = this.#take(/^(true|false|nil)(?!\w)/)
    if (word !== undefined) return word === 'nil' ? null : word === 'true'
    this.#rest = '?'
    return new Expression()
  }

  /** A trailing comma is allowed. */
  #hash(): unknown {
    const pairs = new Map<unknown, unknown>()
    while (this.#take(/^,?\s*\}/) === undefined) {
      if (pairs.size > 0 && this.#take(/^,/) === undefined) return this.#fail()
      const key = this.#value()
      if (this.#take(/^=>/) === undefined) return this.#fail()
      const value = this.#value()
      if (value instanceof Expression) return value
      pairs.set(key, value)
    }
    return pairs
  }

  #fail(): Expression {
    this.#rest = '?'
    return new Expression()
  }

  #take(pattern: RegExp): string | undefined {
    const found = pattern.exec(this.#rest)?.[0]
    if (found === undefined) return undefined
    this.#rest = this.#rest.slice(found.length).trimStart()
    return found
  }
}
