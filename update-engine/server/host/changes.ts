import type { Request } from '#lib/http/request.ts'
import { Fields } from '../../release/fields.ts'
import { obstacleOf } from '../channels.ts'
import { readSeenUntil } from '../list.ts'
import { patchPolicy } from '../patch.ts'
import { readPolicy } from '../policy.ts'
import { CommandError, command, readCommand, versionOf } from '../rollout/command.ts'
import { viewGroup } from '../views.ts'
import { isOwnPage, type Visitor } from './access.ts'
import type { ApiDesk } from './api.ts'
import { ApiError, bodyOf, decode, groupOf, machineOf, unknown } from './api-request.ts'

interface Change {
  /** The group or machine that the path names. */
  id: string
  request: Request
  query: URLSearchParams
  who: string
}

type Handler = (change: Change, desk: ApiDesk) => object | Promise<object>

const HANDLERS: ReadonlyMap<string, Handler> = new Map<string, Handler>([
  ['POST groups', prepareGroup],
  ['DELETE groups/ID', removeGroup],
  ['POST groups/ID/rollout', steer],
  ['PUT groups/ID/policy', setRules],
  ['PATCH groups/ID/policy', setRules],
  ['DELETE machines', removeUnseen],
  ['DELETE machines/ID', removeMachine],
])

/** Does what an admin asks for, and returns the answer once the change is on the disk. @throws ApiError, UserError */
export async function change(
  path: string,
  query: URLSearchParams,
  request: Request,
  visitor: Visitor,
  desk: ApiDesk,
): Promise<object> {
  if (visitor.role !== 'admin') throw new ApiError(403, 'changes require an admin token')
  if (visitor.hasCookie && !isOwnPage(request, desk.url))
    throw new ApiError(403, 'only the page of this server may use its cookie; behind a proxy, set --url')
  const parts = path.split('/').map(decode)
  const handler = HANDLERS.get(
    `${request.method} ${parts.map((part, at) => (at === 1 ? 'ID' : part)).join('/')}`,
  )
  if (handler === undefined) throw unknown(`${request.method} ${path}`)
  const answer = await handler({ id: parts[1] ?? '', request, query, who: visitor.name }, desk)
  if (await desk.store.settled()) return answer
  throw new ApiError(
    503,
    'the database cannot be written: the change is in effect, but is lost if the server stops',
  )
}

async function steer({ id, request, who }: Change, desk: ApiDesk): Promise<object> {
  const { fleet, now } = desk
  groupOf(fleet, id)
  const wanted = readCommand(bodyOf(request))
  // The operator may have copied or revoked the version a moment ago.
  const hasVersion = wanted.action === 'target' || wanted.action === 'back'
  const catalog = (hasVersion ? await desk.refresh?.() : undefined) ?? desk.catalog
  const version = versionOf(groupOf(fleet, id), wanted)
  const obstacle = version === undefined ? undefined : obstacleOf(catalog, id, version)
  if (obstacle !== undefined) {
    const [problem] = catalog.problems
    throw new CommandError(problem === undefined ? obstacle : `${obstacle} (${problem})`, 'version')
  }
  command(fleet, groupOf(fleet, id), wanted, undefined, { who, now })
  return viewGroup(fleet, groupOf(fleet, id), now, catalog)
}

function setRules({ id, request, who }: Change, { fleet, catalog, now }: ApiDesk): object {
  const group = groupOf(fleet, id)
  const body = bodyOf(request)
  fleet.setPolicy(group, request.method === 'PUT' ? readPolicy(body) : patchPolicy(group.policy, body), who)
  return viewGroup(fleet, groupOf(fleet, id), now, catalog)
}

function prepareGroup({ request, who }: Change, { fleet, catalog, now }: ApiDesk): object {
  const id = new Fields(bodyOf(request), 'the body').only(['id']).text('id', /^/, 'the name of a group')
  return viewGroup(fleet, fleet.prepare(id, who), now, catalog)
}

function removeGroup({ id, request, who }: Change, { fleet }: ApiDesk): object {
  refuseBody(request)
  fleet.removeGroup(groupOf(fleet, id).id, who)
  return { removed: 1 }
}

function removeMachine({ id, request, who }: Change, { fleet, now }: ApiDesk): object {
  refuseBody(request)
  return { removed: fleet.remove([machineOf(fleet, id).id], who, now) }
}

function removeUnseen({ request, query, who }: Change, { fleet, now }: ApiDesk): object {
  refuseBody(request)
  const seenUntil = readSeenUntil(query.get('unseenDays') ?? undefined, now)
  if (seenUntil === undefined)
    throw new ApiError(
      400,
      'specify a machine, or the days since machines were last seen: ?unseenDays=30',
      'unseenDays',
    )
  const group = query.get('group')
  const ids = group === null ? fleet.machines.keys() : fleet.count(groupOf(fleet, group).id).machines.values()
  return {
    removed: fleet.remove(
      ids.filter(id => fleet.machines.get(id)!.lastSeen <= seenUntil),
      who,
      now,
    ),
  }
}

/** A filter in a body would be ignored, and more would be removed than was meant. */
function refuseBody(request: Request): void {
  if (request.bodyBytes > 0) throw new ApiError(400, 'DELETE takes no body')
}
