import { oddityOf } from '#lib/text/oddity.ts'
import { shown } from '../source/shown.ts'
import type { Entry, Text, Value } from './document.ts'
import type { Findings } from './findings.ts'
import { isNothing, truthOf } from './scalar.ts'
import { ACCOUNT_NAME } from './schema.ts'
import { keyLine, keyProblem } from './sshkey.ts'

/** A cloud-config in which every key has the one form that the schema describes. */
export interface Normalized {
  document: Value
  /** Set if `users` has the word `default`, which is no longer in the list. */
  listsDefault: boolean
}

type Rewrite = (value: Value) => Value
type Split = (text: Text, separator?: string) => Text[]

/** The limit on the parts of all texts that are split. They would escape the limit on the values of a document. */
const PARTS_MAX = 10_000

/**
 * cloud-init allows several forms for some keys, such as `users` as a text, a list or a map. `normalize` rewrites them,
 * and keeps their places. A value of no known form stays as it is, for the check of the schema to report.
 */
export function normalize(document: Value, findings: Findings): Normalized {
  let listsDefault = false
  const split = splitter(findings)
  const lines: Rewrite = value =>
    value.kind === 'text' ? { kind: 'list', items: split(value, '\n'), origin: value.origin } : value
  const keys: Rewrite = value => {
    const list = lines(value)
    return list.kind === 'list' ? { ...list, items: list.items.map(rejoinedKey) } : list
  }
  const user: Rewrite = value =>
    rewrite(value, { groups: one => groups(one, split), sudo: asList, ssh_authorized_keys: keys })
  const named = (name: Text): Value[] => {
    if (name.text === 'default') listsDefault = true
    else if (ACCOUNT_NAME.test(name.text)) return [withName(name)]
    else findings.warning(name.origin, `invalid user name '${shown(name.text)}' is ignored`)
    return []
  }
  const item = (one: Value): Value[] => {
    if (one.kind === 'list') return one.items.flatMap(item)
    return one.kind === 'map' || isNothing(one) || isOdd(one) ? [one] : split(one).flatMap(named)
  }
  const entry = ({ name, origin, value }: Entry): Value[] => {
    const text: Text = { kind: 'text', text: name, quoted: true, origin }
    if (value.kind === 'map') return [withName(text, value.entries)]
    return truthOf(value) === false ? [] : named(text)
  }
  const users: Rewrite = value => {
    if (isOdd(value)) return value
    const items = value.kind === 'map' && !hasName(value) ? value.entries.flatMap(entry) : item(value)
    return { kind: 'list', items: items.map(user), origin: value.origin }
  }
  const words: Rewrite = value =>
    value.kind === 'text' ? { kind: 'list', items: split(value), origin: value.origin } : value
  const mesh: Rewrite = value =>
    rewrite(value, { addresses: words, join: words, allow: words, ports: words, plain: words })
  const rewritten = rewrite(document, {
    users,
    user: value => (value.kind === 'text' ? withName(value) : user(value)),
    ssh_authorized_keys: keys,
    chpasswd: value => rewrite(value, { list: lines }),
    coreos: value => rewrite(value, { mesh }),
  })
  return { document: rewritten, listsDefault }
}

/** A missing blank, as in `-name: a`, is explained by the check of the schema. */
function isOdd(value: Value): boolean {
  const first = value.kind === 'map' ? value.entries[0]?.name : value.kind === 'text' ? value.text : undefined
  return first !== undefined && oddityOf(first) !== undefined
}

function rewrite(map: Value, rewrites: Readonly<Record<string, Rewrite>>): Value {
  if (map.kind !== 'map') return map
  const entries = map.entries.map(entry =>
    Object.hasOwn(rewrites, entry.key) && !isNothing(entry.value)
      ? { ...entry, value: rewrites[entry.key]!(entry.value) }
      : entry,
  )
  return { ...map, entries }
}

/** A user whose dash was forgotten is one user, and no map of users called `name` and `groups`. */
function hasName(map: Value & { kind: 'map' }): boolean {
  return map.entries.some(({ key, value }) => key === 'name' && value.kind === 'text')
}

function withName(name: Text, others: readonly Entry[] = []): Value {
  const { origin } = name
  const rest = others.filter(({ key }) => key !== 'name')
  return { kind: 'map', entries: [{ key: 'name', name: 'name', origin, value: name }, ...rest], origin }
}

function groups(value: Value, split: Split): Value {
  const splitText = (item: Value) => (item.kind === 'text' && !isNothing(item) ? split(item) : [item])
  const { origin } = value
  if (value.kind === 'list') return { ...value, items: value.items.flatMap(splitText) }
  if (value.kind === 'text') return { kind: 'list', items: split(value), origin }
  const items = value.entries.map(
    ({ name, origin }): Text => ({ kind: 'text', text: name, quoted: true, origin }),
  )
  return { kind: 'list', items, origin }
}

/** Proxmox does not quote keys, so YAML makes a map of one whose comment has a colon. */
function rejoinedKey(item: Value): Value {
  const [entry, ...more] = item.kind === 'map' ? item.entries : []
  if (entry?.value.kind !== 'text' || more.length > 0 || keyProblem(keyLine(entry.name)) !== undefined)
    return item
  return { kind: 'text', text: `${entry.name}: ${entry.value.text}`, quoted: true, origin: item.origin }
}

function asList(value: Value): Value {
  return value.kind === 'text' ? { kind: 'list', items: [value], origin: value.origin } : value
}

function splitter(findings: Findings): Split {
  let left = PARTS_MAX
  return ({ text, origin }, separator = ',') => {
    if (left < 0) return []
    const parts = text.split(separator, left + 2)
    left -= parts.length - 1
    if (left < 0) findings.error(origin, `more than ${PARTS_MAX} names and lines within texts: write lists`)
    return (left < 0 ? [] : parts)
      .map((part): Text => ({ kind: 'text', text: part.trim(), quoted: true, origin }))
      .filter(part => part.text !== '')
  }
}
