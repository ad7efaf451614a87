// Lenient reading of JSON, for what other programs wrote: a value of the wrong type is one without fields.

import type { Fields } from '../core/fields.ts'

/** `isFields` accepts a JSON object. */
export function isFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** `fieldsOf` gives no fields for anything but a JSON object. */
export function fieldsOf(value: unknown): Fields {
  return isFields(value) ? value : {}
}

/** `jsonIn` gives undefined for a text that is not JSON. */
export function jsonIn(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

/** `fieldsIn` gives no fields for anything but the text of a JSON object. */
export function fieldsIn(text: string): Fields {
  return fieldsOf(jsonIn(text))
}
