// Users and roles of the model, as far as the traffic uses them: no passwords, and no grants that join.

import { ERRORS } from '#lib/etcd/v3/errors.ts'
import type { Status } from '#lib/grpc/status.ts'
import type { KeyRange, KvRequest } from '../../../../daemons/etcd/mvcc/types.ts'
import type { Permission, UserChange, Who } from '../../../../daemons/etcd/users/types.ts'
import { contains } from './keys.ts'

export interface Rights {
  isEnabled: boolean
  revision: number
  /** The roles of each user. */
  users: Map<string, Set<string>>
  roles: Map<string, Permission[]>
}

export const NO_RIGHTS: Rights = { isEnabled: false, revision: 1, users: new Map(), roles: new Map() }

/** A `Need` is an access to a range, or the role root. */
export type Need = (KeyRange & { access: 'read' | 'write' }) | 'root'

/** `needsOf` lists the accesses of a request, in both branches of a transaction. */
export function needsOf(request: KvRequest): Need[] {
  const need = (access: 'read' | 'write', { key, rangeEnd = '' }: { key: string; rangeEnd?: string }) => {
    return { access, key, rangeEnd }
  }
  if (request.type === 'range') return [need('read', request)]
  if (request.type !== 'txn')
    return [need('write', request), ...(request.prevKv ? [need('read', request)] : [])]
  const { compares, success, failure } = request
  return [...compares.map(compare => need('read', compare)), ...[...success, ...failure].flatMap(needsOf)]
}

/** `refusalOf` says why a sender may not do something. */
export function refusalOf(rights: Rights, who: Who, needs: readonly Need[]): Status | undefined {
  if (!rights.isEnabled) return undefined
  if (who.user === '') return ERRORS.userEmpty
  if (who.authRevision < rights.revision && !needs.includes('root')) return ERRORS.authOldRevision
  const roles = [...(rights.users.get(who.user) ?? [])]
  if (roles.includes('root')) return undefined
  const grants = roles.flatMap(role => rights.roles.get(role) ?? [])
  const isMet = (need: Need) => need !== 'root' && grants.some(grant => covers(grant, need))
  return needs.every(isMet) ? undefined : ERRORS.permissionDenied
}

function covers(grant: Permission, need: Exclude<Need, 'root'>): boolean {
  if (!grant.access.includes(need.access) || !contains(grant, need.key)) return false
  return need.rangeEnd === '' || (need.rangeEnd !== '\0' && need.rangeEnd <= grant.rangeEnd)
}

/** `changeRights` returns the rights after a change, or the reason for refusing it. */
export function changeRights(before: Rights, change: UserChange): Rights | Status {
  if (change.action === 'enable') return before.isEnabled ? before : { ...before, isEnabled: true }
  if (change.action === 'grantRole' && before.users.get(change.user)!.has(change.role)) return before
  const rights = structuredClone(before)
  rights.revision += 1
  return edit(rights, change) ?? rights
}

function edit({ users, roles }: Rights, change: UserChange): Status | undefined {
  const others = (role: string, { key, rangeEnd }: KeyRange) =>
    roles.get(role)!.filter(grant => grant.key !== key || grant.rangeEnd !== rangeEnd)
  switch (change.action) {
    case 'addUser':
      if (users.has(change.user)) return ERRORS.userExists
      return void users.set(change.user, new Set())
    case 'addRole':
      if (roles.has(change.role)) return ERRORS.roleExists
      return void roles.set(change.role, [])
    case 'grantRole':
      return void users.get(change.user)!.add(change.role)
    case 'revokeRole':
      return users.get(change.user)!.delete(change.role) ? undefined : ERRORS.roleNotGranted
    case 'grantPermission':
      return void roles.set(change.role, [...others(change.role, change.permission), change.permission])
    case 'revokePermission': {
      const left = others(change.role, change)
      if (left.length === roles.get(change.role)!.length) return ERRORS.permissionNotGranted
      return void roles.set(change.role, left)
    }
    default:
      throw new Error(`the model knows no ${change.action}: add it before the traffic uses it`)
  }
}
