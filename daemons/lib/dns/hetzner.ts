// The zones of Hetzner's Cloud API. The records of one name and type are a set with one TTL. Each change of a set
// starts an action, which takes about 20 s and can still fail. Many may run at once.

import { fieldsOf } from '../object.ts'
import { type DnsRecord, type Link, type Provider, ProviderError, type Zone } from './provider.ts'
import {
  type Fields,
  failure,
  MAKE_ROOM,
  nameOf,
  nameServersOf,
  numberOf,
  objectsOf,
  readAll,
  relativeName,
  retryMsOf,
  textOf,
  unexpected,
  unquote,
  writtenValue,
} from './replies.ts'

const ZONES_PER_PAGE = 50
const SETS_PER_PAGE = 100
const ACTIONS_PER_POLL = 50
/** A project earns one request a second. */
const POLL_MS = 1000
const POLLS_MAX = 120
/** How often a request is sent while Hetzner answers that something else is changing. */
const TRIES_MAX = 5
const BUSY_MS = 2000

const KINDS = new Map<unknown, ProviderError['kind']>([
  ['unauthorized', 'denied'],
  ['forbidden', 'denied'],
  ['token_readonly', 'denied'],
  ['maintenance', 'down'],
  ['locked', 'down'],
  ['conflict', 'down'],
  ['deprecated_api_endpoint', 'down'],
])
const NOTICES = new Map<unknown, string>([
  ['invalid', "the registrar does not name Hetzner's name servers"],
  ['partially-valid', "the registrar's name servers are only partly Hetzner's"],
  ['lame', 'the name servers that the registrar names do not answer for the zone'],
  ['unregistered', 'the domain is not registered'],
])

/** `openHetzner` returns the provider for a token of a project in Hetzner's console. */
export function openHetzner(link: Link): Provider {
  const finish = watchActions(link)
  /** Returns the set as it is if Hetzner refuses. Its reference has no codes for a value that exists or is gone. */
  const change = async (zone: Zone, record: DnsRecord, verb: string, body: unknown) => {
    const path = `/zones/${zone.id}/rrsets/${relativeName(zone, record.name)}/${record.type}`
    try {
      return await finish(fieldsOf((await ask(link, 'POST', `${path}/actions/${verb}`, body)).action))
    } catch (error) {
      if (!(error instanceof ProviderError) || error.kind !== 'refused') throw error
      const set = (await ask(link, 'GET', path, undefined, 'not_found')).rrset
      const values = set === null ? [] : valuesOf(zone, fieldsOf(set))
      return { error, values, ttl: fieldsOf(set).ttl }
    }
  }
  return {
    async zones() {
      const zones = await list(link, 'zones', '/zones', ZONES_PER_PAGE)
      return zones.filter(zone => textOf(zone.mode, 'mode of a zone') === 'primary').map(zoneOf)
    },
    async records(zone) {
      const sets = await list(link, 'rrsets', `/zones/${zone.id}/rrsets`, SETS_PER_PAGE)
      const usual = fieldsOf((await ask(link, 'GET', `/zones/${zone.id}`)).zone).ttl
      return sets.flatMap(set => {
        const [name, ttl] = [wholeName(zone, set.name), numberOf(set.ttl ?? usual, 'TTL')]
        return valuesOf(zone, set).map(value => ({ name, type: textOf(set.type, 'type'), value, ttl }))
      })
    },
    async add(zone, record, beside) {
      const records = [{ value: writtenValue(record) }]
      const addWith = (ttl: unknown) => change(zone, record, 'add_records', { ttl, records })
      // Hetzner refuses any TTL but that of the set, which may have changed since `beside` was read.
      const ttl = beside[0]?.ttl ?? record.ttl
      let refusal = await addWith(ttl)
      if (refusal?.values.includes(record.value)) return
      if (typeof refusal?.ttl === 'number' && refusal.ttl !== ttl) refusal = await addWith(refusal.ttl)
      if (refusal !== undefined) throw refusal.error
    },
    async remove(zone, record) {
      const records = [{ value: writtenValue(record) }]
      const refusal = await change(zone, record, 'remove_records', { records })
      if (refusal?.values.includes(record.value)) throw refusal.error
    },
    async setTtl(zone, records, ttl) {
      const record = records.find(one => one.ttl !== ttl)
      const refusal = record && (await change(zone, record, 'change_ttl', { ttl }))
      if (refusal !== undefined && refusal.values.length > 0) throw refusal.error
    },
  }
}

