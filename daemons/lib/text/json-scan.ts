import { Pieces } from './pieces.ts'

/** Far more than any schema has. */
const DEPTH_MAX = 64
/** A key becomes a part of the path of each value below it, and of messages. */
const KEY_LENGTH_MAX = 4096
/** `SHOWN_MAX` limits how much of the offending text a message shows. */
const SHOWN_MAX = 20

const NUMBER = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?/y
const WORD = /[A-Za-z0-9_$.+-]+/y
const ESCAPES: Readonly<Record<string, string>> = {
  '"': '"',
  '\\': '\\',
  '/': '/',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
}

/** Where a key or a value stands. Lines and columns count from 1. */
export interface Place {
  /** Such as `storage.files[0]`. */
  path: string
  line: number
  column: number
}

/** A key of an object, with its place and its value. */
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

/** `NotJson` says where and why a text is no JSON. */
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
  readonly #builder: Builder<V>
  readonly #valuesMax: number
  #at = 0
  #line = 1
  /** The offset of the current line's first character. */
  #lineStart = 0
  #values = 0

  constructor(text: string, builder: Builder<V>, valuesMax: number) {
    this.#text = text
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
    NUMBER.lastIndex = this.#at
    const number = NUMBER.exec(this.#text)?.[0]
    const word = this.#word()
    if (number !== undefined && number.length >= word.length) {
      this.#at += number.length
      return this.#builder.scalar(number, false, origin)
    }
    this.#at += word.length
    if (word === 'true' || word === 'false' || word === 'null')
      return this.#builder.scalar(word, false, origin)
    this.#at -= word.length
    return this.#fail(this.#noValue(number !== undefined || /^[-+.]?\d/.test(word)))
  }

  #noValue(isNumber: boolean): string {
    const shown = this.#shown()
    if (isNumber) return `${shown} is no number of JSON`
    const first = this.#text[this.#at]
    if (first === "'") return 'strings are in double quotes, not in single ones'
    if (first === '}' || first === ']') return `a value is missing before ${shown}`
    if (this.#isComment()) return 'JSON has no comments'
    return `a value is wanted, not ${shown}`
  }

  #entries(path: string, depth: number): Member<V>[] {
    const entries = new Map<string, Member<V>>()
    this.#at++
    this.#space()
    if (this.#take('}')) return []
    for (;;) {
      if (this.#text[this.#at] !== '"') this.#fail(this.#noKey())
      const place = this.#origin('')
      const key = this.#string()
      if (key.length > KEY_LENGTH_MAX)
        throw new NotJson(`a key is longer than ${KEY_LENGTH_MAX} characters`, place.line, place.column)
      const inner = path === '' ? key : `${path}.${key}`
      const origin = { ...place, path: inner }
      this.#space()
      if (!this.#take(':'))
        this.#fail(`a colon is wanted behind the key "${printable(key)}", not ${this.#shown()}`)
      this.#space()
      const value = this.#value(inner, depth + 1)
      const before = entries.get(key)
      if (before === undefined) entries.set(key, { key, origin, value })
      else this.#builder.repeated(printable(key), before.origin, origin)
      this.#space()
      if (this.#take('}')) return [...entries.values()]
      if (!this.#take(',')) this.#fail(`a comma or } is wanted, not ${this.#shown()}`)
      this.#space()
      if (this.#text[this.#at] === '}') this.#fail('no comma may stand before }')
    }
  }

  #noKey(): string {
    if (this.#text[this.#at] === "'") return 'keys are in double quotes, not in single ones'
    if (this.#isComment()) return 'JSON has no comments'
    return `a key in double quotes is wanted, not ${this.#shown()}`
  }

  #items(path: string, depth: number): V[] {
    const items: V[] = []
    this.#at++
    this.#space()
    if (this.#take(']')) return items
    for (;;) {
      items.push(this.#value(`${path}[${items.length}]`, depth + 1))
      this.#space()
      if (this.#take(']')) return items
      if (!this.#take(',')) this.#fail(`a comma or ] is wanted, not ${this.#shown()}`)
      this.#space()
      if (this.#text[this.#at] === ']') this.#fail('no comma may stand before ]')
    }
  }

  #string(): string {
    const open = this.#at
    let escaped: Pieces | undefined
    let from = ++this.#at
    for (;;) {
      const code = this.#text.charCodeAt(this.#at)
      // Past the end the code is NaN, which fails every comparison.
      if (Number.isNaN(code) || code < 0x20) {
        if (!Number.isNaN(code) && code !== 0x0a && code !== 0x0d)
          this.#fail(`a control character stands in a string: write \\u${hex(code)}`)
        this.#at = open
        this.#fail('the string does not end in its line')
      }
      if (code === 0x22) {
        const last = this.#text.slice(from, this.#at++)
        escaped?.add(last)
        return escaped?.text() ?? last
      }
      if (code === 0x5c) {
        escaped ??= new Pieces()
        escaped.add(this.#text.slice(from, this.#at))
        escaped.add(this.#escape())
        from = this.#at
      } else this.#at++
    }
  }

  #escape(): string {
    const letter = this.#text[this.#at + 1] ?? ''
    if (letter === 'u') {
      const digits = this.#text.slice(this.#at + 2, this.#at + 6)
      if (!/^[0-9a-fA-F]{4}$/.test(digits)) this.#fail('\\u is followed by four hexadecimal digits')
      this.#at += 6
      return String.fromCharCode(Number.parseInt(digits, 16))
    }
    const character = Object.hasOwn(ESCAPES, letter) ? ESCAPES[letter] : undefined
    if (character === undefined)
      return this.#fail(`\\${printable(letter)} means nothing in a string; a backslash is written \\\\`)
    this.#at += 2
    return character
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

  #take(character: string): boolean {
    if (this.#text[this.#at] !== character) return false
    this.#at++
    return true
  }

  #word(): string {
    WORD.lastIndex = this.#at
    return WORD.exec(this.#text)?.[0] ?? ''
  }

  #isComment(): boolean {
    return /^(#|\/\/|\/\*)/.test(this.#text.slice(this.#at, this.#at + 2))
  }

  #shown(): string {
    if (this.#at >= this.#text.length) return 'the end'
    const word = this.#word().slice(0, SHOWN_MAX) || String.fromCodePoint(this.#text.codePointAt(this.#at)!)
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
  return text.replaceAll(/[^\x20-\x7e]/gu, letter => `\\u${hex(letter.codePointAt(0)!)}`)
}

function hex(code: number): string {
  return code.toString(16).padStart(4, '0')
}
