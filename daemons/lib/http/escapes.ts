const PERCENT = 0x25
const PLUS = 0x2b
const REPLACEMENT = '\ufffd'
/** Up to this length a loop is faster than three searches. */
const SHORT_CHARS = 40

/** Up to three characters that should be an escape. */
export class BadEscape {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }
}

/**
 * The path of a request target as it is meant: percent-decoded, UTF-8.
 *
 * @param raw one character for each byte
 * @returns undefined for an invalid escape
 */
export function decodePath(raw: string): string | undefined {
  const path = decodeEscapes(raw, false)
  return path instanceof BadEscape ? undefined : path
}

/**
 * `decodeEscapes` decodes part of a URL or form, reading escapes and raw bytes together as UTF-8. It returns ASCII text
 * without escapes unchanged, which is nearly all text.
 *
 * @param text one character for each byte
 * @param plusIsBlank as in forms and queries
 */
export function decodeEscapes(text: string, plusIsBlank: boolean): string | BadEscape {
  if (text.length > SHORT_CHARS) {
    // The engine searches several characters at a time, a loop one.
    const isPlain = !text.includes('%') && !text.includes('+') && Buffer.byteLength(text) === text.length
    return isPlain ? text : decodeFrom(text, plusIsBlank)
  }
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at)
    if (code === PERCENT || code >= 0x80 || (code === PLUS && plusIsBlank))
      return decodeFrom(text, plusIsBlank)
  }
  return text
}

function decodeFrom(text: string, plusIsBlank: boolean): string | BadEscape {
  const bytes = Buffer.allocUnsafe(text.length)
  let length = 0
  for (let at = 0; at < text.length; at++) {
    let code = text.charCodeAt(at)
    if (code === PLUS && plusIsBlank) code = 0x20
    else if (code === PERCENT) {
      const high = hexDigit(text.charCodeAt(at + 1))
      const low = hexDigit(text.charCodeAt(at + 2))
      if (high < 0 || low < 0) return new BadEscape(text.slice(at, at + 3))
      code = high * 16 + low
      at += 2
    }
    bytes[length++] = code
  }
  return decodeUtf8(bytes.subarray(0, length))
}

/** `hexDigit` returns -1 for a non-digit, including the NaN that is read past the end of a string. */
function hexDigit(code: number): number {
  if (code >= 0x30 && code <= 0x39) return code - 0x30
  if (code >= 0x41 && code <= 0x46) return code - 0x41 + 10
  if (code >= 0x61 && code <= 0x66) return code - 0x61 + 10
  return -1
}

/**
 * UTF-8 as Go reads it: every byte that belongs to no character becomes one U+FFFD. (The decoders of the web make one of
 * several such bytes.) So values that are not text are kept as the text that clients would be shown.
 */
export function decodeUtf8(bytes: Buffer): string {
  const text = bytes.toString('utf8')
  if (!text.includes(REPLACEMENT)) return text
  let out = ''
  for (let at = 0; at < bytes.length;) {
    const size = sizeOfCharacter(bytes, at)
    out += size === 0 ? REPLACEMENT : bytes.toString('utf8', at, at + size)
    at += Math.max(size, 1)
  }
  return out
}

/** Bytes of the character that begins at `at`; 0 when none does. Source: RFC 3629 §4. */
function sizeOfCharacter(bytes: Buffer, at: number): number {
  const first = bytes[at]!
  if (first < 0x80) return 1
  if (first < 0xc2 || first > 0xf4) return 0
  const size = first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4
  let low = 0x80
  let high = 0xbf
  if (first === 0xe0) low = 0xa0
  else if (first === 0xed) high = 0x9f
  else if (first === 0xf0) low = 0x90
  else if (first === 0xf4) high = 0x8f
  for (let place = at + 1; place < at + size; place++) {
    const byte = bytes[place] ?? 0
    if (byte < low || byte > high) return 0
    low = 0x80
    high = 0xbf
  }
  return size
}
