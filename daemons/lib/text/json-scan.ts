// jsonc-parser reads the strings and numbers. Its parser is not used: it takes a lone CR for a line end and needs 32
// bytes for each space. Its scanner is the one module that loads both in Node and in a bundle: the main file requires
// its parts in a way that esbuild cannot follow, and the ES modules import each other without extensions.

import type { JSONScanner } from 'jsonc-parser'
// @ts-expect-error: only the main file has type declarations.
import { createScanner } from 'jsonc-parser/lib/esm/impl/scanner.js'

/** Far more than any schema has. */
const DEPTH_MAX = 64
/** A key becomes a part of the path of each value below it, and of messages. */
const KEY_LENGTH_MAX = 4096
/** How much of the offending text a message shows. */
const SHOWN_MAX = 20

const WORD = /[A-Za-z0-9_$.+-]+/y
const COMMENT = /#|\/[/*]/y
const MANY_ESCAPES = /"(?:[^"\\]*\\.){8}/sy
/** Valid content of a string. Without the bound, a long string would overflow the stack of the regular expression. */
const CONTENT = /(?:[ !#-[\]-\uffff]+|\\["\\/bfnrt]|\\u[0-9a-fA-F]{4}){1,4096}/y

/** Where a key or a value stands. Lines and columns count from 1. */
export interface Place {
  /** Such as `storage.files[0]`. */
  path: string
  line: number
  column: number
}

export interface Member<V> {
  key: string
  origin: Place
  value: V
}

/** A `Builder` makes the caller's own values of what the scanner finds. */
export interface Builder<V> {
  /** `text` is the content of a string if `isString`, else a number, `true`, `false` or `null` as written. */
  scalar(text: string, isString: boolean, origin: Place): V
  list(items: V[], origin: Place): V
  map(members: Member<V>[], origin: Place): V
  /** A key that its object has already; the first value stays. `key` is fit for a message. */
  repeated(key: string, first: Place, second: Place): void
}

/**
 * Reads JSON (RFC 8259) and keeps the line and column of every key and value, which `JSON.parse` does not tell.
 *
 * @throws NotJson at the first syntax error, or at the value after `valuesMax`
 */
export function scanJson<V>(text: string, builder: Builder<V>, valuesMax: number): V {
  return new Reader(text, builder, valuesMax).document()
}

/** `NotJson` says where and why a text is not valid JSON. */
export class NotJson extends Error {
  readonly line: number
  readonly column: number

  constructor(message: string, line: number, column: number) {
    super(message)
    this.line = line
    this.column = column
  }
}

class Reader<V> {
  readonly #text: string
  readonly #scanner: JSONScanner
  readonly #builder: Builder<V>
  readonly #valuesMax: number
  #at = 0
  #line = 1
  /** The offset of the current line's first character. */
  #lineStart = 0
  #values = 0

  constructor(text: string, builder: Builder<V>, valuesMax: number) {
    this.#text = text
    this.#scanner = createScanner(text)
    this.#builder = builder
    this.#valuesMax = valuesMax
  }

  document(): V {
    if (this.#text.startsWith('\ufeff')) this.#at = this.#lineStart = 1
    this.#space()
    if (this.#at === this.#text.length) this.#fail('is empty: an object in braces is wanted')
    const value = this.#value('', 0)
    this.#space()
    if (this.#at < this.#text.length) this.#fail(`nothing may follow the document, but ${this.#shown()} does`)
    return value
  }

  #value(path: string, depth: number): V {
    if (depth > DEPTH_MAX) this.#fail(`is nested deeper than ${DEPTH_MAX}`)
    if (++this.#values > this.#valuesMax) this.#fail(`has more than ${this.#valuesMax} values`)
    const origin = this.#origin(path)
    switch (this.#text[this.#at]) {
      case '{':
        return this.#builder.map(this.#entries(path, depth), origin)
      case '[':
        return this.#builder.list(this.#items(path, depth), origin)
      case '"':
        return this.#builder.scalar(this.#string(), true, origin)
    }
    const word = this.#match(WORD)
    const isNumber = /^[-+.]?\d/.test(word)
    // The scanner would read 0644 as two numbers.
    const isValid = isNumber ? /^-?\d/.test(word) && this.#token() === word : /^(true|false|null)$/.test(word)
    if (!isValid) this.#fail(this.#noValue(isNumber))
    this.#at += word.length
    return this.#builder.scalar(word, false, origin)
  }

  #noValue(isNumber: boolean): string {
    const shown = this.#shown()
    if (isNumber) return `invalid number ${shown}`
    const first = this.#text[this.#at]
    if (first === "'") return 'strings are in double quotes, not in single ones'
    if (first === '}' || first === ']') return `a value is missing before ${shown}`
    if (this.#match(COMMENT)) return 'JSON has no comments'
    return `a value is wanted, not ${shown}`
  }

  #entries(path: string, depth: number): Member<V>[] {
    const entries = new Map<string, Member<V>>()
    for (let more = this.#open('}'); more; more = this.#next('}')) {
      if (this.#text[this.#at] !== '"') this.#fail(this.#noKey())
      const place = this.#origin('')
      const key = this.#string()
      if (key.length > KEY_LENGTH_MAX)
        throw new NotJson(`a key is longer than ${KEY_LENGTH_MAX} characters`, place.line, place.column)
      const origin = { ...place, path: path === '' ? key : `${path}.${key}` }
      if (!this.#take(':'))
        this.#fail(`a colon is wanted behind the key "${printable(key)}", not ${this.#shown()}`)
      const value = this.#value(origin.path, depth + 1)
      const before = entries.get(key)
      if (before === undefined) entries.set(key, { key, origin, value })
      else this.#builder.repeated(printable(key), before.origin, origin)
    }
    return [...entries.values()]
  }

  #noKey(): string {
    if (this.#text[this.#at] === "'") return 'keys are in double quotes, not in single ones'
    if (this.#match(COMMENT)) return 'JSON has no comments'
    return `a key in double quotes is wanted, not ${this.#shown()}`
  }

  #items(path: string, depth: number): V[] {
    const items: V[] = []
    for (let more = this.#open(']'); more; more = this.#next(']'))
      items.push(this.#value(`${path}[${items.length}]`, depth + 1))
    return items
  }

  /** Enters an object or a list, and tells whether it has content. */
  #open(close: string): boolean {
    this.#at++
    return !this.#take(close)
  }

  /** Skips the comma or the closing bracket, and tells whether more follows. */
  #next(close: string): boolean {
    if (this.#take(close)) return false
    if (!this.#take(',')) this.#fail(`a comma or ${close} is wanted, not ${this.#shown()}`)
    if (this.#text[this.#at] === close) this.#fail(`no comma may stand before ${close}`)
    return true
  }

  /** The value of the string or number at the current offset; undefined if it is invalid. */
  #token(): string | undefined {
    this.#scanner.setPosition(this.#at)
    this.#scanner.scan()
    return this.#scanner.getTokenError() ? undefined : this.#scanner.getTokenValue()
  }

  #string(): string {
    // The scanner takes up to 64 bytes for each escape, and does not say where in a string a mistake is.
    const value = this.#match(MANY_ESCAPES) ? undefined : this.#token()
    if (value !== undefined) {
      this.#at = this.#scanner.getPosition()
      return value
    }
    const open = this.#at
    for (let valid = '"'; valid !== ''; valid = this.#match(CONTENT)) this.#at += valid.length
    const [stop = '\n', letter = ''] = [this.#text[this.#at], this.#text[this.#at + 1]]
    if (stop === '"') return JSON.parse(this.#text.slice(open, ++this.#at))
    if (stop === '\\' && letter === 'u') this.#fail('\\u is followed by four hexadecimal digits')
    if (stop === '\\')
      this.#fail(`\\${printable(letter)} means nothing in a string; a backslash is written \\\\`)
    if (stop !== '\n' && stop !== '\r')
      this.#fail(`a control character stands in a string: write ${printable(stop)}`)
    this.#at = open
    return this.#fail('the string does not end in its line')
  }

  #space(): void {
    for (;;) {
      const code = this.#text.charCodeAt(this.#at)
      if (code === 0x0a) {
        this.#line++
        this.#lineStart = this.#at + 1
      } else if (code !== 0x20 && code !== 0x09 && code !== 0x0d) return
      this.#at++
    }
  }

  /** Skips `character` if it comes next, and the white space around it. */
  #take(character: string): boolean {
    this.#space()
    if (this.#text[this.#at] !== character) return false
    this.#at++
    this.#space()
    return true
  }

  #match(sticky: RegExp): string {
    sticky.lastIndex = this.#at
    return sticky.exec(this.#text)?.[0] ?? ''
  }

  #shown(): string {
    if (this.#at >= this.#text.length) return 'the end'
    const word =
      this.#match(WORD).slice(0, SHOWN_MAX) || String.fromCodePoint(this.#text.codePointAt(this.#at)!)
    return `'${printable(word)}'`
  }

  #origin(path: string): Place {
    return { path, line: this.#line, column: this.#at - this.#lineStart + 1 }
  }

  #fail(message: string): never {
    throw new NotJson(message, this.#line, this.#at - this.#lineStart + 1)
  }
}

function printable(text: string): string {
  return text.replaceAll(
    /[^\x20-\x7e]/gu,
    letter => `\\u${letter.codePointAt(0)!.toString(16).padStart(4, '0')}`,
  )
}
