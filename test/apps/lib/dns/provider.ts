// A mock of Cloudflare or Hetzner: its API, its two name servers, and its console.

import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import type { Served } from './answers.ts'
import type { Account, Api, ApiRequest, Failure } from './api.ts'
import { cloudflareApi } from './cloudflare.ts'
import { hetznerApi } from './hetzner.ts'
import { startNameServers } from './name-servers.ts'
import { type MockZone, Records } from './records.ts'
import { servedRecords } from './zones.ts'

interface Options {
  zones?: (string | MockZone)[]
  /** How far each name server is behind. At Hetzner this begins when the action ends. */
  lagMs?: number[]
  /** How long an action of Hetzner's takes. The default is the real 20 s. */
  actionMs?: number
  /** The quota of a zone: by default Cloudflare's free 200, and 500 at Hetzner. `put` ignores it. */
  recordsMax?: number
}

interface ByHand {
  name: string
  type: string
  value: string
  ttl?: number
  isProxied?: boolean
  /** Another spelling of the value for the API to show, as a relative target or a TXT without quotes. */
  written?: string
}

const GATEWAY_PAGE = '<html><head><title>502 Bad Gateway</title></head><body>Bad Gateway</body></html>'

/** `startProvider` starts a mock on loopback, which `t` ends. */
export async function startProvider(
  t: { teardown(end: () => unknown): unknown },
  kind: 'cloudflare' | 'hetzner',
  { zones = ['example.com'], lagMs = [50, 400], actionMs = 20_000, recordsMax }: Options = {},
) {
  const records = new Records(
    zones.map(name => (typeof name === 'string' ? { name, state: 'active' } : name)),
  )
  const account: Account = { records, failure: undefined, protectedSets: new Set(), actionMs, recordsMax }
  const api = kind === 'cloudflare' ? cloudflareApi(account) : hetznerApi(account)
  const foreign: Served[] = []
  const nameServers = await startNameServers(index => servedRecords(api, records, foreign, lagMs[index] ?? 0))
  t.teardown(nameServers.close)
  const { close, ...served } = await serveApi(api, account)
  t.teardown(close)
  return {
    ...served,
    dnsPort: nameServers.port,
    nameServers: api.nameServers,
    changes: records.changes,
    ...openConsole(api, account),
    /** Adds a record that is served at once, and that the API does not show. */
    elsewhere(name: string, type: string, value: string, ttl = 300) {
      foreign.push({ name, type, value, ttl })
    },
  }
}

function openConsole(api: Api, { records, protectedSets }: Account) {
  return {
    /** Adds a record, or replaces the one with that value. The name servers have it after their lag. */
    put({ ttl, isProxied = false, ...record }: ByHand) {
      const { name, type, value } = record
      if (records.zoneOf(name) === undefined) throw new Error(`${name} is in no zone of the mock`)
      const own = isProxied ? null : (ttl ?? (api.hasSets ? records.at(name, type)[0]?.ttl : null) ?? null)
      for (const one of records.at(name, type))
        if (one.value === value) records.remove(one)
        else if (api.hasSets) records.setTtl(one, own)
      records.add({ ...record, ttl: own, isProxied: isProxied && !api.hasSets })
    },
    drop(name: string, type: string, value?: string) {
      for (const one of records.at(name, type)) if ((value ?? one.value) === one.value) records.remove(one)
    },
    /** Makes Hetzner refuse each change of a set. */
    protect(name: string, type: string) {
      protectedSets.add(`${name}/${type}`)
    },
    /** Leaves out the NS and SOA that a provider makes by itself. */
    list: () =>
      records.all().map(({ name, type, value, ttl, isProxied }) => {
        return { name, type, value, ttl: ttl ?? api.usualTtl, isProxied }
      }),
    values: (name: string, type = 'A') => records.values(name, type),
  }
}

async function serveApi(api: Api, account: Account) {
  const newToken = () => randomBytes(api.tokenChars / 2).toString('hex')
  const [token, readOnlyToken] = [newToken(), newToken()]
  /** The status is 0 if there was no answer. The path has the API's prefix and the query. */
  const requests: { at: number; method: string; path: string; status: number }[] = []
  let isRevoked = false
  let limitedSeconds = 0
  const rightOf = (given: string) =>
    given === token && !isRevoked ? 'write' : given === readOnlyToken ? 'read' : 'none'
  const serve = async (incoming: IncomingMessage, response: ServerResponse) => {
    const request = await readRequest(incoming, api.prefix)
    const entry = { at: Date.now(), method: request.method, path: incoming.url!, status: 0 }
    requests.push(entry)
    if (account.failure === 'silent') return
    if (account.failure === 'down') {
      entry.status = 502
      return void response.writeHead(502, { 'content-type': 'text/html' }).end(GATEWAY_PAGE)
    }
    const { status, headers, body } =
      account.failure === 'limited'
        ? api.limited(limitedSeconds)
        : api.answer({ ...request, right: rightOf(request.token) })
    if (account.failure === 'lost' && request.method !== 'GET') return void response.destroy()
    entry.status = status
    response.writeHead(status, { 'content-type': 'application/json', ...headers }).end(JSON.stringify(body))
  }
  const server = createServer(serve)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    api: `http://127.0.0.1:${(server.address() as AddressInfo).port}${api.prefix}`,
    token,
    readOnlyToken,
    requests,
    revoke() {
      isRevoked = true
    },
    restore() {
      isRevoked = false
    },
    /** Fails so until the next call. `lost` spares reads. `seconds` is Cloudflare's `Retry-After`. */
    fail(mode?: Failure, { seconds = 300 } = {}) {
      account.failure = mode
      limitedSeconds = seconds
    },
    close() {
      server.close().closeAllConnections()
    },
  }
}

async function readRequest(incoming: IncomingMessage, prefix: string): Promise<Omit<ApiRequest, 'right'>> {
  const { pathname, searchParams: query } = new URL(incoming.url!, 'http://mock.test')
  const { authorization = '', 'content-type': type = '' } = incoming.headers
  const body = await json(incoming).catch(() => undefined)
  const below = pathname.startsWith(`${prefix}/`) ? pathname.slice(prefix.length + 1) : ''
  return {
    method: incoming.method!,
    path: below.split('/').map(decodeURIComponent),
    query,
    body: type.startsWith('application/json') ? body : undefined,
    token: /^Bearer (.*)$/.exec(authorization)?.[1] ?? '',
  }
}
