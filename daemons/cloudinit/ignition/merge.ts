import type { Entry, Value } from '../cloudconfig/document.ts'

/** The keys that identify the items of lists. */
const KEYS = ['path', 'name', 'device', 'number', 'label'] as const
/** Lists whose items are never merged: the child's are appended to the parent's. */
const APPENDED = new Set(['append', 'options', 'mount_options', 'open_options'])
/** Lists of one tree of paths: a file may take the place of a directory or a link. */
const PATH_LISTS = ['files', 'directories', 'links']
/** `RIVALS` names the lists of a section of which an item can be in only one. */
const RIVALS = new Map([
  ['storage', PATH_LISTS],
  ['kernel_arguments', ['should_exist', 'should_not_exist']],
])

/**
 * Puts a child into its parent (Ignition, "config merging"): objects key by key, lists by the names of their items. For
 * anything else the child wins. A header without a value in the child is removed.
 */
export function mergeValues(parent: Value, child: Value): Value {
  return merge(parent, child, '')
}

function merge(parent: Value, child: Value, key: string): Value {
  if (parent.kind === 'map' && child.kind === 'map') {
    const before = withoutReplaced(parent.entries, child.entries, RIVALS.get(key) ?? [])
    return { ...child, entries: mergeEntries(before, child.entries) }
  }
  if (parent.kind === 'list' && child.kind === 'list') {
    if (APPENDED.has(key)) return { ...child, items: [...parent.items, ...child.items] }
    return { ...child, items: mergeItems(parent.items, child.items, key) }
  }
  return saysNothing(child) ? parent : child
}

/** `saysNothing` detects a key without a value, such as `null`, which keeps the parent's value. */
function saysNothing(value: Value): boolean {
  return value.kind === 'text' && !value.quoted && value.text === ''
}

function mergeEntries(parent: readonly Entry[], child: readonly Entry[]): Entry[] {
  const others = new Map(child.map(entry => [entry.key, entry]))
  const merged = parent.map(entry => {
    const other = others.get(entry.key)
    others.delete(entry.key)
    return other === undefined ? entry : { ...other, value: merge(entry.value, other.value, entry.key) }
  })
  return [...merged, ...others.values()]
}

function mergeItems(parent: readonly Value[], child: readonly Value[], list: string): Value[] {
  const named = new Map<string, Value>()
  const rest: Value[] = []
  for (const item of child) {
    const key = keyOf(item)
    if (key === undefined) rest.push(item)
    else named.set(key, item)
  }
  const merged = parent.flatMap(item => {
    const key = keyOf(item)
    const other = key === undefined ? undefined : named.get(key)
    if (key !== undefined) named.delete(key)
    if (other === undefined) return [item]
    return list === 'http_headers' && textOf(other, 'value') === undefined ? [] : [merge(item, other, '')]
  })
  return [...merged, ...named.values(), ...rest]
}

/** The parent's entries without the items that the child has in another of the rival lists. */
function withoutReplaced(
  parent: readonly Entry[],
  child: readonly Entry[],
  rivals: readonly string[],
): Entry[] {
  return parent.map(entry => {
    if (!rivals.includes(entry.key) || entry.value.kind !== 'list') return entry
    const others = child.filter(({ key }) => key !== entry.key && rivals.includes(key))
    const taken = new Set(
      others.flatMap(({ value }) => (value.kind === 'list' ? value.items.map(keyOf) : [])),
    )
    const items = entry.value.items.filter(item => !taken.has(keyOf(item)))
    return { ...entry, value: { ...entry.value, items } }
  })
}

function keyOf(value: Value): string | undefined {
  if (value.kind !== 'map') return value.kind === 'text' ? `text ${value.text}` : undefined
  for (const key of KEYS) {
    const text = textOf(value, key)
    if (text !== undefined && !(key === 'number' && text === '0')) return `${key} ${text}`
  }
  return undefined
}

function textOf(value: Value, key: string): string | undefined {
  const found = value.kind === 'map' ? value.entries.find(entry => entry.key === key)?.value : undefined
  return found?.kind === 'text' && (found.quoted || found.text !== '') ? found.text : undefined
}
