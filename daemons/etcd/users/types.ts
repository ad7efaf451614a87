import type { KeyRange } from '../mvcc/types.ts'

/** `Who` is the sender of a request, and the revision of the users' table at which it was identified. */
export interface Who {
  /** '' for a client that gave no name. */
  user: string
  authRevision: number
}

/** `NOBODY` sends the requests that come without a token or a certificate. */
export const NOBODY: Who = { user: '', authRevision: 0 }

/** `THE_MEMBER` sends a member's own entries, such as the expiry of a lease. No client is ever identified as it. */
export const THE_MEMBER: Who = { user: '', authRevision: Number.MAX_SAFE_INTEGER }

/** `ROOT` is the name of the user that authentication needs, and of the role that may do everything. */
export const ROOT = 'root'

export interface Permission extends KeyRange {
  access: 'read' | 'write' | 'readwrite'
}

/** A `UserChange` is an entry of the log that the users' table applies. Passwords are hashed before they get here. */
export type UserChange = { type: 'users' } & (
  | { action: 'enable' | 'disable' }
  /**
   * `secret` is the random part of a simple token, which every member learns from this entry. `atMs` is the proposer's
   * wall clock, so that a replay of the log revives no expired token. The entry's `Who` has the revision at which the
   * password was checked.
   */
  | { action: 'authenticate'; user: string; secret: string; atMs?: number }
  /** `hash` is '' for a user without a password. */
  | { action: 'addUser' | 'changePassword'; user: string; hash: string }
  | { action: 'deleteUser'; user: string }
  | { action: 'grantRole' | 'revokeRole'; user: string; role: string }
  | { action: 'addRole' | 'deleteRole'; role: string }
  | { action: 'grantPermission'; role: string; permission: Permission }
  | ({ action: 'revokePermission'; role: string } & KeyRange)
)

export interface UserResult {
  type: 'users'
  /** The index of the entry, which is part of a simple token. */
  index: number
  authRevision: number
}
