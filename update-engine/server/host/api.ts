import { UserError } from '#lib/errors.ts'
import { headerBlock } from '#lib/http/header.ts'
import type { Reply } from '#lib/http/reply.ts'
import type { Request } from '#lib/http/request.ts'
import { Fields } from '../../release/fields.ts'
import type { Happening, MachineLife, Session } from '../api.ts'
import { listChannels, listReleases } from '../channels.ts'
import { listMachines, readLimit, readWanted, rowOf } from '../list.ts'
import { isProxied } from '../proxy.ts'
import { readQuery } from '../query.ts'
import { isRetired } from '../retired.ts'
import { CommandError } from '../rollout/command.ts'
import type { Fleet } from '../rollout/fleet.ts'
import { countFleet, viewGroup, viewHappening, viewTimeline } from '../views.ts'
import { cookieHeader, endCookieHeader, isOwnPage, type Visitor } from './access.ts'
import { ApiError, bodyOf, decode, groupOf, machineOf, unknown } from './api-request.ts'
import type { Catalog } from './catalog.ts'
import { change } from './changes.ts'
import type { Kept, Store } from './store.ts'
import type { TokenGate } from './tokens.ts'

export interface ApiDesk {
  fleet: Fleet
  store: Store
  catalog: Catalog
  gate: TokenGate
  now: number
  isEncrypted: boolean
  /** The value of `--url`. */
  url?: string | undefined
  /** Reads the folders of releases again. */
  refresh?: () => Promise<Catalog>
}

const JSON_HEADERS = headerBlock([
  ['Content-Type', 'application/json'],
  ['Cache-Control', 'no-store'],
  ['X-Content-Type-Options', 'nosniff'],
])
const HISTORY_MAX = 200
/** Anybody may try to sign in, and a token has at most 108 characters. */
const SIGN_IN_BYTES_MAX = 1024
const DAY_MS = 86_400_000

/** Builds a JSON response. */
export function json(status: number, value: unknown, headers = ''): Reply {
  return { status, headers: JSON_HEADERS + headers, body: JSON.stringify(value) }
}

/** Answers a request below `/api/v1/`; `path` is the rest of the URL path. */
export async function answerApi(
  path: string,
  request: Request,
  visitor: Visitor,
  desk: ApiDesk,
): Promise<Reply> {
  try {
    if (path === 'session') return await answerSession(request, visitor, desk)
    if (visitor.role === 'none')
      throw new ApiError(401, 'a token is required; create one with orlop serve token NAME --data DIR')
    const { query, warnings } = readQuery(request.method, decode(path), request.query)
    if (request.method !== 'GET' && request.method !== 'HEAD')
      return json(200, await change(path, query, request, visitor, desk))
    // Somebody who is about to set a version must see the one that was copied a moment ago.
    const catalog = (path === 'releases' ? await desk.refresh?.() : undefined) ?? desk.catalog
    const answer = answerGet(path, query, { ...desk, catalog })
    return json(200, warnings.length === 0 ? answer : { ...answer, warnings })
  } catch (error) {
    if (error instanceof ApiError) return refusal(error.status, error.message, error.field)
    if (error instanceof CommandError) return refusal(409, error.message, error.field)
    if (error instanceof UserError) return refusal(400, error.message)
    throw error
  }
}

function refusal(status: number, error: string, field?: string): Reply {
  return json(status, field === undefined ? { error } : { error, field })
}

