import { BadEscape, decodeEscapes } from '#lib/http/escapes.ts'
import { INVALID_FORM, StoreError } from './errors.ts'

export { decodePath, decodeUtf8 } from '#lib/http/escapes.ts'

/** The parameters of the keys API as they came, decoded; undefined for one that is absent. */
export class Form {
  prevIndex: string | undefined = undefined
  waitIndex: string | undefined = undefined
  recursive: string | undefined = undefined
  sorted: string | undefined = undefined
  wait: string | undefined = undefined
  dir: string | undefined = undefined
  quorum: string | undefined = undefined
  stream: string | undefined = undefined
  several: string | undefined = undefined
  prevValue: string | undefined = undefined
  noValueOnSuccess: string | undefined = undefined
  ttl: string | undefined = undefined
  prevExist: string | undefined = undefined
  refresh: string | undefined = undefined
  value: string | undefined = undefined
}

/**
 * Reads `application/x-www-form-urlencoded` text into a form. Fields that are already set are kept: the body is read
 * before the query, and of a repeated name the first counts. A bare `;` is refused: some take it for a separator, some
 * do not.
 *
 * @param text one character for each byte (latin1), so that bytes and escapes together make UTF-8
 * @returns a StoreError 210 for an invalid escape, even in unknown parameters, or a `;`
 */
export function readForm(form: Form, text: string): StoreError | undefined {
  if (text.includes(';')) return new StoreError(INVALID_FORM, 'invalid semicolon separator in query', 0)
  for (let start = 0; start < text.length;) {
    let end = text.indexOf('&', start)
    if (end < 0) end = text.length
    let equals = text.indexOf('=', start)
    if (equals < 0 || equals > end) equals = end
    if (end > start) {
      const name = decodeEscapes(text.slice(start, equals), true)
      if (name instanceof BadEscape) return refuse(name)
      const value = decodeEscapes(text.slice(equals + 1, end), true)
      if (value instanceof BadEscape) return refuse(value)
      put(form, name, value)
    }
    start = end + 1
  }
  return undefined
}

function put(form: Form, name: string, value: string): void {
  switch (name) {
    case 'value':
    case 'ttl':
    case 'dir':
    case 'prevExist':
    case 'prevIndex':
    case 'prevValue':
    case 'recursive':
    case 'sorted':
    case 'wait':
    case 'waitIndex':
    case 'stream':
    case 'several':
    case 'quorum':
    case 'refresh':
    case 'noValueOnSuccess':
      form[name] ??= value
  }
}

function refuse(bad: BadEscape): StoreError {
  return new StoreError(INVALID_FORM, `invalid URL escape ${JSON.stringify(bad.text)}`, 0)
}
