// The entries of the Compose file's x-routes: docs/apps-ingress.md. No refusal quotes a value of `users`.

import { hash } from 'node:crypto'
import { normalNetwork } from '../../network.ts'
import { nearest } from '../../text/nearest.ts'
import { hasValidLabels, isWildcardHost } from '../ingress/hosts.ts'
import { loginHash } from '../ingress/rules.ts'
import { readFrom } from '../ingress/spelling.ts'
import type { Guard, Route } from '../revision.ts'
import { Field, isMapping } from './field.ts'

const KEY = 'x-routes'
const FIELDS = ['from', 'to', 'redirect', 'allow', 'users', 'compress']
const ENTRIES_MAX = 100
const NETWORKS_MAX = 500
const USERS_MAX = 100
const LOGIN = /^([\w.@+-]{1,64}):(.*)$/s
const PASSWORD_CHARACTERS_MAX = 1_000
/** What htpasswd writes, and other proxies take. */
const HASHED = /^(\$(2[abxy]|apr1|[156y])\$|\{SHA\})/
const EXAMPLE = '{from: shop.example.com, to: "web:8000"}'

/** `RouteEntry` is an entry whose fields have the right form. It has either `to` or `redirect`. */
export interface RouteEntry extends Pick<Route, 'redirect' | 'guard' | 'isCompressed'> {
  from: Pick<Route, 'host' | 'path' | 'isPlain'>
  to?: string
  /** Such as `x-routes entry 2 (shop.example.com)`. */
  place: string
}

/** `readRouteEntries` refuses whatever it does not understand: a misspelt `allow` would leave a host open. */
export function readRouteEntries(file: Field, app: string): RouteEntry[] {
  noteMisspeltKey(file)
  const list = file.get(KEY)
  if (list.value === undefined) return []
  if (!Array.isArray(list.value) || list.value.length > ENTRIES_MAX) {
    list.refuse(`it is not a list of up to ${ENTRIES_MAX} entries`, `Write each as - ${EXAMPLE}`)
    return []
  }
  return list.value.flatMap(
    (value, at) => readEntry(new Field(value, `${KEY} entry ${at + 1}`, file.report), app) ?? [],
  )
}

/** Any other `x-` key is the user's own, so this is no refusal. */
function noteMisspeltKey(file: Field): void {
  for (const [key, { value }] of file.entries()) {
    const isAlike = key !== KEY && key.startsWith('x-') && nearest(key.toLowerCase(), [KEY]) !== undefined
    if (isAlike && Array.isArray(value) && value.some(item => isMapping(item) && 'from' in item))
      file.report.note(`${key} has no effect. Did you mean ${KEY}?`)
  }
}

function readEntry(entry: Field, app: string): RouteEntry | undefined {
  const { value, report } = entry
  if (!isMapping(value)) return void entry.refuse('it is not a mapping', `Write ${EXAMPLE}`)
  const from = typeof value.from === 'string' ? readFrom(value.from) : undefined
  const place = from === undefined ? entry.place : `${entry.place} (${from.host}${from.path})`
  const field = (name: string): Field => new Field(value[name], `${place}, ${name}`, report)
  // An empty field counts as given. An unset variable must not turn a guard off.
  const has = (name: string): boolean => Object.hasOwn(value, name)
  for (const name of Object.keys(value).filter(name => !FIELDS.includes(name))) {
    const meant = nearest(name.toLowerCase(), FIELDS)
    field(name).refuse('this field is unknown', meant ? `Did you mean ${meant}?` : `Use ${FIELDS.join(', ')}`)
  }
  if (from === undefined)
    return void field('from').refuse('it is not a host with a path', 'Write [http://][*.]HOST[/PATH]')
  if (has('to') === has('redirect'))
    return void field('to').refuse('an entry needs either to or redirect', 'Give one of them')
  if (has('to') && typeof value.to !== 'string')
    return void field('to').refuse('it names no service', 'Write [h2c://|https://]SERVICE[:PORT]')
  const redirect = has('redirect') ? readRedirect(field('redirect')) : undefined
  if (has('redirect') && redirect === undefined) return undefined
  const isCompressed = has('compress') && readCompress(field('compress'))
  if (isCompressed && redirect !== undefined)
    field('compress').refuse('a redirect has nothing to compress', 'Take it out')
  // The salt is the same at each deploy, so that an unchanged file makes an unchanged revision.
  const salt = hash('sha256', `${app} ${from.host}`).slice(0, 32)
  const guard: Guard = {
    ...(has('allow') && { allow: readAllow(field('allow')) }),
    ...(has('users') && readUsers(field('users'), salt)),
  }
  return {
    place,
    from,
    ...(redirect === undefined ? { to: field('to').text() } : { redirect }),
    ...(isCompressed && { isCompressed }),
    ...((has('allow') || has('users')) && { guard }),
  }
}

