// Cloudflare's API v4. Each record has an id, and a change is stored when its request returns.

import { fieldsOf } from '../object.ts'
import type { DnsRecord, Link, Provider, Zone } from './provider.ts'
import {
  type Fields,
  failure,
  MAKE_ROOM,
  nameOf,
  nameServersOf,
  numberOf,
  readAll,
  relativeName,
  retryMsOf,
  textOf,
  unexpected,
  unquote,
  writtenValue,
} from './replies.ts'

const ZONES_PER_PAGE = 50
/** More than the 3,500 records of a paid zone, so that one request reads a zone at one moment. */
const RECORDS_PER_PAGE = 5000
/** The TTL that means "automatic", and the seconds that it stands for. */
const AUTOMATIC = 1
const AUTOMATIC_S = 300
/** How long Cloudflare blocks a user who has sent too many requests. */
const BLOCKED_MS = 300_000

/** A malformed token gets the status 400, like a malformed record. */
const BAD_HEADERS = 6003
const RECORD_EXISTS = [81057, 81058]
const RECORD_IS_GONE = [81044]
const ZONE_IS_FULL = 81045

/** `openCloudflare` returns the provider for a token of Cloudflare's. */
export function openCloudflare(link: Link): Provider {
  return {
    async zones() {
      const listed = await list(link, 'list of zones', '/zones', ZONES_PER_PAGE)
      // The records that visitors get of a partial or secondary zone are kept elsewhere.
      const zones = listed.filter(zone => textOf(zone.type, 'type of zone') === 'full').map(zoneOf)
      // Any account can add a domain, but only one has it active.
      const active = new Set(zones.filter(zone => zone.notice === undefined).map(zone => zone.name))
      return zones.filter(zone => zone.notice === undefined || !active.has(zone.name))
    },
    async records(zone) {
      return (await list(link, 'list of records', recordsPath(zone), RECORDS_PER_PAGE)).map(recordOf)
    },
    async add(zone, record) {
      const { name, type, isProxied: proxied = false } = record
      relativeName(zone, name)
      const ttl = proxied ? AUTOMATIC : record.ttl
      const body = { name, type, content: writtenValue(record), ttl, proxied }
      await ask(link, 'POST', recordsPath(zone), body, RECORD_EXISTS)
    },
    async remove(zone, record) {
      await ask(link, 'DELETE', recordPath(zone, record), undefined, RECORD_IS_GONE)
    },
    async proxy(zone, record) {
      await ask(link, 'PATCH', recordPath(zone, record), { proxied: true, ttl: AUTOMATIC })
    },
    async setTtl(zone, records, ttl) {
      for (const record of records)
        if (!record.isProxied && record.ttl !== ttl)
          await ask(link, 'PATCH', recordPath(zone, record), { ttl }, RECORD_IS_GONE)
    },
  }
}

/** `ask` returns the body of a success, or of a refusal that has only `harmless` codes. */
async function ask(link: Link, method: string, path: string, body?: unknown, harmless: unknown[] = []) {
  const reply = await link.call(method, path, body)
  const { status } = reply
  const fields = fieldsOf(reply.body)
  if (status === 200 && fields.success === true) return fields
  const errors = Array.isArray(fields.errors) ? fields.errors.map(fieldsOf) : []
  const said = errors.map(({ code, message }) => `${message} (${code})`).join('; ')
  const words = `Cloudflare answered ${status}${said && `: ${said}`}`
  if (status === 429) throw failure('limited', words, retryMsOf(reply, link.now()) ?? BLOCKED_MS)
  // A refusal without the API's errors is a gateway's, and says nothing of the token or the record.
  if (status >= 500 || errors.length === 0) throw failure('down', words, retryMsOf(reply, link.now()))
  if (errors.every(({ code }) => harmless.includes(code))) return fields
  if (status === 401 || status === 403 || errors.some(({ code }) => code === BAD_HEADERS))
    throw failure('denied', words)
  throw failure(
    'refused',
    errors.some(({ code }) => code === ZONE_IS_FULL) ? `${words}; ${MAKE_ROOM}` : words,
  )
}

function list(link: Link, what: string, path: string, perPage: number): Promise<Fields[]> {
  return readAll(what, async page => {
    const body = await ask(link, 'GET', `${path}?page=${page}&per_page=${perPage}`)
    const { total_count: total, total_pages: pages } = fieldsOf(body.result_info)
    if (typeof total !== 'number' || typeof pages !== 'number') throw unexpected(what)
    return { items: body.result, total, isLast: page >= pages }
  })
}

function zoneOf({ id, name, name_servers, status }: Fields): Zone {
  const zone = { id: textOf(id, 'id'), name: nameOf(name), nameServers: nameServersOf(name_servers) }
  if (status === 'active') return zone
  if (status === 'pending' || status === 'moved')
    return { ...zone, notice: "the registrar does not name Cloudflare's name servers" }
  return { ...zone, notice: 'the zone is not active at Cloudflare' }
}

function recordOf(fields: Fields): DnsRecord {
  const type = textOf(fields.type, 'type of record')
  const content = textOf(fields.content, 'value of a record')
  const isName = type === 'CNAME' || type === 'NS'
  return {
    name: nameOf(fields.name),
    type,
    value: isName ? nameOf(content) : type === 'TXT' ? unquote(content) : content,
    ttl: fields.ttl === AUTOMATIC ? AUTOMATIC_S : numberOf(fields.ttl, 'TTL'),
    isProxied: fields.proxied === true,
    id: textOf(fields.id, 'id'),
  }
}

function recordsPath(zone: Zone): string {
  return `/zones/${segment(zone.id)}/dns_records`
}

function recordPath(zone: Zone, record: DnsRecord): string {
  return `${recordsPath(zone)}/${segment(record.id)}`
}

/** An id such as `..` would turn the removal of a record into that of its zone. */
function segment(id = ''): string {
  if (!/^\w+$/.test(id)) throw unexpected('id')
  return id
}
