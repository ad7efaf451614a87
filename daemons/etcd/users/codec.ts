import { ByteReader, ByteWriter } from '../store/bytes.ts'
import { emptyState, idOfRange, type Role, type User, type UsersState } from './state.ts'
import type { Permission, UserChange } from './types.ts'

/*
 * Texts are UTF-8 after their length, and numbers are varints. A key is written as the text of its characters.
 *
 *   change      action │ its fields, in the order of `UserChange`      (the entry around it has the version)
 *   state       version │ enabled │ revision │ count │ user… │ count │ role…
 *   user        name │ hash │ password revision │ count │ role name…
 *   role        name │ count │ permission…
 *   permission  access │ key │ range end
 */

const STATE_VERSION = 1
const START_BYTES = 256
/** Positions in these two lists are stored, so they may only grow at the end. */
const ACTIONS = [
  'enable',
  'disable',
  'authenticate',
  'addUser',
  'changePassword',
  'deleteUser',
  'grantRole',
  'revokeRole',
  'addRole',
  'deleteRole',
  'grantPermission',
  'revokePermission',
] as const satisfies readonly UserChange['action'][]
const ACCESSES = ['read', 'write', 'readwrite'] as const satisfies readonly Permission['access'][]

/** `encodeUserChange` writes a change for an entry of the log. */
export function encodeUserChange(change: UserChange): Buffer {
  const writer = new ByteWriter(START_BYTES)
  writer.byte(ACTIONS.indexOf(change.action))
  if ('user' in change) writer.text(change.user)
  if ('hash' in change) writer.text(change.hash)
  if ('role' in change) writer.text(change.role)
  if (change.action === 'grantPermission') writePermission(writer, change.permission)
  if (change.action === 'authenticate') {
    writer.text(change.secret)
    writer.varint(change.atMs ?? 0)
  }
  if (change.action === 'revokePermission') {
    writer.text(change.key)
    writer.text(change.rangeEnd)
  }
  return writer.take()
}

/**
 * `decodeUserChange` reads exactly the bytes of one change. The result shares no memory with them.
 *
 * @throws UserError for bytes that are damaged, or written by a newer version
 */
export function decodeUserChange(bytes: Uint8Array): UserChange {
  const reader = new ByteReader(bytes, 'an entry of the log')
  const change = readChange(reader)
  reader.end()
  return change
}

function readChange(reader: ByteReader): UserChange {
  const type = 'users'
  const action = readOneOf(reader, ACTIONS, 'change of users')
  switch (action) {
    case 'enable':
    case 'disable':
      return { type, action }
    case 'authenticate':
      return { type, action, user: reader.text(), secret: reader.text(), atMs: reader.varint() }
    case 'addUser':
    case 'changePassword':
      return { type, action, user: reader.text(), hash: reader.text() }
    case 'deleteUser':
      return { type, action, user: reader.text() }
    case 'grantRole':
    case 'revokeRole':
      return { type, action, user: reader.text(), role: reader.text() }
    case 'addRole':
    case 'deleteRole':
      return { type, action, role: reader.text() }
    case 'grantPermission':
      return { type, action, role: reader.text(), permission: readPermission(reader) }
    case 'revokePermission':
      return { type, action, role: reader.text(), key: reader.text(), rangeEnd: reader.text() }
  }
}

/** `encodeUsers` writes the state for a snapshot. Members that applied the same entries write the same bytes. */
export function encodeUsers(state: UsersState): Buffer {
  const writer = new ByteWriter(START_BYTES)
  writer.byte(STATE_VERSION)
  writer.byte(Number(state.isEnabled))
  writer.varint(state.revision)
  writer.varint(state.users.size)
  for (const [name, user] of state.users) {
    writer.text(name)
    writer.text(user.hash)
    writer.varint(user.passwordRevision)
    writer.varint(user.roles.size)
    for (const role of user.roles) writer.text(role)
  }
  writer.varint(state.roles.size)
  for (const [name, role] of state.roles) {
    writer.text(name)
    writer.varint(role.size)
    for (const permission of role.values()) writePermission(writer, permission)
  }
  return writer.take()
}

/**
 * `decodeUsers` reads what `encodeUsers` wrote.
 *
 * @throws UserError for bytes that are damaged, or written by a newer version
 */
export function decodeUsers(bytes: Uint8Array): UsersState {
  const reader = new ByteReader(bytes, 'the table of users in the snapshot')
  const version = reader.byte()
  if (version !== STATE_VERSION) reader.fail(`has format ${version}, which this version does not know`)
  const state = emptyState()
  state.isEnabled = reader.flag()
  state.revision = reader.varint()
  for (let left = reader.varint(); left > 0; left--) state.users.set(reader.text(), readUser(reader))
  for (let left = reader.varint(); left > 0; left--) state.roles.set(reader.text(), readRole(reader))
  reader.end()
  return state
}

function readUser(reader: ByteReader): User {
  const user: User = { hash: reader.text(), passwordRevision: reader.varint(), roles: new Set() }
  for (let left = reader.varint(); left > 0; left--) user.roles.add(reader.text())
  return user
}

function readRole(reader: ByteReader): Role {
  const role: Role = new Map()
  for (let left = reader.varint(); left > 0; left--) {
    const permission = readPermission(reader)
    role.set(idOfRange(permission), permission)
  }
  return role
}

function writePermission(writer: ByteWriter, { access, key, rangeEnd }: Permission): void {
  writer.byte(ACCESSES.indexOf(access))
  writer.text(key)
  writer.text(rangeEnd)
}

function readPermission(reader: ByteReader): Permission {
  return { access: readOneOf(reader, ACCESSES, 'access'), key: reader.text(), rangeEnd: reader.text() }
}

function readOneOf<T>(reader: ByteReader, choices: readonly T[], what: string): T {
  const at = reader.byte()
  return choices[at] ?? reader.fail(`has ${what} ${at}, which this version does not know`)
}
