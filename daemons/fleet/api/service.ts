import type { TargetState } from '#lib/fleet/model.ts'
import type { NewUnit } from '#lib/fleet/registry/registry.ts'
import type { LookBody, UnitStateBody } from '#lib/fleet/shapes.ts'
import { hashUnit } from '#lib/fleet/unit/file.ts'
import { isTemplate, nameProblem } from '#lib/fleet/unit/name.ts'
import { optionsProblem } from '#lib/fleet/unit/validate.ts'
import { inParallel } from '#lib/parallel.ts'
import { type Answer, ApiRefusal, bare, json } from './answer.ts'
import type { Backend, Part } from './backend.ts'
import {
  checkContentType,
  readChanges,
  readNames,
  readRestart,
  readUnit,
  readUnits,
  type UnitRequest,
} from './body.ts'
import { DISCOVERY } from './discovery.ts'
import { pageOf, partOf, readToken } from './page.ts'
import type { Query } from './query.ts'
import type { Route } from './route.ts'

/** A request as far as answers depend on it. */
export interface ApiRequest {
  query: Query
  contentTypes: readonly string[]
  body: Buffer
}

const NO_UNIT = 'unit does not exist'

/**
 * `answer` handles the requests that have a single response. The server handles streams (events, journals).
 *
 * @throws ApiRefusal for the client; any other error is a failure of the store
 */
export async function answer(
  route: Route,
  request: ApiRequest,
  backend: Backend,
  limit: number,
): Promise<Answer> {
  const { query } = request
  switch (route.kind) {
    case 'discovery':
      return json(200, DISCOVERY)
    case 'metrics':
      return { status: 200, type: 'text/plain; version=0.0.4; charset=utf-8', body: backend.metrics() }
    case 'units':
      return await page('units', query, limit, part => backend.listUnits(part))
    case 'machines':
      return await page('machines', query, limit, async part => slice(await backend.listMachines(), part))
    case 'states':
      return await page('states', query, limit, async part => slice(await states(query, backend), part))
    case 'state':
      return json(200, await state(route.name, backend))
    case 'get':
      return json(200, await unit(route.name, backend))
    case 'why':
      return json(200, (await backend.why(route.name)) ?? missing())
    case 'delete':
      if (!(await backend.destroyUnit(route.name))) throw new ApiRefusal(404, NO_UNIT)
      return bare(204)
    case 'put':
      return await put(route.name, request, backend)
    case 'getBulk':
      return json(200, await getBulk(request, backend))
    case 'putBulk':
      return await putBulk(request, backend)
    case 'patch':
      return await patch(request, backend)
    case 'restart':
      return await restart(route.name, request, backend)
    default:
      throw new Error(`${route.kind} is not answered at once`)
  }
}

/** `page` rejects a bad token before it reads anything. */
async function page(
  key: string,
  query: Query,
  limit: number,
  list: (part: Part) => Promise<readonly object[]>,
): Promise<Answer> {
  const token = readToken(query, limit)
  return json(200, pageOf(key, await list(partOf(token)), token))
}

function slice<T>(items: readonly T[], { from, count }: Part): readonly T[] {
  return items.slice(from, from + count)
}

async function unit(name: string, backend: Backend): Promise<object> {
  return (await backend.getUnit(name)) ?? missing()
}

function missing(): never {
  throw new ApiRefusal(404, NO_UNIT)
}

async function states(query: Query, backend: Backend): Promise<readonly UnitStateBody[]> {
  const name = query.first('unitName')
  const machineId = query.first('machineID')
  const all = name === '' ? await backend.listStates() : await backend.statesOf(name)
  return machineId === '' ? all : all.filter(item => item.machineID === machineId)
}

/** `state` returns an empty state for a unit that runs nowhere, because the original's clients fail on a 404. */
async function state(name: string, backend: Backend): Promise<UnitStateBody> {
  const [first] = await backend.statesOf(name)
  return first ?? { name }
}