async function answerSession(request: Request, visitor: Visitor, desk: ApiDesk): Promise<Reply> {
  readQuery(request.method, 'session', request.query)
  const { role, hasCookie } = visitor
  if (request.method === 'GET')
    return json(200, (hasCookie ? { role, isSignedIn: true } : { role }) satisfies Session)
  if (request.method !== 'POST' && request.method !== 'DELETE')
    throw new ApiError(405, 'session supports only GET, POST and DELETE')
  if (!isOwnPage(request, desk.url))
    throw new ApiError(403, 'only the page of this server may sign in or out; behind a proxy, set --url')
  if (request.method === 'DELETE') return json(200, { role: 'none' } satisfies Session, endCookieHeader())
  if (request.bodyBytes > SIGN_IN_BYTES_MAX) throw new ApiError(413, 'the token is too long', 'token')
  const body = bodyOf(request)
  new Fields(body, 'the body').only(['token'])
  const { token } = body as { token?: unknown }
  const known = typeof token === 'string' ? await desk.gate.identify(token) : undefined
  if (known === 'busy') throw new ApiError(429, 'too many tokens are being verified; try again')
  if (known === undefined) throw new ApiError(401, 'this token is invalid, or was revoked', 'token')
  const isEncrypted = desk.isEncrypted || request.header('origin')?.startsWith('https:') === true
  const cookie = cookieHeader(token as string, isEncrypted, desk.url !== undefined || isProxied(request))
  return json(200, { role: known.role } satisfies Session, cookie)
}

function answerGet(path: string, query: URLSearchParams, { fleet, store, catalog, now }: ApiDesk): object {
  const [kind, id, part, ...more] = path.split('/').map(decode)
  if (more.length > 0) throw unknown(path)
  if (kind === 'groups' && id === undefined)
    return { groups: [...fleet.groups.values()].map(group => viewGroup(fleet, group, now, catalog)) }
  if (kind === 'groups' && part === 'policy') return groupOf(fleet, id!).policy
  if (kind === 'groups' && part === undefined) return viewGroup(fleet, groupOf(fleet, id!), now, catalog)
  if (kind === 'machines' && id === undefined)
    return listMachines(fleet.machines.values(), readWanted(query, now), machine => isRetired(fleet, machine))
  if (kind === 'machines' && part === undefined) return lifeOf(id!, fleet, store)
  if (id !== undefined) throw unknown(path)
  if (kind === 'releases') return listReleases(catalog, query.get('group') ?? undefined, now)
  if (kind === 'channels') return listChannels(catalog, now)
  if (kind === 'activity') return activity(query, fleet, store)
  if (kind === 'timeline') return timeline(query, fleet, store, now)
  throw unknown(path)
}

function lifeOf(id: string, fleet: Fleet, store: Store): MachineLife {
  const machine = machineOf(fleet, id)
  const history = viewAll(store.history({ machine: id, limit: HISTORY_MAX }), fleet)
  return {
    ...rowOf(machine, isRetired(fleet, machine)),
    firstSeen: new Date(machine.firstSeen).toISOString(),
    history,
  }
}

function viewAll(kept: readonly Kept[], { machines }: Fleet): Happening[] {
  return kept.map(one => viewHappening(one, machines))
}

function activity(query: URLSearchParams, fleet: Fleet, store: Store): object {
  const after = query.get('after')
  if (after !== null && !/^\d{1,15}$/.test(after))
    throw new ApiError(400, 'invalid after; use the value from the previous response', 'after')
  const limit = readLimit(query.get('limit'))
  const kept = store.history({ before: after === null ? undefined : Number(after), limit })
  const events = viewAll(kept, fleet)
  return kept.length < limit ? { events } : { events, after: String(kept.at(-1)!.number) }
}

function timeline(query: URLSearchParams, fleet: Fleet, store: Store, now: number): object {
  const by = query.get('by') ?? 'version'
  if (by !== 'version' && by !== 'state') throw new ApiError(400, 'by must be version or state', 'by')
  const time = (name: string, otherwise: number): number => {
    const text = query.get(name)
    const at = text === null ? otherwise : Date.parse(text)
    if (Number.isNaN(at)) throw new ApiError(400, `${name} must be a time such as 2026-12-18T17:00:00Z`, name)
    return at
  }
  const to = time('to', now)
  const samples = store.samples(time('from', now - DAY_MS), to)
  if (to >= now) samples.push({ at: now, ...countFleet(fleet) })
  return viewTimeline(
    samples.map(({ at, states, versions }) => ({ at, counts: by === 'state' ? states : versions })),
  )
}
