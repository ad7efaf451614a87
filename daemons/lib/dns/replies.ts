// The providers' files share these readers. They trust no reply, because a zone that is read wrongly is also written wrongly.

import { isObject } from '../object.ts'
import { printable } from '../printable.ts'
import { type DnsRecord, ProviderError, type Reply, type Zone } from './provider.ts'

export type Fields = Record<string, unknown>

export interface Page {
  items: unknown
  /** The number of items on all pages. Null if the provider does not know it. */
  total: unknown
  isLast: boolean
}

export const MAKE_ROOM = 'delete records, or make hosts CNAMEs of one --name'

const PAGES_MAX = 200
/** A long listing is read until it is the same twice in a row, and at most this often. */
const READINGS_MAX = 4
const RETRY_MS_MAX = 3_600_000
const MESSAGE_CHARS_MAX = 200
/** Tokens of both providers are longer. */
const LIKE_A_TOKEN = /[\w-]{36,}/g
const NAME = /^(\*\.)?[\w-]+(\.[\w-]+)*$/
const QUOTED = /"((?:[^"\\]|\\.)*)"/gs

/** `unexpected` is the error for a reply that the provider's reference does not allow. */
export function unexpected(what: string): ProviderError {
  return new ProviderError('down', `the provider sent an unexpected ${what}`)
}

/** `failure` makes an error of the provider's own words. */
export function failure(kind: ProviderError['kind'], words: string, retryMs?: number): ProviderError {
  const line = printable(words).replaceAll(LIKE_A_TOKEN, '…').trim()
  const short = line.length > MESSAGE_CHARS_MAX ? `${line.slice(0, MESSAGE_CHARS_MAX - 1)}…` : line
  return new ProviderError(kind, short.toWellFormed(), retryMs)
}

/** `retryMsOf` reads `Retry-After`, which has seconds or a date. */
export function retryMsOf({ headers }: Reply, now: number): number | undefined {
  const text = String(headers['retry-after'])
  const ms = /^\d+$/.test(text) ? Number(text) * 1000 : Date.parse(text) - now
  return ms > 0 ? Math.min(ms, RETRY_MS_MAX) : undefined
}

/** `textOf` returns a field that must be a string. */
export function textOf(value: unknown, what: string): string {
  if (typeof value !== 'string') throw unexpected(what)
  return value
}

/** `numberOf` returns a field that must be a positive integer. */
export function numberOf(value: unknown, what: string): number {
  if (typeof value !== 'number' || !Number.isSafeInteger(value) || value <= 0) throw unexpected(what)
  return value
}

/** `objectsOf` returns a field that must be a list of objects. */
export function objectsOf(value: unknown, what: string): Fields[] {
  if (!Array.isArray(value) || !value.every(isObject)) throw unexpected(what)
  return value
}

/** `nameOf` spells a name as provider.ts wants it. Cloudflare gives the names of zones in Unicode. */
export function nameOf(value: unknown): string {
  const name = printable(textOf(value, 'name')).replace(/\.$/, '').toLowerCase()
  return /^\p{ASCII}*$/u.test(name) ? name : (URL.parse(`http://${name}`)?.hostname ?? name)
}

/** `nameServersOf` returns a field that must be a list of names. */
export function nameServersOf(value: unknown): string[] {
  if (!Array.isArray(value)) throw unexpected('list of name servers')
  return value.map(nameOf)
}

/** `relativeName` is `@` for the zone itself. It refuses a name outside, to which a provider would append the zone. */
export function relativeName(zone: Zone, name: string): string {
  if (name === zone.name) return '@'
  if (NAME.test(name) && name.endsWith(`.${zone.name}`)) return name.slice(0, -zone.name.length - 1)
  throw failure('refused', `${name} is not a name in the zone ${zone.name}`)
}

/** `writtenValue` quotes a TXT as a zone file does. The cluster's own fit one string. */
export function writtenValue({ type, value }: DnsRecord): string {
  return type === 'TXT' ? `"${value.replaceAll(/["\\]/g, '\\$&')}"` : value
}

/** `unquote` joins the strings of a TXT. Cloudflare also keeps texts that were given without quotes. */
export function unquote(text: string): string {
  if (!text.startsWith('"') || text.replaceAll(QUOTED, '').trim() !== '') return text
  return [...text.matchAll(QUOTED)].map(([, part]) => part!.replaceAll(/\\(["\\])/g, '$1')).join('')
}

/**
 * `readAll` returns a whole listing. Pages are cut by position, so a removal between two requests hides another item,
 * and the total does not show that if something was also added. Only a second reading does.
 */
export async function readAll(what: string, read: (page: number) => Promise<Page>): Promise<Fields[]> {
  let idsBefore: string | undefined
  for (let reading = 0; reading < READINGS_MAX; reading++) {
    const { items, pages, total } = await readPages(what, read)
    const ids = items.map(item => item.id)
    const isWhole = (total === null || total === ids.length) && new Set(ids).size === ids.length
    if (isWhole && (pages === 1 || idsBefore === ids.join())) return items
    idsBefore = ids.join()
  }
  throw new ProviderError('down', `the provider's ${what} is incomplete, or keeps changing`)
}

async function readPages(what: string, read: (page: number) => Promise<Page>) {
  const items: Fields[] = []
  for (let pages = 1; pages <= PAGES_MAX; pages++) {
    const page = await read(pages)
    const more = objectsOf(page.items, what)
    items.push(...more)
    if (page.isLast) return { items, pages, total: page.total }
    if (more.length === 0) throw unexpected(what)
  }
  throw new ProviderError('down', `the provider's ${what} has more than ${PAGES_MAX} pages`)
}
