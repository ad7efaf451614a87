import { parseDuration } from '../../cli/duration.ts'
import { isObject } from '../../object.ts'
import { type Report, TAKE_OUT } from './report.ts'
import { unsupported } from './unsupported.ts'

const DURATION_MS_MAX = 100 * 24 * 3_600_000

/** `Keys` names all keys that a mapping may have, each with its reader. */
export type Keys<T> = Readonly<Record<string, (field: Field, into: T) => void>>

/** `skip` is the reader of a key that means nothing here, or that is read by `get`. */
export function skip(): void {}

/** `isMapping` tells a JSON object from all other values. */
export function isMapping(value: unknown): value is Record<string, unknown> {
  return isObject(value)
}

/** `own` looks up a name of the user's, which may be `constructor` or `__proto__`. */
export function own<T>(record: Readonly<Record<string, T>> | undefined, key: string): T | undefined {
  return isMapping(record) && Object.hasOwn(record, key) ? record[key] : undefined
}

/**
 * `Field` is a value in Compose's JSON, with its place. A value of the wrong shape is refused and read as an empty one,
 * so that the reading goes on. No refusal quotes the value, which may be a secret.
 */
export class Field {
  readonly value: unknown
  readonly place: string
  readonly report: Report

  constructor(value: unknown, place: string, report: Report) {
    this.value = value ?? undefined
    this.place = place
    this.report = report
  }

  /** Compose writes `null`, `{}` and `[]` for keys that the file does not have. */
  get isEmpty(): boolean {
    const { value } = this
    if (typeof value === 'object') return Object.keys(value!).length === 0
    return value === undefined || value === ''
  }

  refuse(why: string, wayOut: string = TAKE_OUT): void {
    this.report.refuse(this.place || 'the Compose file', why, wayOut)
  }

  get(key: string): Field {
    return this.#child(key, own(this.#mapping(), key))
  }

  /** Sorted by name. */
  entries(): [string, Field][] {
    return Object.entries(this.#mapping())
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([key, value]) => [undouble(key), this.#child(undouble(key), value)])
  }

  /** Calls the readers in the order of the table. Any other key goes to `other`, which refuses it by default. */
  read<T>(
    keys: Keys<T>,
    into: T,
    other = (field: Field, key: string) => field.refuse(...unsupported(key)),
  ): void {
    for (const [key, field] of this.entries())
      if (!Object.hasOwn(keys, key) && !key.startsWith('x-') && !field.isEmpty) other(field, key)
    const mapping = this.#mapping()
    for (const key in keys) {
      if (!Object.hasOwn(mapping, key)) continue
      const field = this.get(key)
      if (!field.isEmpty) keys[key]!(field, into)
    }
  }

  /** Refuses all keys but these. */
  allow(...keys: string[]): this {
    this.read(Object.fromEntries(keys.map(key => [key, skip])), undefined)
    return this
  }

  /** A single value counts as a list of one. Items have the place of the list. */
  list(): Field[] {
    if (!Array.isArray(this.value)) return this.isEmpty ? [] : [this]
    return this.value.map(item => new Field(item, this.place, this.report))
  }

  /** Like `list`, but an item's place ends with its number, from 1. */
  numbered(): Field[] {
    if (!Array.isArray(this.value)) return this.#wrong('a list', [])
    return this.value.map((item, at) => this.#child(`${at + 1}`, item))
  }

  text(): string {
    const { value } = this
    if (typeof value === 'string' && !value.includes('\0')) return undouble(value)
    if (typeof value === 'number' || typeof value === 'boolean') return String(value)
    return this.#wrong('text without NUL', '')
  }

  texts(): string[] {
    return this.list().map(item => item.text())
  }

  /** Leaves out the names whose value is null. */
  pairs(): [string, string][] {
    return this.entries().flatMap(([key, field]) => (field.value === undefined ? [] : [[key, field.text()]]))
  }

  flag(): boolean {
    return typeof this.value === 'boolean' ? this.value : this.#wrong('true or false', false)
  }

  number(): number {
    const { value } = this
    const number = typeof value === 'string' && /^-?\d+(\.\d+)?$/.test(value) ? Number(value) : value
    return typeof number === 'number' && Math.abs(number) < 2 ** 53 ? number : this.#wrong('a number', 0)
  }

  integer(min = -Number.MAX_SAFE_INTEGER, max = Number.MAX_SAFE_INTEGER): number {
    const number = this.number()
    if (Number.isInteger(number) && number >= min && number <= max) return number
    const range = max < Number.MAX_SAFE_INTEGER ? ` from ${min} to ${max}` : ''
    this.refuse(`it is not a whole number${range}`, 'Correct it')
    return 0
  }

  /** Compose writes a mode as a number, or as a string of octal digits. */
  mode(): number {
    const { value } = this
    return typeof value === 'string' && /^[0-7]{1,5}$/.test(value)
      ? Number.parseInt(value, 8) & 0o7777
      : this.integer(0, 0o7777)
  }

  milliseconds(): number {
    const ms = parseDuration(this.text()) ?? -1
    return ms >= 0 && ms <= DURATION_MS_MAX ? Math.ceil(ms) : this.#wrong('a duration of up to 100 days', 0)
  }

  #child(key: string, value: unknown): Field {
    return new Field(value, this.place === '' ? key : `${this.place}.${key}`, this.report)
  }

  #mapping(): Record<string, unknown> {
    return isMapping(this.value) ? this.value : this.#wrong('a mapping', {})
  }

  #wrong<T>(wanted: string, empty: T): T {
    if (this.value !== undefined) this.refuse(`it is not ${wanted}`, 'Correct it')
    return empty
  }
}

/** Compose doubles each `$` in its output, so that it could read that output again. */
function undouble(text: string): string {
  return text.replaceAll('$$', '$')
}