async function put(urlName: string, request: ApiRequest, backend: Backend): Promise<Answer> {
  checkContentType(request.contentTypes)
  const { name, options, desiredState } = readUnit(request.body)
  if (name !== '' && name !== urlName)
    throw new ApiRefusal(
      400,
      `name in URL ${JSON.stringify(urlName)} differs from unit name in request body ${JSON.stringify(name)}`,
    )
  const { isNew, desired } = await changeOf({ name: urlName, options, desiredState }, backend)
  if (isNew) await backend.putUnit(urlName, options, desired)
  else if (!(await backend.setDesired(urlName, desired))) missing()
  return bare(isNew ? 201 : 204)
}

/** `putBulk` checks all units before it writes the first. */
async function putBulk(request: ApiRequest, backend: Backend): Promise<Answer> {
  checkContentType(request.contentTypes)
  const created: NewUnit[] = []
  const changed: { name: string; desired: TargetState }[] = []
  for (const unit of readUnits(request.body)) {
    const { name, options } = unit
    try {
      const { isNew, desired } = await changeOf(unit, backend)
      if (isNew) created.push({ name, options, desired })
      else changed.push({ name, desired })
    } catch (error) {
      if (!(error instanceof ApiRefusal)) throw error
      throw new ApiRefusal(error.status, `Unit ${name}: ${error.message}`, error.retrySeconds)
    }
  }
  if (created.length > 0) await backend.putUnits(created)
  await inParallel(changed, async ({ name, desired }) => {
    if (!(await backend.setDesired(name, desired))) missing()
  })
  return bare(204)
}

async function getBulk(request: ApiRequest, backend: Backend): Promise<LookBody> {
  checkContentType(request.contentTypes)
  const body: LookBody = { units: [], states: [] }
  for (const name of new Set(readNames(request.body))) {
    const unit = await backend.getUnit(name)
    if (unit !== undefined) body.units.push(unit)
    body.states.push(...(await backend.statesOf(name)))
  }
  return body
}

/**
 * `changeOf` says whether a unit is new, or has another text, or only another desired state. It checks in the order of
 * the original, which does not check the desired state.
 */
async function changeOf(
  { name, options, desiredState }: UnitRequest,
  backend: Backend,
): Promise<{ isNew: boolean; desired: TargetState }> {
  const problem = nameProblem(name)
  if (problem !== undefined) throw new ApiRefusal(400, problem)
  const present = await backend.getUnit(name)
  const isSame =
    present !== undefined && (options.length === 0 || hashUnit(options) === hashUnit(present.options ?? []))
  if (!isSame) {
    if (options.length === 0) throw new ApiRefusal(409, 'unit does not exist and options field empty')
    const wrong = optionsProblem(options)
    if (wrong !== undefined) throw new ApiRefusal(400, wrong)
  } else if (desiredState === undefined)
    throw new ApiRefusal(409, 'must provide DesiredState to update existing unit')
  refuseTemplate(name, desiredState)
  return { isNew: !isSame, desired: desiredState ?? 'inactive' }
}

function refuseTemplate(name: string, desired: string | undefined): void {
  if (isTemplate(name) && desired !== undefined && desired !== 'inactive')
    throw new ApiRefusal(400, `cannot activate template ${JSON.stringify(name)}`)
}

async function patch(request: ApiRequest, backend: Backend): Promise<Answer> {
  for (const { machineId, key, value } of readChanges(request.body))
    await backend.setMetadata(machineId, key, value)
  return bare(204, 'application/json')
}

async function restart(name: string, request: ApiRequest, backend: Backend): Promise<Answer> {
  const { machines } = readRestart(request.body)
  const present = await backend.getUnit(name)
  if (present === undefined) missing()
  if (present.desiredState !== 'launched') throw new ApiRefusal(409, 'unit is not launched')
  const id = await backend.restart(name, machines)
  if (id === undefined)
    throw new ApiRefusal(501, 'a machine of the unit cannot restart it: stop and start it')
  return json(200, { id })
}
