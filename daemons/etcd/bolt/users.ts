// The original's users and roles: docs/protocols/etcd-original-snapshot.md, "Buckets".
import { UserError } from '#lib/errors.ts'
import { emptyState, idOfRange, LOCKED, type Role, type UsersState } from '../users/state.ts'
import type { BoltFile } from './file.ts'
import { Message } from './message.ts'

const USER = { name: 1, hash: 2, roles: 3, options: 4 }
const OPTIONS = { hasNoPassword: 1 }
const ROLE = { name: 1, permissions: 2 }
const PERMISSION = { access: 1, key: 2, rangeEnd: 3 }
/** In the order of authpb.Permission.Type. */
const ACCESSES = ['read', 'write', 'readwrite'] as const
const REVISION_MAX = 2n ** 48n

/**
 * `readUsers` returns the users and roles of a file, and whether authentication is on.
 *
 * @throws UserError with the reason alone
 */
export function readUsers(file: BoltFile): UsersState {
  const state = emptyState()
  for (const { key, value } of file.entries('auth')) {
    const name = key.toString('latin1')
    if (name === 'authEnabled') state.isEnabled = flagOf(value)
    if (name === 'authRevision') state.revision = Math.max(state.revision, revisionOf(value))
  }
  for (const { key, value } of file.entries('authUsers')) {
    const user = new Message(value, 'one of its users')
    if (!user.bytes(USER.name).equals(key)) user.fail()
    const roles = new Set(user.repeated(USER.roles).map(role => user.text(role)))
    // The file does not say when a password was set, so no token from an earlier revision counts.
    state.users.set(user.text(key), { hash: hashOf(user), passwordRevision: state.revision, roles })
  }
  for (const { key, value } of file.entries('authRoles')) {
    const role = new Message(value, 'one of its roles')
    if (!role.bytes(ROLE.name).equals(key)) role.fail()
    state.roles.set(role.text(key), permissionsOf(role))
  }
  return state
}

function flagOf(value: Buffer): boolean {
  if (value.length !== 1 || value[0]! > 1) throw new UserError('its switch of authentication is damaged')
  return value[0] === 1
}

function revisionOf(value: Buffer): number {
  if (value.length !== 8 || value.readBigUInt64BE(0) > REVISION_MAX)
    throw new UserError('the revision of its users is damaged')
  return Number(value.readBigUInt64BE(0))
}

/** A user whose password was changed to the empty one has no hash, but may get one again. */
function hashOf(user: Message): string {
  const options = new Message(user.bytes(USER.options), 'one of its users')
  if (options.integer(OPTIONS.hasNoPassword) !== 0n) return ''
  return user.bytes(USER.hash).toString('latin1') || LOCKED
}

function permissionsOf(role: Message): Role {
  const permissions: Role = new Map()
  for (const bytes of role.repeated(ROLE.permissions)) {
    const message = new Message(bytes, 'one of its permissions')
    const access = ACCESSES[Number(message.integer(PERMISSION.access))] ?? message.fail()
    const range = {
      key: message.bytes(PERMISSION.key).toString('latin1'),
      rangeEnd: message.bytes(PERMISSION.rangeEnd).toString('latin1'),
    }
    // The original can hold a range twice, and then grants what either grants.
    const other = permissions.get(idOfRange(range))?.access ?? access
    permissions.set(idOfRange(range), { access: other === access ? access : 'readwrite', ...range })
  }
  return permissions
}
