import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { CODE, Status } from '#lib/grpc/status.ts'
import { endOf } from '../mvcc/keys.ts'
import type { KeyRange } from '../mvcc/types.ts'
import { idOfRange, type Role, type User, type UsersState } from './state.ts'
import { type Permission, ROOT, type UserChange } from './types.ts'

// All members must refuse the same entries, so a change of these bounds is a change of the log's format.
export const NAME_BYTES_MAX = 1024
/** The table is held in memory and written whole into each snapshot. This is room for some 100,000 users. */
export const TABLE_BYTES_MAX = 32 * 1024 * 1024
/** Each user, role, grant and permission counts this much beside its names and keys. It covers a user's hash. */
const ITEM_BYTES = 80

export const NAME_TOO_LONG = new Status(
  CODE.invalidArgument,
  `etcdserver: the name of a user or role may have at most ${NAME_BYTES_MAX} bytes`,
)
export const TABLE_FULL = new Status(
  CODE.resourceExhausted,
  `etcdserver: users, roles and permissions fill their ${TABLE_BYTES_MAX / 2 ** 20} MiB; delete some first`,
)

type AccountChange = Exclude<UserChange, { action: 'authenticate' }>

/** `Accounts` changes users and roles. It does not ask who wants a change. A refused change leaves no trace. */
export class Accounts {
  readonly state: UsersState
  #bytes = 0

  constructor(state: UsersState) {
    this.state = state
    for (const [name, user] of state.users) this.#bytes += sizeOfUser(name, user)
    for (const [name, role] of state.roles) this.#bytes += sizeOfRole(name, role)
  }

  change(change: AccountChange): Status | undefined {
    switch (change.action) {
      case 'enable':
        return this.#enable()
      case 'disable':
        return this.#disable()
      case 'addUser':
        return this.#addUser(change.user, change.hash)
      case 'changePassword':
        return this.#changePassword(change.user, change.hash)
      case 'deleteUser':
        return this.#deleteUser(change.user)
      case 'grantRole':
        return this.#grantRole(change.user, change.role)
      case 'revokeRole':
        return this.#revokeRole(change.user, change.role)
      case 'addRole':
        return this.#addRole(change.role)
      case 'deleteRole':
        return this.#deleteRole(change.role)
      case 'grantPermission':
        return this.#grantPermission(change.role, change.permission)
      case 'revokePermission':
        return this.#revokePermission(change.role, change)
    }
  }

  /** As in the original, enabling takes no revision, and disabling takes one. */
  #enable(): Status | undefined {
    const root = this.state.users.get(ROOT)
    if (root === undefined) return ERRORS.rootUserMissing
    if (!root.roles.has(ROOT)) return ERRORS.rootRoleMissing
    this.state.isEnabled = true
    return undefined
  }

  #disable(): undefined {
    if (this.state.isEnabled) this.#commit(0)
    this.state.isEnabled = false
  }

  #addUser(name: string, hash: string): Status | undefined {
    if (name === '') return ERRORS.userEmpty
    if (Buffer.byteLength(name) > NAME_BYTES_MAX) return NAME_TOO_LONG
    if (this.state.users.has(name)) return ERRORS.userExists
    if (!this.#commit(sizeOfName(name))) return TABLE_FULL
    this.state.users.set(name, { hash, passwordRevision: this.state.revision, roles: new Set() })
    return undefined
  }

  /** A user that was added without a password never gets one, as in the original. */
  #changePassword(name: string, hash: string): Status | undefined {
    const user = this.state.users.get(name)
    if (user === undefined) return ERRORS.userNotFound
    this.#commit(0)
    if (user.hash !== '') user.hash = hash
    user.passwordRevision = this.state.revision
    return undefined
  }

  #deleteUser(name: string): Status | undefined {
    if (this.state.isEnabled && name === ROOT) return ERRORS.invalidAuthManagement
    const user = this.state.users.get(name)
    if (user === undefined) return ERRORS.userNotFound
    this.#commit(-sizeOfUser(name, user))
    this.state.users.delete(name)
    return undefined
  }

  /** The role root can be granted without having been added. */
  #grantRole(name: string, role: string): Status | undefined {
    const user = this.state.users.get(name)
    if (user === undefined) return ERRORS.userNotFound
    if (role !== ROOT && !this.state.roles.has(role)) return ERRORS.roleNotFound
    if (user.roles.has(role)) return undefined
    if (!this.#commit(sizeOfName(role))) return TABLE_FULL
    user.roles.add(role)
    return undefined
  }

  #revokeRole(name: string, role: string): Status | undefined {
    if (this.state.isEnabled && name === ROOT && role === ROOT) return ERRORS.invalidAuthManagement
    const user = this.state.users.get(name)
    if (user === undefined) return ERRORS.userNotFound
    if (!user.roles.delete(role)) return ERRORS.roleNotGranted
    this.#commit(-sizeOfName(role))
    return undefined
  }

  #addRole(name: string): Status | undefined {
    if (name === '') return ERRORS.roleEmpty
    if (Buffer.byteLength(name) > NAME_BYTES_MAX) return NAME_TOO_LONG
    if (this.state.roles.has(name)) return ERRORS.roleExists
    if (!this.#commit(sizeOfName(name))) return TABLE_FULL
    this.state.roles.set(name, new Map())
    return undefined
  }

  #deleteRole(name: string): Status | undefined {
    if (this.state.isEnabled && name === ROOT) return ERRORS.invalidAuthManagement
    const role = this.state.roles.get(name)
    if (role === undefined) return ERRORS.roleNotFound
    let freed = sizeOfRole(name, role)
    for (const user of this.state.users.values()) if (user.roles.delete(name)) freed += sizeOfName(name)
    this.#commit(-freed)
    this.state.roles.delete(name)
    return undefined
  }

  #grantPermission(name: string, permission: Permission): Status | undefined {
    if (permission.key === '' || endOf(permission) <= permission.key) return ERRORS.invalidAuthManagement
    const role = this.state.roles.get(name)
    if (role === undefined) return ERRORS.roleNotFound
    const id = idOfRange(permission)
    if (!this.#commit(role.has(id) ? 0 : sizeOfRange(permission))) return TABLE_FULL
    role.set(id, permission)
    return undefined
  }

  #revokePermission(name: string, range: KeyRange): Status | undefined {
    const role = this.state.roles.get(name)
    if (role === undefined) return ERRORS.roleNotFound
    if (!role.delete(idOfRange(range))) return ERRORS.permissionNotGranted
    this.#commit(-sizeOfRange(range))
    return undefined
  }

  /** `#commit` takes the next revision for a change that adds so many bytes, unless they do not fit. */
  #commit(bytes: number): boolean {
    if (bytes > 0 && this.#bytes + bytes > TABLE_BYTES_MAX) return false
    this.#bytes += bytes
    this.state.revision += 1
    return true
  }
}

function sizeOfName(name: string): number {
  return ITEM_BYTES + Buffer.byteLength(name)
}

function sizeOfRange({ key, rangeEnd }: KeyRange): number {
  return ITEM_BYTES + Buffer.byteLength(key) + Buffer.byteLength(rangeEnd)
}

function sizeOfUser(name: string, user: User): number {
  return user.roles.values().reduce((sum, role) => sum + sizeOfName(role), sizeOfName(name))
}

function sizeOfRole(name: string, role: Role): number {
  return role.values().reduce((sum, permission) => sum + sizeOfRange(permission), sizeOfName(name))
}