function readRedirect(field: Field): Route['redirect'] {
  const text = typeof field.value === 'string' ? field.value : ''
  const to = readFrom(text)
  if (to === undefined || to.path !== '' || isWildcardHost(to.host) || !hasValidLabels(to.host))
    return void field.refuse('it is not a host', "Write [http://]HOST. The visitor's path and query are kept")
  return { host: to.host, ...(text.includes('://') && { scheme: to.isPlain ? 'http' : 'https' }) }
}

/** A variable gives text. */
function readCompress(field: Field): boolean {
  if (![true, false, 'true', 'false'].includes(field.value as string))
    field.refuse('it is not true or false', 'Correct it')
  return field.value === true || field.value === 'true'
}

function readAllow(field: Field): string[] {
  // One variable may hold several.
  const words = itemsOf(field, NETWORKS_MAX).flatMap(item =>
    typeof item === 'string' ? item.trim().split(/[\s,]+/) : [''],
  )
  if (words.length > NETWORKS_MAX) field.refuse(`it has over ${NETWORKS_MAX} items`, 'Name fewer')
  const networks = words.flatMap(word => {
    const network = normalNetwork(word)
    if (network === undefined)
      field.refuse(`${JSON.stringify(word)} is not an address or a network`, 'Write such as 192.0.2.0/24')
    return network ?? []
  })
  return [...new Set(networks)].sort()
}

function readUsers(field: Field, salt: string): Guard {
  const hashes = new Map<string, string>()
  for (const [at, item] of itemsOf(field, USERS_MAX).entries()) {
    const login = typeof item === 'string' ? new Field(item, field.place, field.report).text() : ''
    const [, name, password = ''] = LOGIN.exec(login) ?? []
    const refuse = (why: string, wayOut: string): void => field.refuse(`item ${at + 1} ${why}`, wayOut)
    if (name === undefined)
      refuse('is not NAME:PASSWORD', 'Write it in quotes, with a name of letters, digits and ._@+-')
    else if (password.trim() === '') refuse('has an empty password', 'Set its variable')
    else if (/\p{Cc}/u.test(password) || password.length > PASSWORD_CHARACTERS_MAX)
      refuse('has a password that no browser can send', 'Take out line breaks, or shorten it')
    else if (HASHED.test(password)) refuse('has a hash', 'Give the password itself, by a variable')
    else if (hashes.has(name)) refuse('repeats a name', 'Give each user one password')
    else hashes.set(name, loginHash(login, salt))
  }
  const users = [...hashes.keys()].sort()
  return { users, logins: { salt, hashes: users.map(name => hashes.get(name)!) } }
}

function itemsOf(field: Field, max: number): unknown[] {
  const items = field.list().map(({ value }) => value)
  if (items.length === 0) field.refuse('it is empty', 'Fill it, or take it out to let everybody in')
  if (items.length > max) field.refuse(`it has over ${max} items`, 'Name fewer')
  return items.slice(0, max)
}
