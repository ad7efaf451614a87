// Strict reading of JSON objects. An error names the field and never shows its value, which may be a secret.

import { UserError } from '#lib/errors.ts'
import { isObject, jsonIn } from '#lib/object.ts'

export type Fields = Readonly<Record<string, unknown>>

/** `JSON.stringify` recurses, so what is kept unread must be shallow. */
const DEPTH_MAX = 16

/** `invalid` makes the error for a field. */
export function invalid(path: string, wanted: string): UserError {
  return new UserError(`invalid ${path}: must be ${wanted}`)
}

/** `check` returns the value if it passes the test. */
export function check<T>(
  value: unknown,
  path: string,
  test: (value: unknown) => value is T,
  wanted: string,
): T {
  if (!test(value)) throw invalid(path, wanted)
  return value
}

/** `objectOf` accepts an object that is not a list. */
export function objectOf(value: unknown, path: string): Fields {
  if (!isObject(value)) throw invalid(path, 'an object')
  return value
}

/** `listOf` reads each item of a list. */
export function listOf<T>(
  value: unknown,
  path: string,
  max: number,
  read: (item: unknown, path: string) => T,
): T[] {
  if (!Array.isArray(value) || value.length > max) throw invalid(path, `a list of at most ${max}`)
  return value.map((item, index) => read(item, `${path}[${index}]`))
}

/** `countOf` accepts a whole number from 0 on. */
export function countOf(value: unknown, path: string): number {
  if (!Number.isSafeInteger(value) || (value as number) < 0) throw invalid(path, 'a whole number')
  return value as number
}

/** `flagOf` accepts true and false. */
export function flagOf(value: unknown, path: string): boolean {
  if (typeof value !== 'boolean') throw invalid(path, 'true or false')
  return value
}

/** `textOf` accepts a string that matches the pattern. */
export function textOf(value: unknown, path: string, pattern: RegExp, wanted: string): string {
  if (typeof value !== 'string' || !pattern.test(value)) throw invalid(path, wanted)
  return value
}

/** `parseObject` reads JSON that a program wrote. Its errors quote nothing, since the text may hold a secret. */
export function parseObject(text: string, path: string, bytesMax: number): Fields {
  if (Buffer.byteLength(text) > bytesMax) throw invalid(path, `at most ${bytesMax} bytes`)
  const value = jsonIn(text)
  if (value === undefined) throw invalid(path, 'JSON')
  if (isDeeper(value, DEPTH_MAX)) throw invalid(path, `at most ${DEPTH_MAX} levels deep`)
  return objectOf(value, path)
}

function isDeeper(value: unknown, levels: number): boolean {
  if (typeof value !== 'object' || value === null) return false
  if (levels === 0) return true
  const items = Array.isArray(value) ? value : Object.values(value)
  return items.some(item => isDeeper(item, levels - 1))
}

/** `withUnknown` appends the other fields of `all` to `known`, sorted, so that equal values have equal text. */
export function withUnknown<T extends object>(known: T, all: object): T {
  const names = Object.keys(all).filter(name => !Object.hasOwn(known, name))
  if (names.length === 0) return known
  return { ...known, ...Object.fromEntries(names.sort().map(name => [name, (all as Fields)[name]])) }
}

/** `isSame` compares two values of JSON. */
export function isSame(one: unknown, other: unknown): boolean {
  if (one === other) return true
  if (typeof one !== 'object' || typeof other !== 'object' || one === null || other === null) return false
  if (Array.isArray(one))
    return (
      Array.isArray(other) && one.length === other.length && one.every((item, at) => isSame(item, other[at]))
    )
  const names = Object.keys(one)
  if (Array.isArray(other) || names.length !== Object.keys(other).length) return false
  return names.every(
    name => Object.hasOwn(other, name) && isSame((one as Fields)[name], (other as Fields)[name]),
  )
}

/** `compareText` orders by code units, which no locale changes. */
export function compareText(one: string, other: string): number {
  return one < other ? -1 : one > other ? 1 : 0
}
