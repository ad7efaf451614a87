// The zones, rrsets and actions of Hetzner's Cloud API. Where its reference is silent, the mock refuses.
//
// Sources: https://docs.hetzner.cloud/reference/cloud. From GitHub: an action's 20 s (qdm12/ddns-updater), that the API
// shows a change before its action ends (the recorded exchanges of dns-lexicon/dns-lexicon), `not_found` for a set that
// is gone (hetzner/cert-manager-webhook-hetzner), relative targets (hetzner/external-dns-hetzner-webhook), and
// `token_readonly` (Hetzner's Go library). The quoting of TXT values is from Pulumi's page on hcloud's ZoneRrset.

import { isIPv4 } from 'node:net'
import { fieldsOf, isObject } from '#lib/object.ts'
import { type Account, type Api, type ApiReply, type ApiRequest, quoted, unquoted } from './api.ts'
import { isWithin, type MockZone, type Stored } from './records.ts'

const NAME_SERVERS = ['hydrogen.ns.hetzner.test', 'oxygen.ns.hetzner.test']
const SOA = `${NAME_SERVERS[0]}. dns.hetzner.test. 2026010100 86400 10800 3600000 3600`
const ZONE_TTL = 3600
const RECORDS_MAX = 500
const REQUESTS_MAX = 3600
const FIRST_ZONE_ID = 53_001
const FIRST_ACTION_ID = 590_000_000_000_001
const COMMANDS = new Map([
  ['add_records', { command: 'add_rrset_records', fields: ['records', 'ttl'] }],
  ['remove_records', { command: 'remove_rrset_records', fields: ['records'] }],
  ['change_ttl', { command: 'change_rrset_ttl', fields: ['ttl'] }],
])

interface Action {
  id: number
  command: string
  endsAt: number
  fails: boolean
}

/** `hetznerApi` allows 3,600 requests at once, and one more each second. */
export function hetznerApi(account: Account): Api {
  const actions: Action[] = []
  let fullAt = 0
  return {
    prefix: '/v1',
    tokenChars: 64,
    nameServers: NAME_SERVERS,
    usualTtl: ZONE_TTL,
    absentTtl: 3600,
    hasSets: true,
    limited,
    answer(request) {
      const now = Date.now() / 1000
      if (fullAt - now > REQUESTS_MAX - 1) return limited()
      fullAt = Math.max(fullAt, now) + 1
      return { ...route(account, actions, request), headers: limitHeaders(fullAt - now) }
    },
  }
}

/** Hetzner sends no `Retry-After`. */
function limited(): ApiReply {
  const reply = refusal(429, 'rate_limit_exceeded', 'limit of 3600 requests per hour reached')
  return { ...reply, headers: limitHeaders(REQUESTS_MAX) }
}

function limitHeaders(used: number) {
  return {
    'ratelimit-limit': REQUESTS_MAX,
    'ratelimit-remaining': Math.floor(REQUESTS_MAX - used),
    'ratelimit-reset': Math.ceil(Date.now() / 1000 + used),
  }
}

function route(account: Account, actions: Action[], request: ApiRequest): ApiReply {
  const { method, path, query, right } = request
  const [root, zoneId, kind, label, type, more, verb = ''] = path
  const { zones } = account.records
  if (right === 'none') return refusal(401, 'unauthorized', 'unable to authenticate')
  if (method !== 'GET' && right !== 'write') return refusal(403, 'token_readonly', 'the token is read-only')
  const shown = zones.map((zone, index) => shownZone(zone, FIRST_ZONE_ID + index))
  if (method === 'GET' && path.join('/') === 'zones') return paged('zones', shown, query, 50)
  if (method === 'GET' && path.join('/') === 'zones/actions') {
    const ids = query.getAll('id').map(Number)
    const wanted = actions.filter(({ id }) => ids.length === 0 || ids.includes(id))
    return paged('actions', wanted.map(shownAction), query, 50)
  }
  const index = shown.findIndex(({ id, name }) => zoneId === String(id) || zoneId === name)
  const zone = zones[index]
  if (root !== 'zones' || zone === undefined) return refusal(404, 'not_found', 'zone not found')
  if (method === 'GET' && kind === undefined) return { status: 200, body: { zone: shown[index] } }
  if (kind !== 'rrsets') return refusal(404, 'not_found', 'not found')
  if (shown[index]!.mode !== 'primary') return refusal(422, 'incorrect_zone_mode', 'the zone is not primary')
  if (method === 'GET' && label === undefined) return paged('rrsets', shownSets(account, zone), query, 100)
  if (method === 'GET' && more === undefined) {
    const rrset = shownSets(account, zone).find(set => set.id === `${label}/${type}`)
    return rrset ? { status: 200, body: { rrset } } : refusal(404, 'not_found', 'RRSet not found')
  }
  const command = COMMANDS.get(verb)?.command
  if (method !== 'POST' || more !== 'actions' || !command) return refusal(404, 'not_found', 'not found')
  if (!/^(@|(\*|[a-z\d_-]+)(\.[a-z\d_-]+)*)$/.test(label!) || isWithin(label!, zone.name))
    return invalid('name')
  const name = label === '@' ? zone.name : `${label}.${zone.name}`
  const change = planned(account, zone, { name, type: type! }, verb, request.body)
  if (typeof change !== 'function') return change
  const fails = account.failure === 'action'
  if (!fails) change()
  const action = {
    id: FIRST_ACTION_ID + actions.length,
    command,
    endsAt: Date.now() + account.actionMs,
    fails,
  }
  actions.push(action)
  return { status: 201, body: { action: shownAction({ ...action, endsAt: Infinity }) } }
}

