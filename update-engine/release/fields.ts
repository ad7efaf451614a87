import { UserError } from '#lib/errors.ts'
import { isObject } from '#lib/object.ts'
import { printable } from '#lib/printable.ts'
import { nearest } from '#lib/text/nearest.ts'

/** 64 hex digits, as SHA-256 is written. */
export const SHA256 = /^[0-9a-f]{64}$/
/** A file beside its document: one component of a path. */
export const FILE_NAME = /^(?!\.{1,2}$)[A-Za-z0-9._-]{1,100}$/
const TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{1,9})?Z$/

const UNKNOWN_MAX = 5
const SHOWN_MAX = 64

/** Names the keys that are not known, each with the one that was probably meant. Undefined if all are known. */
export function describeUnknown(
  kind: string,
  names: readonly string[],
  known: readonly string[],
): string | undefined {
  const unknown = names.filter(name => !known.includes(name))
  if (unknown.length === 0) return undefined
  const first = unknown.slice(0, UNKNOWN_MAX).map(name => ({ name, meant: nearest(name, known) }))
  const shown = first.map(
    ({ name, meant }) =>
      `"${printable(name.slice(0, SHOWN_MAX))}"${meant ? ` (did you mean "${meant}"?)` : ''}`,
  )
  const more = unknown.length > UNKNOWN_MAX ? ` and ${unknown.length - UNKNOWN_MAX} more` : ''
  const choice = first.every(({ meant }) => meant) ? '' : `; expected ${known.join(', ') || 'none'}`
  return `unknown ${kind}${unknown.length > 1 ? 's' : ''} ${shown.join(', ')}${more}${choice}`
}

/**
 * `Fields` reads an object's members and names an invalid one in its error. It ignores unknown members, as a later
 * release may add some to a signed document, unless `only` is called.
 */
export class Fields {
  readonly #value: Record<string, unknown>
  readonly #where: string

  /** @param where names the object in messages: `release document`, `release document: root` */
  constructor(value: unknown, where: string) {
    if (!isObject(value)) throw new UserError(`${where} must be an object`)
    this.#value = value
    this.#where = where
  }

  has(name: string): boolean {
    return Object.hasOwn(this.#value, name)
  }

  names(): string[] {
    return Object.keys(this.#value)
  }

  /** Refuses unknown members, for an object that a person wrote. */
  only(known: readonly string[]): this {
    const unknown = describeUnknown('key', this.names(), known)
    if (unknown !== undefined) throw this.error(unknown)
    return this
  }

  /** An error that names this object. */
  error(message: string): UserError {
    return new UserError(`${this.#where}: ${message}`)
  }

  word<T extends string>(name: string, words: readonly T[]): T {
    const value = this.#get(name)
    const word = words.find(word => word === value)
    if (word === undefined) throw this.#wrong(name, `one of ${words.join(', ')}`)
    return word
  }

  number(name: string, min: number, max: number): number {
    const value = this.#get(name)
    if (typeof value !== 'number' || !(value >= min && value <= max))
      throw this.#wrong(name, `a number from ${min} to ${max}`)
    return value
  }

  text(name: string, form: RegExp, meaning: string): string {
    const value = this.#get(name)
    if (typeof value !== 'string' || !form.test(value)) throw this.#wrong(name, meaning)
    return value
  }

  integer(name: string, min: number, max = Number.MAX_SAFE_INTEGER): number {
    const value = this.#get(name)
    if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < min || value > max)
      throw this.#wrong(name, `a whole number from ${min} to ${max}`)
    return value
  }

  truth(name: string): boolean {
    const value = this.#get(name)
    if (typeof value !== 'boolean') throw this.#wrong(name, 'true or false')
    return value
  }

  /** A time in UTC, as text that `Date.parse` reads. */
  time(name: string): string {
    const text = this.text(name, TIME, 'a time in UTC, as 2026-12-18T17:00:00Z')
    if (Number.isNaN(Date.parse(text))) throw this.#wrong(name, 'a valid date and time')
    return text
  }

  object(name: string): Fields {
    return new Fields(this.#get(name), `${this.#where}: ${printable(name)}`)
  }

  list<T>(name: string, countMax: number, read: (item: unknown, where: string) => T): T[] {
    const value = this.#get(name)
    if (!Array.isArray(value) || value.length > countMax)
      throw this.#wrong(name, `a list of at most ${countMax}`)
    return value.map((item, index) => read(item, `${this.#where}: ${name}[${index}]`))
  }

  texts(name: string, countMax: number, form: RegExp, meaning: string): string[] {
    return this.list(name, countMax, (item, where) => {
      if (typeof item !== 'string' || !form.test(item)) throw new UserError(`${where} must be ${meaning}`)
      return item
    })
  }

  #get(name: string): unknown {
    return Object.hasOwn(this.#value, name) ? this.#value[name] : undefined
  }

  #wrong(name: string, meaning: string): UserError {
    const state = this.has(name) ? 'must be' : 'is missing: it must be'
    return new UserError(`${this.#where}: ${name} ${state} ${meaning}`)
  }
}
