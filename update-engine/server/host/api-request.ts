import type { Request } from '#lib/http/request.ts'
import { isObject } from '#lib/object.ts'
import { printable } from '#lib/printable.ts'
import { textOf } from '#lib/text/decode.ts'
import { parseJson } from '#lib/text/json.ts'
import type { Fleet } from '../rollout/fleet.ts'
import type { Group, Machine } from '../rollout/model.ts'

/** A rejected request, with a message and the field that is wrong. */
export class ApiError extends Error {
  readonly status: number
  readonly field: string | undefined

  constructor(status: number, message: string, field?: string) {
    super(message)
    this.status = status
    this.field = field
  }
}

/** The group that a path names. @throws ApiError */
export function groupOf(fleet: Fleet, id: string): Group {
  const group = fleet.groups.get(id)
  if (group !== undefined) return group
  throw new ApiError(
    404,
    `there is no group ${id}: a group is created by its first machine or by POST groups`,
  )
}

/** The machine that a path names. @throws ApiError */
export function machineOf(fleet: Fleet, id: string): Machine {
  const machine = fleet.machines.get(id)
  if (machine !== undefined) return machine
  throw new ApiError(404, `no machine ${printable(id)} has been seen, or it was removed`)
}

/** The object in the body of a request. @throws UserError, ApiError */
export function bodyOf(request: Request): object {
  const value = parseJson(textOf(request.body, 'the body'), 'the body')
  if (isObject(value)) return value
  throw new ApiError(400, 'the body must be a JSON object')
}

/** Decodes a path, or a part of one. @throws ApiError */
export function decode(part: string): string {
  try {
    return decodeURIComponent(part)
  } catch {
    throw new ApiError(400, 'the path has an invalid escape')
  }
}

/** The error for a request that the API does not have. */
export function unknown(path: string): ApiError {
  return new ApiError(404, `unknown API path: ${path}`)
}
