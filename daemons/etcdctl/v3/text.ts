import { formatDuration } from '#lib/cli/duration.ts'
import { quote } from '#lib/cli/quote.ts'
import { textOf } from '#lib/etcd/v3/keys.ts'

const UTF8_BYTES_MAX = 4

/** `hexOf` writes each byte as `\xNN`. */
export function hexOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex').replaceAll(/../g, '\\x$&')
}

/** `quoteBytes` is Go's `%q`, which keeps bytes that are not UTF-8 as escapes. */
export function quoteBytes(bytes: Uint8Array): string {
  if (isUtf8(bytes)) return quote(textOf(bytes))
  let text = ''
  for (let at = 0; at < bytes.length;) {
    let size = 1
    while (size <= UTF8_BYTES_MAX && !isUtf8(bytes.subarray(at, at + size))) size++
    const isChar = size <= UTF8_BYTES_MAX
    const piece = bytes.subarray(at, at + (isChar ? size : 1))
    text += isChar ? quote(textOf(piece)).slice(1, -1) : hexOf(piece)
    at += piece.length
  }
  return `"${text}"`
}

function isUtf8(bytes: Uint8Array): boolean {
  return Buffer.from(textOf(bytes)).equals(bytes)
}

const ESCAPE = /\\(?:x([\da-fA-F]{2})|([0-3][0-7]{2})|u([\da-fA-F]{4})|U([\da-fA-F]{8})|(.))/gs
const ESCAPED = new Map([...'abfnrtv\\"'].map((letter, at) => [letter, '\x07\b\f\n\r\t\v\\"'[at]!]))

/**
 * `unquote` reads a string of Go in double quotes or backquotes. Both it and the result have one character for each byte.
 *
 * @throws SyntaxError for an unknown escape
 */
export function unquote(quoted: string): string {
  const body = quoted.slice(1, -1)
  if (!quoted.startsWith('"')) return body
  return body.replaceAll(ESCAPE, (all, hex, octal, short, long, letter) => {
    if (hex ?? octal) return String.fromCharCode(Number.parseInt(hex ?? octal, hex ? 16 : 8))
    const point = Number.parseInt(short ?? long, 16)
    if (point <= 0x10ffff) return Buffer.from(String.fromCodePoint(point)).toString('latin1')
    const char = ESCAPED.get(letter)
    if (char === undefined) throw new SyntaxError(`invalid escape ${all}`)
    return char
  })
}

/**
 * `splitLine` cuts a line of `txn` or `watch -i` into words. Double quotes take Go's escapes, and single quotes none.
 *
 * @throws SyntaxError for a quote that is not closed
 */
export function splitLine(line: string): string[] {
  const words = line.match(/"(?:[^"\\]|\\.)*"|'[^']*'|[^ \t\r]+/gs) ?? []
  return words.map(word => {
    if (!/^["']/.test(word)) return word
    if (word.length < 2 || word.at(-1) !== word[0]) throw new SyntaxError('a quote is not closed')
    return unquote(word)
  })
}

/** `fromLatin1` returns the bytes of a string that has one character for each. */
export function fromLatin1(text: string): Buffer {
  return Buffer.from(text, 'latin1')
}

/** `linesOf` yields the complete lines of an input without blanks around them, with one character for each byte. */
export async function* linesOf(input: AsyncIterable<Uint8Array>): AsyncGenerator<string> {
  let rest = ''
  for await (const chunk of input) {
    const lines = Buffer.from(chunk).toString('latin1').split('\n')
    lines[0] = rest + lines[0]
    rest = lines.pop()!
    for (const line of lines) yield trimBlanks(line)
  }
  if (rest !== '') yield trimBlanks(rest)
}

/** `trim` would also take the byte 0xa0, with which a character of UTF-8 may end. */
function trimBlanks(line: string): string {
  let end = line.length
  while (end > 0 && ' \t\r'.includes(line[end - 1]!)) end--
  return line.slice(0, end).replace(/^[ \t]+/, '')
}

/** `parseInteger` reads 64 bits as Go's strconv does. @throws SyntaxError with its message */
export function parseInteger(text: string, base: 10 | 16, kind: 'Int' | 'Uint' = 'Int'): bigint {
  const wrong = (why: string) => new SyntaxError(`strconv.Parse${kind}: parsing ${quote(text)}: ${why}`)
  const [, sign, digits] = (base === 16 ? /^([+-]?)([\da-f]+)$/i : /^([+-]?)(\d+)$/).exec(text) ?? []
  if (digits === undefined || (kind === 'Uint' && sign !== '')) throw wrong('invalid syntax')
  const value = BigInt(base === 16 ? `0x${digits}` : digits) * (sign === '-' ? -1n : 1n)
  if ((kind === 'Int' ? BigInt.asIntN(64, value) : BigInt.asUintN(64, value)) !== value)
    throw wrong('value out of range')
  return value
}

/** `sizeOf` writes a number of bytes in powers of 1000: `20 kB`, `2.1 GB`. */
export function sizeOf(bytes: bigint): string {
  if (bytes < 10n) return `${bytes} B`
  const power = Math.floor((String(bytes).length - 1) / 3)
  const value = Math.round((Number(bytes) / 1000 ** power) * 10) / 10
  // Go rounds a half to the even number.
  const whole = value % 2 === 0.5 ? Math.floor(value) : Math.round(value)
  return `${value < 10 ? value.toFixed(1) : whole} ${['B', 'kB', 'MB', 'GB', 'TB', 'PB', 'EB'][power]}`
}

/** `durationOf` writes a measured time as Go does: `1.302ms`. */
export function durationOf(ms: number): string {
  if (ms >= 1000) return formatDuration(ms)
  return ms < 1 ? `${Number((ms * 1000).toFixed(3))}µs` : `${Number(ms.toFixed(6))}ms`
}
