// Cloudflare's zones and dns_records, for an account on the free plan.
//
// Sources, below https://developers.cloudflare.com/: fundamentals/api/reference/limits/ (the rate limit),
// dns/proxy-status/, dns/manage-dns-records/ (quota, TTL, wildcards, conflicts),
// dns/zone-setups/reference/domain-status/. The shapes are those of github.com/cloudflare/cloudflare-typescript v4.2.0.
// The reference lacks the rest, which is from reports on GitHub: 6003 (jeessy2/ddns-go/issues/916), 81058
// (jeessy2/ddns-go/issues/1378), 81057 and the zone that is appended to a foreign name (NewFuture/DDNS/issues/21),
// 81044 (zanjie1999/cloudflare-api-v4-ddns/issues/5), zones in Unicode (cloudflare/cloudflare-go/issues/347), page
// sizes (kubernetes-sigs/external-dns/pull/3364, hyecheol123/Cloudflare-Public-Dynamic-IP-Update/pull/11). 9109, 10000
// and 9003 are from other projects' logs. That "automatic" is 300 s also for a record that is not proxied is an
// assumption.

import { createHash } from 'node:crypto'
import { isIPv4 } from 'node:net'
import { domainToUnicode } from 'node:url'
import { isObject } from '#lib/object.ts'
import { type Account, type Api, type ApiReply, type ApiRequest, quoted, unquoted } from './api.ts'
import { isWithin, type MockZone, type Stored } from './records.ts'

const NAME_SERVERS = ['ada.ns.cloudflare.test', 'bob.ns.cloudflare.test']
const RECORDS_MAX = 200
const REQUESTS_MAX = 1200
const WINDOW_MS = 300_000
const PRIVATE = /^(0|10|127|169\.254|172\.(1[6-9]|2\d|3[01])|192\.168)\./
const BAD_TTL = 'Invalid TTL. Must be between 60 and 86400 seconds, or 1 for Automatic.'

/** `cloudflareApi` blocks all requests for five minutes after the 1,200th in five minutes. */
export function cloudflareApi(account: Account): Api {
  let times: number[] = []
  let blockedUntil = 0
  return {
    prefix: '/client/v4',
    tokenChars: 40,
    nameServers: NAME_SERVERS,
    usualTtl: 300,
    absentTtl: 1800,
    hasSets: false,
    limited,
    answer(request) {
      const now = Date.now()
      times = times.filter(at => at > now - WINDOW_MS)
      if (now >= blockedUntil && times.push(now) > REQUESTS_MAX) blockedUntil = now + WINDOW_MS
      if (now < blockedUntil) return limited(Math.ceil((blockedUntil - now) / 1000))
      return route(account, request)
    },
  }
}

function limited(seconds: number): ApiReply {
  const reply = refusal(429, 971, 'Please wait and consider throttling your request speed')
  return { ...reply, headers: { 'retry-after': seconds } }
}

function route(account: Account, request: ApiRequest): ApiReply {
  const { records } = account
  const { method, query, body, right } = request
  const [root, zoneId, kind, id] = request.path
  if (!/^[\w-]{40,}$/.test(request.token)) {
    const error_chain = [{ code: 6111, message: 'Invalid format for Authorization header' }]
    return refusal(400, 6003, 'Invalid request headers', { error_chain })
  }
  if (root === 'zones' && zoneId === undefined && method === 'GET') {
    if (right === 'none') return refusal(403, 9109, 'Invalid access token')
    return paged(records.zones.map(shownZone), query, 20, 50)
  }
  if (root !== 'zones' || kind !== 'dns_records' || request.path.length > 4)
    return refusal(400, 7000, 'No route for that URI')
  if (right === 'none') return refusal(401, 10000, 'Authentication error')
  const zone = records.zones.find(one => idOf(one) === zoneId)
  if (zone === undefined || (method !== 'GET' && right !== 'write'))
    return refusal(403, 10000, 'Authentication error')
  if (id === undefined && method === 'GET') {
    const sorted = records.all(zone).sort((a, b) => (`${a.type} ${a.name}` < `${b.type} ${b.name}` ? -1 : 1))
    return paged(sorted.map(shownRecord), query, 100, 5000)
  }
  const unread = refusal(400, 9207, 'Request body is invalid.')
  if (id === undefined && method === 'POST') return isObject(body) ? create(account, zone, body) : unread
  if (id === undefined || (method !== 'DELETE' && method !== 'PATCH'))
    return refusal(405, 10000, 'Method not allowed')
  const record = records.all(zone).find(one => one.id === id)
  if (record === undefined) return refusal(404, 81044, 'Record does not exist.')
  if (method === 'DELETE') {
    records.remove(record)
    return success({ id })
  }
  if (isObject(body) && body.proxied === true) {
    records.proxy(record)
    return success(shownRecord({ ...record, isProxied: true, ttl: null }))
  }
  if (!isObject(body) || Object.keys(body).join() !== 'ttl') return unread
  if (!isTtl(body.ttl)) return refusal(400, 9021, BAD_TTL)
  const ttl = record.isProxied || body.ttl === 1 ? null : body.ttl
  records.setTtl(record, ttl)
  return success(shownRecord({ ...record, ttl }))
}

