import { UserError } from '../errors.ts'
import { placeOf, replaceEach } from './pieces.ts'

/** Text without marks of its encoding, each line ended by `\n`. */
export interface Text {
  text: string
}

/** `NoText` says in one line why bytes are not text, and how to fix that. */
export interface NoText {
  problem: string
  /** The line of the first invalid byte, counted from 1. */
  line: number
  /** From 1 on. */
  column: number
}

const BYTE_ORDER_MARKS: readonly { bytes: readonly number[]; encoding: string }[] = [
  // Before UTF-16, whose mark begins like it.
  { bytes: [0xff, 0xfe, 0, 0], encoding: 'utf-32' },
  { bytes: [0, 0, 0xfe, 0xff], encoding: 'utf-32' },
  { bytes: [0xff, 0xfe], encoding: 'utf-16le' },
  { bytes: [0xfe, 0xff], encoding: 'utf-16be' },
]
const NUL = 'is not text: it has a NUL character'
const REPLACEMENT = '\ufffd'
/** `REPLACEMENT_BYTES` encodes U+FFFD, TextDecoder's substitute for invalid bytes, which a text may also contain. */
const REPLACEMENT_BYTES = Buffer.from(REPLACEMENT)

/**
 * Reads what a person has written, whichever editor or system saved it: UTF-8 and UTF-16, with a byte-order mark or
 * without; lines ended as on Linux, Windows or old Macs. Text in an older code page is rejected with its line number:
 * several pages fit the same bytes, and a wrong guess would go unseen.
 */
export function decodeText(bytes: Uint8Array): Text | NoText {
  const encoding = encodingOf(bytes)
  if (encoding === 'utf-32') return { problem: 'is UTF-32: save it as UTF-8', line: 1, column: 1 }
  let text: string
  try {
    text = new TextDecoder(encoding, { fatal: true }).decode(bytes)
  } catch {
    if (encoding === 'utf-8') return describeForeign(bytes)
    return { problem: 'is damaged UTF-16: save it as UTF-8', line: 1, column: 1 }
  }
  // `copy a+b c` of Windows leaves a Ctrl-Z at the end, as DOS did.
  text = withNewlines(text.replace(/\x1a$/, ''))
  const nul = text.indexOf('\0')
  if (nul === -1) return { text }
  return { problem: NUL, ...placeOf(text, nul) }
}

/**
 * `textOf` works like `decodeText`, for a file that must be text.
 *
 * @param place name of the file, for the message
 * @throws UserError that names the file and the line
 */
export function textOf(bytes: Uint8Array, place: string): string {
  const decoded = decodeText(bytes)
  if ('text' in decoded) return decoded.text
  throw new UserError(`${place}: line ${decoded.line}: ${decoded.problem}`)
}

/** `encodingOf` goes by the first character if there is no byte-order mark, since configurations begin with ASCII. */
function encodingOf(bytes: Uint8Array): string {
  const marked = BYTE_ORDER_MARKS.find(mark => mark.bytes.every((byte, index) => bytes[index] === byte))
  if (marked !== undefined) return marked.encoding
  if (bytes.length < 2 || bytes.length % 2 === 1) return 'utf-8'
  const [first, second] = bytes as Uint8Array & [number, number]
  if (isAscii(first) && second === 0) return 'utf-16le'
  return first === 0 && isAscii(second) ? 'utf-16be' : 'utf-8'
}

function isAscii(byte: number): boolean {
  return byte > 0 && byte < 0x80
}

/** `withNewlines` normalizes line ends, and drops the byte-order marks that concatenation leaves at line starts. */
function withNewlines(text: string): string {
  // The look-behind keeps a long run of returns from being tried at each of them.
  const lines = replaceEach(text, text.includes('\n') ? /(?<!\r)\r+(?:\n|$)/g : /\r/g, '\n')
  return replaceEach(lines, /^\ufeff+/gm, '')
}

/** `describeForeign` locates the first byte that is not UTF-8. */
function describeForeign(bytes: Uint8Array): NoText {
  const source = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const nul = source.indexOf(0)
  if (nul !== -1) return { problem: NUL, ...placeOf(source.toString('latin1', 0, nul), nul) }
  const text = new TextDecoder('utf-8', { ignoreBOM: true }).decode(source)
  let offset = 0
  let from = 0
  for (let at = text.indexOf(REPLACEMENT); at !== -1; at = text.indexOf(REPLACEMENT, at + 1)) {
    offset += Buffer.byteLength(text.slice(from, at))
    from = at
    if (REPLACEMENT_BYTES.every((byte, index) => source[offset + index] === byte)) continue
    return { problem: foreign(source[offset]!), ...placeOf(text, at) }
  }
  throw new Error('bytes that are not UTF-8 have a first one')
}

function foreign(byte: number): string {
  const hex = byte.toString(16).toUpperCase().padStart(2, '0')
  const letter = new TextDecoder('windows-1252').decode(Uint8Array.of(byte))
  const shown = /^[\p{L}\p{P}\p{S}]$/u.test(letter) ? ` ('${letter}' in Windows-1252)` : ''
  return `is not UTF-8 but an older code page: byte ${hex}${shown}; save it as UTF-8`
}
