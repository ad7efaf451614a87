import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type AppAnswer, decodeAnswer } from '../../../update-engine/omaha/answer.ts'
import { type AppRequest, encodeRequest, ORLOP_APP } from '../../../update-engine/omaha/request.ts'
import { type ServerSettings, UpdateServer } from '../../../update-engine/server/host/server.ts'
import { makeToken } from '../../../update-engine/server/host/tokens.ts'
import { blocksOf } from './machine.ts'
import { Mirror } from './mirror.ts'

const MINUTE = 60_000

/** A request to the API. A `token` of null sends none. */
export interface ApiOptions {
  body?: unknown
  token?: string | null
  headers?: Record<string, string>
  method?: string
}

/** The differences from a check of a machine in group `stable` that runs 1.0.0. */
export type AskOptions = Partial<AppRequest> & { isOnDemand?: boolean; headers?: Record<string, string> }

/** Asks the API of the server at `url`. */
export async function askApi(url: string, path: string, options: ApiOptions) {
  const { body, token = null, headers = {}, method = body === undefined ? 'GET' : 'POST' } = options
  const answer = await fetch(`${url}/api/v1/${path}`, {
    method,
    headers: token === null ? headers : { authorization: `Bearer ${token}`, ...headers },
    ...(body === undefined ? {} : { body: typeof body === 'string' ? body : JSON.stringify(body) }),
  })
  return { status: answer.status, headers: answer.headers, body: await answer.json() }
}

/** The body of a machine's request. */
export function requestOf(
  id: string,
  { isOnDemand = false, headers: _, ...change }: AskOptions = {},
): string {
  const app: AppRequest = {
    appId: ORLOP_APP,
    version: '1.0.0',
    track: 'stable',
    board: 'amd64-usr',
    machineId: id,
    bootId: 'b1',
    alias: `name-of-${id}`,
    oem: '',
    oemVersion: '',
    alephVersion: '',
    hasPing: true,
    check: {},
    events: [],
    ...change,
  }
  return encodeRequest({ client: 'x', isOnDemand, apps: [app] })
}

/** Asks the server at `url` as a machine. */
export async function askAsMachine(
  url: string,
  id: string,
  change: AskOptions = {},
): Promise<AppAnswer | { http: number; text: string }> {
  const { headers = {} } = change
  const answer = await fetch(`${url}/v1/update/`, { method: 'POST', headers, body: requestOf(id, change) })
  if (answer.status !== 200) return { http: answer.status, text: await answer.text() }
  return decodeAnswer(Buffer.from(await answer.arrayBuffer()))[0]!
}

/**
 * Starts an update server with a clock of its own, the admin alice, and a channel `stable` that offers 1.1.0 and,
 * from there, 1.2.0.
 */
export async function setUpServer(
  t: { teardown(end: () => unknown): void },
  more: Partial<ServerSettings> = {},
) {
  const { data = await mkdtemp(join(tmpdir(), 'orlop-server-')) } = more
  const mirror = new Mirror(await mkdtemp(join(tmpdir(), 'orlop-mirror-')))
  const release = (version: string, change = {}) =>
    mirror.release({ version, root: blocksOf([1, 2, 3]) }, change)
  const offered = [await release('1.1.0'), { ...(await release('1.2.0')), from: '1.1.0' }]
  await mirror.channel(offered)
  const lines: string[] = []
  const clock = { now: Date.now() }
  const settings: ServerSettings = {
    data,
    host: '127.0.0.1',
    port: 0,
    releases: [mirror.folder],
    log: line => lines.push(line),
    now: () => clock.now,
    ...more,
  }
  let server = await UpdateServer.start(settings)
  const admin = await makeToken(server.state.store.database, 'alice', 'admin')
  t.teardown(async () => {
    await server.close()
    await rm(data, { recursive: true })
    await rm(mirror.folder, { recursive: true })
  })
  const api = (path: string, options: ApiOptions = {}) =>
    askApi(server.url, path, { token: admin, ...options })
  const ask = (id: string, change?: AskOptions) => askAsMachine(server.url, id, change)
  const restart = async (change: Partial<ServerSettings> = {}): Promise<void> => {
    await server.close()
    server = await UpdateServer.start(Object.assign(settings, change))
  }
  const pass = (minutes: number): void => {
    for (let count = 0; count < minutes; count++) {
      clock.now += MINUTE
      server.state.tick()
    }
  }
  return {
    pass,
    data,
    mirror,
    release,
    offered,
    lines,
    clock,
    api,
    ask,
    restart,
    admin,
    server: () => server,
  }
}