/** `planned` returns the change, or its refusal. Name servers get a change only after its action. */
function planned(
  { records, failure, protectedSets, actionMs, recordsMax }: Account,
  zone: MockZone,
  { name, type }: { name: string; type: string },
  verb: string,
  body: unknown,
): ApiReply | (() => void) {
  if (!isObject(body)) return refusal(400, 'json_error', 'invalid JSON')
  const unknown = Object.keys(body).find(key => !COMMANDS.get(verb)!.fields.includes(key))
  if (unknown !== undefined) return invalid(unknown)
  const ttl = (body.ttl ?? null) as number | null
  if (ttl !== null && !(Number.isInteger(ttl) && ttl >= 60 && ttl < 2 ** 31)) return invalid('ttl')
  if (failure === 'locked') return refusal(423, 'locked', 'there is already an action running')
  const set = records.at(name, type)
  if (set.length === 0 && verb !== 'add_records') return refusal(404, 'not_found', 'RRSet not found')
  if (protectedSets.has(`${name}/${type}`)) return refusal(423, 'protected', 'RRSet is protected')
  const setTtl = () => {
    for (const record of set) records.setTtl(record, ttl, actionMs)
  }
  if (verb === 'change_ttl') return setTtl
  const given = Array.isArray(body.records) ? body.records.map(one => String(fieldsOf(one).value)) : []
  if (given.length === 0 || given.length > 50 || new Set(given).size < given.length) return invalid('records')
  const known = set.filter(record => given.includes(shownValue(record)))
  if (verb === 'remove_records') {
    if (known.length < given.length) return invalid('records')
    return () => {
      for (const record of known) records.remove(record, actionMs)
    }
  }
  const values = given.map(text => (type === 'TXT' ? unquoted(text) : type === 'A' && isIPv4(text) && text))
  if (known.length > 0 || !values.every(value => typeof value === 'string')) return invalid('records')
  if (ttl !== null && (set[0]?.ttl ?? ttl) !== ttl) return invalid('ttl')
  if (records.at(name, 'CNAME').length > 0) return invalid('type')
  if (records.all(zone).length + values.length > (recordsMax ?? RECORDS_MAX))
    return refusal(403, 'resource_limit_exceeded', 'record limit exceeded')
  return () => {
    // Without a TTL the reference promises the zone's default, and makes no exception for a set that has its own.
    setTtl()
    for (const value of values) records.add({ name, type, value, ttl, isProxied: false }, actionMs)
  }
}

function shownZone({ name, state }: MockZone, id: number) {
  const assigned = NAME_SERVERS.map(server => `${server}.`)
  const delegation =
    state === 'pending'
      ? { delegated: ['ns.registrar.test.'], delegation_status: 'invalid' }
      : { delegated: assigned, delegation_status: 'valid' }
  const mode = state === 'secondary' || state === 'partial' ? 'secondary' : 'primary'
  return {
    id,
    name,
    mode,
    ttl: ZONE_TTL,
    status: 'ok',
    authoritative_nameservers: { assigned, ...delegation },
  }
}

function shownSets({ records, protectedSets }: Account, zone: MockZone) {
  const shown = (whole: string, type: string, ttl: number | null, values: string[]) => {
    const name = whole === zone.name ? '@' : whole.slice(0, -zone.name.length - 1)
    const protection = { change: protectedSets.has(`${whole}/${type}`) }
    return {
      id: `${name}/${type}`,
      name,
      type,
      ttl,
      protection,
      records: values.map(value => ({ value, comment: '' })),
    }
  }
  const sets = Map.groupBy(records.all(zone), ({ name, type }) => `${name}/${type}`)
  const servers = NAME_SERVERS.map(server => `${server}.`)
  return [
    shown(zone.name, 'NS', null, servers),
    shown(zone.name, 'SOA', null, [SOA]),
    ...sets.values().map(set => shown(set[0]!.name, set[0]!.type, set[0]!.ttl, set.map(shownValue))),
  ]
}

function shownValue({ type, value, written }: Stored): string {
  return written ?? (type === 'TXT' ? quoted(value) : type === 'CNAME' || type === 'NS' ? `${value}.` : value)
}

function shownAction({ id, command, endsAt, fails }: Action) {
  if (Date.now() < endsAt) return { id, command, status: 'running', progress: 0, error: null }
  const error = fails ? { code: 'action_failed', message: 'Action failed' } : null
  return { id, command, status: fails ? 'error' : 'success', progress: 100, error }
}

function paged(key: string, items: unknown[], query: URLSearchParams, most: number): ApiReply {
  const page = Number(query.get('page') ?? 1)
  const size = Math.min(Number(query.get('per_page') ?? 25), most)
  const last = Math.max(Math.ceil(items.length / size), 1)
  const around = { previous_page: page > 1 ? page - 1 : null, next_page: page < last ? page + 1 : null }
  const pagination = { page, per_page: size, ...around, last_page: last, total_entries: items.length }
  return { status: 200, body: { meta: { pagination }, [key]: items.slice((page - 1) * size, page * size) } }
}

function invalid(field: string): ApiReply {
  return refusal(422, 'invalid_input', `invalid input in field '${field}'`)
}

function refusal(status: number, code: string, message: string): ApiReply {
  return { status, body: { error: { code, message, details: null } } }
}
