/** `isObject` tells a JSON object from all other values, including null and arrays. */
export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** `fieldsOf` is for reading leniently what another program wrote: a value that is not an object has no fields. */
export function fieldsOf(value: unknown): Record<string, unknown> {
  return isObject(value) ? value : {}
}

/**
 * `jsonIn` returns undefined for a text that is not JSON. It drops the parser's message, which quotes the text and so may
 * show a secret. JSON that a person wrote needs `parseJson` of text/json.ts, which gives the line of a mistake.
 */
export function jsonIn(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

/** `fieldsIn` returns no fields for anything but the text of a JSON object. */
export function fieldsIn(text: string): Record<string, unknown> {
  return fieldsOf(jsonIn(text))
}
