import type { KvRequest, LeaseId } from '../mvcc/types.ts'
import type { StoreView } from '../mvcc/view.ts'
import { ALL_KEYS, JoinedRanges } from './ranges.ts'
import type { User, UsersState } from './state.ts'
import { type Permission, ROOT } from './types.ts'

/** `LeasedKeys` is the part of the store that permissions depend on. */
export type LeasedKeys = Pick<StoreView, 'keysOf'>

/** `Rights` joins the permissions of all roles of one user. */
export interface Rights {
  readonly read: JoinedRanges
  readonly write: JoinedRanges
}

const ROOT_PERMISSION: Permission = { access: 'readwrite', ...ALL_KEYS }
/** The most leases for which `RightsCache` remembers a check, and the fewest keys that make it worth it. */
const CLEARED_LEASES_MAX = 4096
const CLEARED_KEYS_MIN = 8

/** `RightsCache` checks requests against one revision of the table. It must be dropped when the table changes. */
export class RightsCache {
  readonly #state: UsersState
  /** Users with the same roles share their rights, so that many users of one large role cost little. */
  readonly #byRoles = new Map<string, Rights>()
  readonly #byUser = new Map<User, Rights>()
  /**
   * Leases with rights that can write all their keys. Without this, filling a lease would take quadratic time. It stays
   * true because each put onto a lease passes `allows`.
   */
  readonly #cleared = new Map<LeaseId, Rights>()

  constructor(state: UsersState) {
    this.#state = state
  }

  of(user: User): Rights {
    const known = this.#byUser.get(user)
    if (known !== undefined) return known
    const roles = [...user.roles].sort()
    const id = JSON.stringify(roles)
    const rights = this.#byRoles.get(id) ?? this.#join(roles)
    this.#byRoles.set(id, rights)
    this.#byUser.set(user, rights)
    return rights
  }

  /** `allows` checks both branches of a transaction, so that a refusal does not tell how the compares came out. */
  allows(rights: Rights, request: KvRequest, store: LeasedKeys): boolean {
    switch (request.type) {
      case 'range':
        return rights.read.covers(request)
      case 'delete':
        return rights.write.covers(request) && (!request.prevKv || rights.read.covers(request))
      case 'put':
        if (!rights.write.has(request.key) || (request.prevKv && !rights.read.has(request.key))) return false
        return request.lease === 0n || this.#mayAttach(rights, request.lease, store)
      case 'txn':
        return (
          request.compares.every(compare => rights.read.covers(compare)) &&
          request.success.every(inner => this.allows(rights, inner, store)) &&
          request.failure.every(inner => this.allows(rights, inner, store))
        )
    }
  }

  allowsLease(rights: Rights, access: 'read' | 'write', id: LeaseId, store: LeasedKeys): boolean {
    const ranges = rights[access]
    if (ranges.isEverything || (access === 'write' && this.#cleared.get(id) === rights)) return true
    const keys = store.keysOf(id)
    if (!keys.every(key => ranges.has(key))) return false
    if (access === 'write' && keys.length >= CLEARED_KEYS_MIN) {
      if (this.#cleared.size >= CLEARED_LEASES_MAX) this.#cleared.clear()
      this.#cleared.set(id, rights)
    }
    return true
  }

  #mayAttach(rights: Rights, id: LeaseId, store: LeasedKeys): boolean {
    if (this.#cleared.get(id) !== rights) this.#cleared.delete(id)
    return this.allowsLease(rights, 'write', id, store)
  }

  #join(roles: readonly string[]): Rights {
    const permissions = roles.includes(ROOT)
      ? [ROOT_PERMISSION]
      : roles.flatMap(name => [...(this.#state.roles.get(name)?.values() ?? [])])
    return {
      read: new JoinedRanges(permissions.filter(({ access }) => access !== 'write')),
      write: new JoinedRanges(permissions.filter(({ access }) => access !== 'read')),
    }
  }
}
