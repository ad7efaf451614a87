import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'

/** 64 hex digits, as SHA-256 is written. */
export const SHA256 = /^[0-9a-f]{64}$/
/** A file beside its document: one component of a path. */
export const FILE_NAME = /^(?!\.{1,2}$)[A-Za-z0-9._-]{1,100}$/
const TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{1,9})?Z$/

/** `Fields` reads an object's members and names an invalid one in its error. It ignores unknown members. */
export class Fields {
  readonly #value: Record<string, unknown>
  readonly #where: string

  /** @param where names the object in messages: `release document`, `release document: root` */
  constructor(value: unknown, where: string) {
    if (typeof value !== 'object' || value === null || Array.isArray(value))
      throw new UserError(`${where} must be an object`)
    this.#value = value as Record<string, unknown>
    this.#where = where
  }

  has(name: string): boolean {
    return Object.hasOwn(this.#value, name)
  }

  names(): string[] {
    return Object.keys(this.#value)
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
    if (Number.isNaN(Date.parse(text))) throw this.#wrong(name, 'a time that there is')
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
