// Lenient reading of JSON, for what other programs wrote: a value of the wrong type is one without fields.

import { fieldsOf } from '#lib/object.ts'
import type { Fields } from '../core/fields.ts'

export { fieldsOf, isObject as isFields } from '#lib/object.ts'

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
