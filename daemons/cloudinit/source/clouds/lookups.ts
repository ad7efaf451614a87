import { UserError } from '#lib/errors.ts'
import { decodeContent } from '../../cloudconfig/decode.ts'
import { readDocument, type Value } from '../../cloudconfig/document.ts'
import { isNothing } from '../../cloudconfig/scalar.ts'
import type { Lookup, Question, Session } from './cloud.ts'

/** Several lookups read the same answer, which is parsed once. */
const PARSED = new WeakMap<Uint8Array, Value>()

/** The question for something that a machine need not have. */
export function optional(path: string): Question {
  return { path, isOptional: true }
}

function questionOf(place: string | Question): Question {
  return typeof place === 'string' ? { path: place } : place
}

/** Returns an answer as trimmed text. */
export async function askText(session: Session, place: string | Question): Promise<string> {
  return new TextDecoder().decode(await session.ask(questionOf(place))).trim()
}

/** Returns an answer in JSON or YAML, or undefined if an optional one is absent. */
export async function askDocument(session: Session, place: string | Question): Promise<Value | undefined> {
  const question = questionOf(place)
  const bytes = await session.ask(question)
  if (PARSED.has(bytes) || (bytes.length === 0 && question.isOptional)) return PARSED.get(bytes)
  const { value, findings } = readDocument(new TextDecoder().decode(bytes))
  // The parser's message is left out, since it may quote the user data.
  if (value === undefined || value.kind === 'text' || findings.some(({ severity }) => severity === 'error'))
    throw new UserError(`${question.path}: the answer is not a JSON or YAML document`)
  PARSED.set(bytes, value)
  return value
}

/** `select` follows keys and indexes that are joined by dots, such as `users.*.0`. A `*` stands for all of them. */
export function select(value: Value | undefined, selector: string): Value[] {
  let values = value === undefined ? [] : [value]
  for (const step of selector.split('.'))
    values = values.flatMap(one => {
      if (one.kind === 'text') return []
      if (one.kind === 'list') return one.items.filter((_, index) => step === '*' || step === `${index}`)
      return one.entries.filter(({ name }) => step === '*' || step === name).map(entry => entry.value)
    })
  return values.filter(one => !isNothing(one))
}

/** Like `select`, for scalars. */
export function selectTexts(value: Value | undefined, selector: string): string[] {
  return select(value, selector).flatMap(one => (one.kind === 'text' ? [one.text] : []))
}

/** Looks up scalars of a document. */
export function field(place: string | Question, ...selectors: string[]): Lookup {
  return async session => {
    const document = await askDocument(session, place)
    return selectors.flatMap(selector => selectTexts(document, selector))
  }
}

/** Looks up an answer in plain text. */
export function text(place: string | Question): Lookup {
  return async session => [await askText(session, place)].filter(Boolean)
}

/** Looks up user data, which is optional unless `more` says otherwise. */
export function data(path: string, more: Partial<Question> = {}): Lookup<Uint8Array> {
  return session => session.ask({ path, isOptional: true, isLarge: true, ...more })
}

/** Decodes user data. */
export function base64(lookup: Lookup<Uint8Array>): Lookup<Uint8Array> {
  return async session => {
    const encoded = new TextDecoder().decode(await lookup(session))
    const bytes = decodeContent(encoded, 'base64', encoded.length)
    if (bytes === undefined) throw new UserError('the user data is not valid base64')
    return bytes
  }
}

/** Uses the second lookup if the first finds nothing. */
export function either<Result extends { length: number }>(
  first: Lookup<Result>,
  second: Lookup<Result>,
): Lookup<Result> {
  return async session => {
    const result = await first(session)
    return result.length > 0 ? result : await second(session)
  }
}
