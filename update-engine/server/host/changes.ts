import type { Request } from '#lib/http/request.ts'
import { obstacleOf } from '../channels.ts'
import { patchPolicy } from '../patch.ts'
import { readPolicy } from '../policy.ts'
import { CommandError, command, readCommand } from '../rollout/command.ts'
import { viewGroup } from '../views.ts'
import { isOwnPage, type Visitor } from './access.ts'
import type { ApiDesk } from './api.ts'
import { ApiError, bodyOf, decode, groupOf, unknown } from './api-request.ts'

/** A request that changes something. */
interface Change {
  /** The group or machine that the path names. */
  id: string
  request: Request
  query: URLSearchParams
  who: string
}

type Handler = (change: Change, desk: ApiDesk) => object | Promise<object>

const HANDLERS: ReadonlyMap<string, Handler> = new Map<string, Handler>([
  ['POST groups/ID/rollout', steer],
  ['PUT groups/ID/policy', setRules],
  ['PATCH groups/ID/policy', setRules],
])

/** Does what an admin asks for, and returns the answer once the change is on the disk. @throws ApiError, UserError */
export async function change(
  path: string,
  query: URLSearchParams,
  request: Request,
  visitor: Visitor,
  desk: ApiDesk,
): Promise<object> {
  if (visitor.role !== 'admin') throw new ApiError(403, 'only the token of an admin may change something')
  if (visitor.hasCookie && !isOwnPage(request, desk.url))
    throw new ApiError(403, 'only the page of this server may use its cookie; behind a proxy, set --url')
  const parts = path.split('/').map(decode)
  const handler = HANDLERS.get(
    `${request.method} ${parts.map((part, at) => (at === 1 ? 'ID' : part)).join('/')}`,
  )
  if (handler === undefined) throw unknown(`${request.method} ${path}`)
  const answer = await handler({ id: parts[1] ?? '', request, query, who: visitor.name }, desk)
  if (await desk.store.settled()) return answer
  throw new ApiError(503, 'the disk of this server takes no writes: the change holds until it ends')
}

async function steer({ id, request, who }: Change, desk: ApiDesk): Promise<object> {
  const { fleet, now } = desk
  groupOf(fleet, id)
  const wanted = readCommand(bodyOf(request))
  let { catalog } = desk
  if ('version' in wanted) {
    // The operator may have copied or revoked the version a moment ago.
    catalog = (await desk.refresh?.()) ?? catalog
    const obstacle = obstacleOf(catalog, id, wanted.version)
    if (obstacle !== undefined) throw new CommandError(obstacle, 'version')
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
