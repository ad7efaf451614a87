import type { KeyObject } from 'node:crypto'
import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import { countSigners, decodeEnvelope, keyIdOf, openEnvelope, publicKeyOf, type Role } from './envelope.ts'
import { Fields } from './fields.ts'
import { parseStrict } from './json.ts'

export const ROOT_TYPE = 'application/vnd.orlop.root+json'
/** One check follows up to `ROOTS_MAX` roots, enough for all that a machine can have missed. */
export const ROOTS_MAX = 64

const KEYS_MAX = 32
const KEY_ID = /^[0-9a-f]{64}$/

export type RoleName = 'root' | 'release' | 'channel'
export const ROLE_NAMES: readonly RoleName[] = ['root', 'release', 'channel']

/** `Root` lists the trusted keys. The image contains the first root, and each root's keys sign the next one. */
export interface Root {
  version: number
  /** A time in UTC. */
  expires: string
  roles: Record<RoleName, Role>
  /** A checkout without its own keys made this root. It is meant for trials, not for production. */
  isForDevelopment: boolean
}

/** A root document as it is written. */
export interface RootText {
  type: 'root'
  version: number
  expires: string
  /** Key names help the people who keep the keys. Machines ignore them. */
  keys: Record<string, { alg: 'ed25519'; spki: string; name?: string }>
  roles: Record<RoleName, { keyids: string[]; threshold: number }>
  development?: true
  /** The version at which its chain began, if the former root key has not signed that. Machines ignore it. Absent: 1. */
  first?: number
}

/** `decodeRoot` parses the payload. The caller verifies the signatures. @throws UserError */
export function decodeRoot(payload: Uint8Array, what: string): Root {
  const fields = new Fields(parseStrict(payload, what), what)
  fields.text('type', /^root$/, '"root"')
  const keys = readKeys(fields.object('keys'), what)
  const roles = fields.object('roles')
  const role = (name: RoleName): Role => readRole(roles.object(name), keys, `${what}: roles: ${name}`)
  return {
    version: fields.integer('version', 1),
    expires: fields.time('expires'),
    roles: { root: role('root'), release: role('release'), channel: role('channel') },
    isForDevelopment: fields.has('development') && fields.truth('development'),
  }
}

function readKeys(fields: Fields, what: string): Map<string, KeyObject> {
  const ids = fields.names()
  if (ids.length > KEYS_MAX) throw new UserError(`${what} lists ${ids.length} keys; the limit is ${KEYS_MAX}`)
  return new Map(
    ids.map(id => {
      const one = fields.object(id)
      one.text('alg', /^ed25519$/, '"ed25519"')
      const key = publicKeyOf(
        one.text('spki', /^[A-Za-z0-9+/]{59}=$/, 'a key in base64'),
        `${what}: key ${printable(id)}`,
      )
      if (keyIdOf(key) !== id) throw new UserError(`${what}: key ${printable(id)} has the id ${keyIdOf(key)}`)
      return [id, key]
    }),
  )
}

function readRole(fields: Fields, all: ReadonlyMap<string, KeyObject>, what: string): Role {
  const ids = fields.texts('keyids', KEYS_MAX, KEY_ID, 'the id of a key')
  const keys = new Map<string, KeyObject>()
  for (const id of ids) {
    const key = all.get(id)
    if (key === undefined) throw new UserError(`${what} names the key ${id}, which is not in the document`)
    if (keys.has(id)) throw new UserError(`${what} names the key ${id} twice`)
    keys.set(id, key)
  }
  return { keys, threshold: fields.integer('threshold', 1, Math.max(1, keys.size)) }
}

/** `firstRoot` reads a machine's initial root, which is trusted because it is in the image. It must be self-signed. */
export function firstRoot(bytes: Uint8Array, what: string): Root {
  const envelope = decodeEnvelope(bytes, what)
  const root = decodeRoot(envelope.payload, what)
  openEnvelope(bytes, ROOT_TYPE, root.roles.root, what)
  return root
}

/** The root after `current`: the next number, signed by enough keys of the one before and by enough of its own. */
export function nextRoot(current: Root, bytes: Uint8Array, what: string): Root {
  const root = decodeRoot(openEnvelope(bytes, ROOT_TYPE, current.roles.root, what), what)
  if (root.version !== current.version + 1)
    throw new UserError(`${what} has version ${root.version}; expected ${current.version + 1}`)
  const own = root.roles.root
  const count = countSigners(decodeEnvelope(bytes, what), own)
  if (count < own.threshold)
    throw new UserError(`${what} has ${count} of the ${own.threshold} required signatures by its own keys`)
  return root
}
