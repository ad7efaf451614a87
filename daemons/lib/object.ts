/** `isObject` tells a JSON object from all other values, including null and arrays. */
export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** `fieldsOf` is for reading leniently what another program wrote: a value that is not an object has no fields. */
export function fieldsOf(value: unknown): Record<string, unknown> {
  return isObject(value) ? value : {}
}
