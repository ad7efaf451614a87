// The answers of a discovery service. Whoever knows the token can write there, so nothing in them is trusted.

import { UserError } from '#lib/errors.ts'
import { fieldsIn } from '#lib/object.ts'

/** No token is for more members, and each registration makes the machine knock somewhere. */
const REGISTRATIONS_MAX = 100

/** `sizeIn` reads the answer for `_config/size`. @throws UserError */
export function sizeIn(text: string): number {
  const { value } = nodeIn(text)
  if (typeof value !== 'string' || !/^\+?[1-9]\d{0,8}$/.test(value)) throw new UserError('invalid size')
  return Math.min(Number(value), REGISTRATIONS_MAX)
}

/** `registrationsIn` reads the listing of a token, and returns values such as `name=URL,name=URL`. @throws UserError */
export function registrationsIn(text: string): string[] {
  const { nodes } = nodeIn(text)
  const values: unknown[] = Array.isArray(nodes) ? nodes.map(node => node?.value) : []
  return values.filter(value => typeof value === 'string').slice(0, REGISTRATIONS_MAX)
}

function nodeIn(text: string): { value?: unknown; nodes?: unknown } {
  const { node } = fieldsIn(text)
  if (typeof node === 'object' && node !== null) return node
  throw new UserError('its service does not answer like etcd')
}
