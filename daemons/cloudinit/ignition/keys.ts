import type { Entry, Value } from '../cloudconfig/document.ts'
import { camelName, type Schema } from './schema.ts'

export type Language = 'ignition' | 'butane'

/** Matches the zero values that programs write for unset fields. */
const ZERO = /^(null|~|false|0|)$/i

/**
 * `asksNothing` tells whether a value asks for nothing: it is empty, or contains only empty values. Programs write
 * members that nobody has set, as `"timeouts": {}` or `"proxy": {"httpProxy": ""}`.
 */
export function asksNothing(value: Value): boolean {
  if (value.kind === 'list') return value.items.every(asksNothing)
  if (value.kind === 'map') return value.entries.every(entry => asksNothing(entry.value))
  return value.quoted ? value.text === '' : ZERO.test(value.text)
}

/** `fieldOf` returns the schema field for a key, or undefined for an unknown key. */
export function fieldOf(
  { key, name }: Entry,
  fields: Readonly<Record<string, Schema>>,
  language: Language,
): string | undefined {
  if (language === 'butane') return Object.hasOwn(fields, key) ? key : undefined
  return camelFields(fields).get(name)
}

const CAMEL_FIELDS = new WeakMap<object, ReadonlyMap<string, string>>()

/** The fields by their names in Ignition. Each key of a document asks for them, so they are made once. */
function camelFields(fields: Readonly<Record<string, Schema>>): ReadonlyMap<string, string> {
  const known =
    CAMEL_FIELDS.get(fields) ?? new Map(Object.keys(fields).map(field => [camelName(field), field]))
  CAMEL_FIELDS.set(fields, known)
  return known
}

/** The names of fields in a language. */
export function namesOf(fields: Readonly<Record<string, Schema>>, language: Language): string[] {
  return language === 'ignition' ? [...camelFields(fields).keys()] : Object.keys(fields)
}

/**
 * `knownPart` returns the part of a document that the schema knows, with Butane's key names for either language. So a
 * key that was reported as unused really has no effect.
 */
export function knownPart(value: Value, schema: Schema, language: Language): Value {
  if (value.kind === 'list' && schema.kind === 'list')
    return { ...value, items: value.items.map(item => knownPart(item, schema.of, language)) }
  if (value.kind === 'map' && schema.kind === 'map') {
    const entries = value.entries.flatMap((entry): Entry[] => {
      const key = fieldOf(entry, schema.fields, language)
      const field = key === undefined ? undefined : schema.fields[key]
      if (key === undefined || field === undefined || field.kind === 'refused') return []
      return [knownEntry(entry, key, field, language)]
    })
    return { ...value, entries }
  }
  return value.kind === 'text' && !value.quoted && /^(null|~)$/.test(value.text)
    ? { ...value, text: '' }
    : value
}

function knownEntry(entry: Entry, key: string, schema: Schema, language: Language): Entry {
  const { value } = entry
  // An empty source means zero bytes, which differs from a missing source.
  if ((key === 'source' || key === 'inline') && value.kind === 'text' && value.quoted && value.text === '')
    return { ...entry, key: 'source', value: { ...value, text: 'data:,' } }
  return { ...entry, key, value: knownPart(value, schema, language) }
}