function create({ records, recordsMax }: Account, zone: MockZone, body: Record<string, unknown>): ApiReply {
  const { type, content, ttl = 1, proxied = false } = body
  if (typeof body.name !== 'string' || !/^(@|(\*\.)?[\w.-]+|\*)$/.test(body.name))
    return refusal(400, 9000, 'DNS name is invalid.')
  const given = body.name === '@' ? zone.name : body.name.toLowerCase()
  const name = isWithin(given, zone.name) ? given : `${given}.${zone.name}`
  if ((type !== 'A' && type !== 'TXT') || typeof content !== 'string' || typeof proxied !== 'boolean')
    return refusal(400, 9207, 'Request body is invalid.')
  if (type === 'A' && !isIPv4(content))
    return refusal(400, 9005, 'Content for A record must be a valid IPv4 address.')
  if (!isTtl(ttl)) return refusal(400, 9021, BAD_TTL)
  if (proxied && type !== 'A') return refusal(400, 9004, 'This record type cannot be proxied.')
  if (proxied && PRIVATE.test(content))
    return refusal(400, 9003, `Target ${content} is not allowed for a proxied record.`)
  const value = type === 'TXT' ? (unquoted(content) ?? content) : content
  if (records.values(name, type).includes(value))
    return refusal(400, 81058, 'An identical record already exists.')
  if (type === 'A' && records.at(name, 'CNAME').length > 0)
    return refusal(400, 81054, 'A CNAME record with that host already exists.')
  if (name !== zone.name && records.at(name, 'NS').length > 0)
    return refusal(400, 81056, 'NS records with that host already exist.')
  if (records.all(zone).length >= (recordsMax ?? RECORDS_MAX))
    return refusal(400, 81045, 'Record quota exceeded.')
  const fields = { name, type, value, written: content, isProxied: proxied }
  return success(shownRecord(records.add({ ...fields, ttl: proxied || ttl === 1 ? null : ttl })))
}

function isTtl(ttl: unknown): ttl is number {
  return typeof ttl === 'number' && Number.isInteger(ttl) && (ttl === 1 || (ttl >= 60 && ttl <= 86_400))
}

function idOf(zone: MockZone): string {
  return createHash('md5').update(`${zone.name} ${zone.state}`).digest('hex')
}

function shownZone(zone: MockZone) {
  const { state } = zone
  return {
    id: idOf(zone),
    name: domainToUnicode(zone.name),
    status: state === 'pending' ? state : 'active',
    type: state === 'secondary' || state === 'partial' ? state : 'full',
    paused: false,
    ...(state === 'partial' ? {} : { name_servers: NAME_SERVERS }),
  }
}

function shownRecord({ id, name, type, value, written, ttl, isProxied }: Stored) {
  const content = written ?? (type === 'TXT' ? quoted(value) : value)
  return { id, name, type, content, proxied: isProxied, ttl: ttl ?? 1, comment: null, tags: [] }
}

function paged(items: unknown[], query: URLSearchParams, usual: number, most: number): ApiReply {
  const page = Number(query.get('page') ?? 1)
  const size = Math.min(Number(query.get('per_page') ?? usual), most)
  const result = items.slice((page - 1) * size, page * size)
  const totals = { total_count: items.length, total_pages: Math.ceil(items.length / size) }
  return success(result, { result_info: { page, per_page: size, count: result.length, ...totals } })
}

function success(result: unknown, more = {}): ApiReply {
  return { status: 200, body: { result, success: true, errors: [], messages: [], ...more } }
}

function refusal(status: number, code: number, message: string, more = {}): ApiReply {
  return {
    status,
    body: { result: null, success: false, errors: [{ code, message, ...more }], messages: [] },
  }
}