/** `ask` returns the body of a success. With the code `absent` it returns a set that is null. */
async function ask(link: Link, method: string, path: string, body?: unknown, absent?: string) {
  for (let tries = 1; ; tries++) {
    const reply = await link.call(method, path, body)
    const { status } = reply
    if (status === 200 || status === 201) return fieldsOf(reply.body)
    const { code, message } = fieldsOf(fieldsOf(reply.body).error)
    if (absent !== undefined && code === absent) return { rrset: null } as Fields
    if ((code === 'locked' || code === 'conflict') && tries < TRIES_MAX) {
      await link.sleep(BUSY_MS)
      continue
    }
    const words = `Hetzner answered ${status}${code === undefined ? '' : `: ${message} (${code})`}`
    // `RateLimit-Reset` says when all 3,600 requests are back. The next is allowed after a second.
    if (status === 429) throw failure('limited', words, retryMsOf(reply, link.now()))
    const kind = KINDS.get(code) ?? (status >= 500 || code === undefined ? 'down' : 'refused')
    throw failure(
      kind,
      code === 'resource_limit_exceeded' ? `${words}; ${MAKE_ROOM}` : words,
      retryMsOf(reply, link.now()),
    )
  }
}

/** `watchActions` polls for many actions in one request. Else 100 changes would use up half an hour's requests. */
function watchActions(link: Link): (action: Fields) => Promise<undefined> {
  let next: { ids: number[]; actions: Promise<Fields[]> } | undefined
  const poll = async (ids: number[]) => {
    await link.sleep(POLL_MS)
    if (next?.ids === ids) next = undefined
    const path = `/zones/actions?per_page=${ACTIONS_PER_POLL}&id=${ids.join('&id=')}`
    return objectsOf((await ask(link, 'GET', path)).actions, 'list of actions')
  }
  return async action => {
    for (let polls = 0; action.status === 'running'; polls++) {
      if (polls === POLLS_MAX) throw failure('down', 'Hetzner has not finished a change in time')
      const id = numberOf(action.id, 'action')
      if (next === undefined || next.ids.length === ACTIONS_PER_POLL) {
        const ids: number[] = []
        next = { ids, actions: poll(ids) }
      }
      next.ids.push(id)
      action = fieldsOf((await next.actions).find(one => one.id === id))
    }
    if (action.status === 'success') return
    if (action.status !== 'error') throw unexpected('action')
    const { code, message } = fieldsOf(action.error)
    // Not `refused`: the API may show the change although the name servers lack it.
    throw failure('down', `Hetzner failed to make a change: ${message} (${code})`)
  }
}

function list(link: Link, key: string, path: string, perPage: number): Promise<Fields[]> {
  return readAll(`list of ${key}`, async page => {
    const body = await ask(link, 'GET', `${path}?page=${page}&per_page=${perPage}`)
    const { total_entries: total, next_page: next } = fieldsOf(fieldsOf(body.meta).pagination)
    if (next !== null && next !== page + 1) throw unexpected(`list of ${key}`)
    return { items: body[key], total, isLast: next === null }
  })
}

function zoneOf({ id, name, status, authoritative_nameservers: servers }: Fields): Zone {
  const { assigned, delegation_status: delegation } = fieldsOf(servers)
  const zone = { id: String(numberOf(id, 'id')), name: nameOf(name), nameServers: nameServersOf(assigned) }
  const notice = status === 'error' ? 'Hetzner reports an error of the zone' : NOTICES.get(delegation)
  return notice === undefined ? zone : { ...zone, notice }
}

function valuesOf(zone: Zone, { type, records }: Fields): string[] {
  return objectsOf(records, 'set of records').map(record => {
    const value = textOf(record.value, 'value of a record')
    return type === 'CNAME' || type === 'NS'
      ? wholeName(zone, value)
      : type === 'TXT'
        ? unquote(value)
        : value
  })
}

/** As in a zone file, a name without a dot at its end is in the zone. */
function wholeName(zone: Zone, value: unknown): string {
  const name = textOf(value, 'name')
  return name === '@' ? zone.name : nameOf(name.endsWith('.') ? name : `${name}.${zone.name}`)
}
