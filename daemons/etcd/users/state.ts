import type { KeyRange } from '../mvcc/types.ts'
import type { Permission } from './types.ts'

export interface User {
  /** A bcrypt hash; '' for a user that comes only by certificate. */
  hash: string
  /** The revision at which the user was added or got this password. Tokens from before it are void. */
  passwordRevision: number
  readonly roles: Set<string>
}

/** A `Role` holds its permissions by `idOfRange`. */
export type Role = Map<string, Permission>

/** `UsersState` is the replicated part of the users' table. */
export interface UsersState {
  isEnabled: boolean
  revision: number
  readonly users: Map<string, User>
  readonly roles: Map<string, Role>
}

export const FIRST_REVISION = 1
/** `LOCKED` is a hash that no password matches. */
export const LOCKED = '*'

/** `emptyState` makes the state of a new cluster. */
export function emptyState(): UsersState {
  return { isEnabled: false, revision: FIRST_REVISION, users: new Map(), roles: new Map() }
}

/** `idOfRange` gives equal ranges, and only those, the same string. */
export function idOfRange({ key, rangeEnd }: KeyRange): string {
  return `${key.length}:${key}${rangeEnd}`
}
