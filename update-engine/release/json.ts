import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'

/** Documents and envelopes are small, so anything longer is rejected. */
export const DOCUMENT_BYTES_MAX = 256 * 1024
const DEPTH_MAX = 16

/**
 * `parseStrict` parses JSON that is signed, or claims to be. It requires UTF-8, limits size and depth, and rejects
 * duplicate members, because two parsers could each pick a different one.
 *
 * @param what names the document in messages
 * @throws UserError
 */
export function parseStrict(bytes: Uint8Array, what: string): unknown {
  if (bytes.length > DOCUMENT_BYTES_MAX)
    throw new UserError(`${what} has ${bytes.length} bytes; the limit is ${DOCUMENT_BYTES_MAX}`)
  let text: string
  try {
    text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes)
  } catch {
    throw new UserError(`${what} is not UTF-8`)
  }
  checkStructure(text, what)
  try {
    return JSON.parse(text)
  } catch (error) {
    throw new UserError(`${what} is not valid JSON: ${printable((error as Error).message)}`)
  }
}

/** The closing quote is optional: a string without one would be scanned again from each quote in it. */
const TOKEN = /"(?:[^"\\]|\\.)*"?|[{}[\],]/gs

/** `checkStructure` rejects deep nesting and duplicate members before the text is parsed. */
function checkStructure(text: string, what: string): void {
  const open: (Set<string> | undefined)[] = []
  let isName = false
  for (const [token] of text.matchAll(TOKEN)) {
    if (token === '{' || token === '[') {
      open.push(token === '{' ? new Set() : undefined)
      if (open.length > DEPTH_MAX) throw new UserError(`${what} is nested deeper than ${DEPTH_MAX} levels`)
      isName = token === '{'
    } else if (token === '}' || token === ']') {
      open.pop()
      isName = false
    } else if (token === ',') {
      isName = open.at(-1) !== undefined
    } else if (isName) {
      addName(open.at(-1), token, what)
      isName = false
    }
  }
}

function addName(names: Set<string> | undefined, token: string, what: string): void {
  let name = token
  try {
    name = JSON.parse(token) // "a" and "\u0061" are one name
  } catch {
    // The parser will say what is wrong with it.
  }
  if (names?.has(name)) throw new UserError(`${what} has the member ${printable(token)} twice`)
  names?.add(name)
}
