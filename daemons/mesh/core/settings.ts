// The format of mesh.json.

import { UserError } from '#lib/errors.ts'
import { MESH_SETTINGS } from '#lib/mesh-files.ts'
import { parseJson } from '#lib/text/json.ts'
import { endpointOf, networkOf } from './address.ts'
import { check, type Fields, invalid, listOf, objectOf } from './fields.ts'
import { ALLOWED_MAX, decodeAddresses, isBlock } from './roster.ts'
import { DOOR_PORT, POLL_PORT, type Settings } from './types.ts'

export const SETTINGS_FILE = MESH_SETTINGS
/** For `join`, and again for the seeds from other sources. */
export const SEEDS_MAX = 256
const PORTS_MAX = 64
/** The least that IPv4 promises, and a jumbo frame. */
const MTU_MIN = 576
const MTU_MAX = 9000

export const DEFAULTS: Omit<Settings, 'secret'> = {
  addresses: [],
  join: [],
  endpoint: null,
  guard: 'now',
  allow: [],
  // Docker, etcd and fleet.
  ports: [2375, 2379, 2380, 4001, 7001, 49153, 49154],
  // SSH, the door and discovery must work while a tunnel does not.
  plain: [22, DOOR_PORT, 8087],
  mtu: null,
  range: '10.184.0.0/13',
}

/** `isSecret` accepts 64 hex digits of either case. */
export function isSecret(text: unknown): text is string {
  return typeof text === 'string' && /^[0-9a-f]{64}$/i.test(text)
}

/**
 * `parseSettings` reads mesh.json. A key that is null counts as missing.
 *
 * @param place the file's name, for the message
 * @throws UserError that names the key, and shows no value
 */
export function parseSettings(text: string, place: string): Settings {
  const value = parseJson(text, place)
  try {
    return decodeSettings(objectOf(value, 'content'))
  } catch (error) {
    throw error instanceof UserError ? new UserError(`${place}: ${error.message}`, error.hint) : error
  }
}

function decodeSettings(fields: Fields): Settings {
  const keys = ['secret', ...Object.keys(DEFAULTS)]
  const unknown = Object.keys(fields).find(key => !keys.includes(key))
  if (unknown !== undefined) {
    const shown = /^[\w-]{1,32}$/.test(unknown) ? ` "${unknown}"` : ''
    throw new UserError(`unknown key${shown}`, `the keys are ${keys.join(', ')}`)
  }
  if (!isSecret(fields.secret))
    throw new UserError('invalid secret: must be 64 hex digits', 'make one with: meshctl secret make')
  const guard = fields.guard ?? DEFAULTS.guard
  if (guard !== 'now' && guard !== 'later') throw invalid('guard', 'now or later')
  const ports = decodePorts(fields, 'ports')
  const plain = decodePorts(fields, 'plain')
  const both = plain.find(port => ports.includes(port) || port === POLL_PORT)
  if (both !== undefined)
    throw new UserError(`port ${both} is both guarded and plain`, 'take it out of ports or plain')
  const { addresses = null, endpoint = null, mtu = null } = fields
  const isEmpty = addresses === null || (Array.isArray(addresses) && addresses.length === 0)
  return {
    secret: fields.secret.toLowerCase(),
    addresses: isEmpty ? [] : decodeAddresses(addresses, 'addresses'),
    join: listOf(fields.join ?? [], 'join', SEEDS_MAX, (item, path) => decodeEndpoint(item, path, DOOR_PORT)),
    endpoint: endpoint === null ? null : decodeEndpoint(endpoint, 'endpoint', undefined),
    guard,
    allow: listOf(fields.allow ?? [], 'allow', ALLOWED_MAX, decodeNetwork),
    ports,
    plain,
    mtu: mtu === null ? null : decodeNumber(mtu, 'mtu', MTU_MIN, MTU_MAX),
    range: check(fields.range ?? DEFAULTS.range, 'range', isBlock, 'a network such as 10.184.0.0/13'),
  }
}

/** `decodeNetwork` reads an address or a network. */
export function decodeNetwork(value: unknown, path: string): string {
  const network = networkOf(value)
  if (network === undefined)
    throw invalid(path, 'an IPv4 address, or a network without host bits such as 10.0.2.0/24')
  return network
}

function decodeEndpoint(value: unknown, path: string, portDefault: number | undefined): string {
  const endpoint = endpointOf(value, portDefault)
  if (endpoint !== undefined) return endpoint
  throw invalid(
    path,
    `${portDefault === undefined ? 'HOST:PORT' : 'HOST or HOST:PORT'}, and not loopback or IPv6`,
  )
}

function decodePorts(fields: Fields, key: 'ports' | 'plain'): number[] {
  const more = listOf(fields[key] ?? [], key, PORTS_MAX, (item, path) => decodeNumber(item, path, 1, 65535))
  return [...new Set([...DEFAULTS[key], ...more])].sort((one, other) => one - other)
}

function decodeNumber(value: unknown, path: string, min: number, max: number): number {
  if (typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max) return value
  throw invalid(path, `a whole number from ${min} to ${max}`)
}
