import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { Status } from '#lib/grpc/status.ts'
import type { Change, KeyRange, KvRequest, LeaseId } from '../mvcc/types.ts'
import { Accounts } from './accounts.ts'
import { decodeUsers, encodeUsers } from './codec.ts'
import { IssuedTokens } from './issued.ts'
import { byKey } from './ranges.ts'
import { type LeasedKeys, type Rights, RightsCache } from './rights.ts'
import { emptyState, FIRST_REVISION, type User } from './state.ts'
import { type Permission, ROOT, THE_MEMBER, type UserChange, type UserResult, type Who } from './types.ts'

/**
 * `UserTable` holds the users and roles of the v3 API (docs/protocols/etcd-v3-users.md). Each `permit` method returns
 * the refusal, or undefined. Their results depend only on the entries applied so far, so all members agree on them.
 */
export class UserTable {
  readonly tokens = new IssuedTokens()
  #accounts = new Accounts(emptyState())
  #rights = new RightsCache(this.#accounts.state)

  get isEnabled(): boolean {
    return this.#accounts.state.isEnabled
  }

  get authRevision(): number {
    return this.#accounts.state.revision
  }

  /** The table has never changed, so a snapshot can leave it out. */
  get isPristine(): boolean {
    return this.authRevision === FIRST_REVISION && !this.isEnabled
  }

  /** `apply` applies the entry at `index`, if its sender may make the change. */
  apply(change: UserChange, who: Who, index: number): UserResult | Status {
    const before = this.authRevision
    const refusal =
      change.action === 'authenticate'
        ? this.#issue(change, who, index)
        : (this.permitRoot(who) ?? this.#accounts.change(change))
    if (refusal !== undefined) return refusal
    if (this.authRevision !== before) this.#rights = new RightsCache(this.#accounts.state)
    if (!this.isEnabled) this.tokens.clear()
    return { type: 'users', index, authRevision: this.authRevision }
  }

  /** `permit` checks a read, or a change. Each change must pass it right before the store applies it. */
  permit(request: Change | KvRequest, who: Who, store: LeasedKeys): Status | undefined {
    if (!this.isEnabled || isTheMember(who)) return undefined
    switch (request.type) {
      case 'compact':
      case 'alarm':
      case 'checkpoint':
        return this.permitRoot(who)
      case 'grant':
        return this.permitUser(who)
      case 'revoke':
        return this.permitLease('write', request.id, who, store)
      default: {
        const rights = this.#rightsOf(who)
        return rights instanceof Status ? rights : deniedUnless(this.#rights.allows(rights, request, store))
      }
    }
  }

  /** `permitRead` checks a range that is read or watched. */
  permitRead(range: KeyRange, who: Who): Status | undefined {
    if (!this.isEnabled) return undefined
    const rights = this.#rightsOf(who)
    return rights instanceof Status ? rights : deniedUnless(rights.read.covers(range))
  }

  /** `permitLease` checks all keys on a lease: a renewal needs 'write', and listing the keys needs 'read'. */
  permitLease(access: 'read' | 'write', id: LeaseId, who: Who, store: LeasedKeys): Status | undefined {
    if (!this.isEnabled) return undefined
    const rights = this.#rightsOf(who)
    if (rights instanceof Status) return rights
    return deniedUnless(this.#rights.allowsLease(rights, access, id, store))
  }

  /** `permitUser` lets any user pass. */
  permitUser(who: Who): Status | undefined {
    if (!this.isEnabled) return undefined
    if (who.user === '') return ERRORS.userEmpty
    const user = this.user(who.user)
    if (user === undefined) return ERRORS.userNotFound
    // Only the sender's own password counts here, or changes of users that run side by side would refuse each other.
    return who.authRevision < user.passwordRevision ? ERRORS.authOldRevision : undefined
  }

  /** `permitRoot` lets the users pass that have the role root. */
  permitRoot(who: Who): Status | undefined {
    if (!this.isEnabled) return undefined
    return this.permitUser(who) ?? deniedUnless(this.user(who.user)!.roles.has(ROOT))
  }

  user(name: string): Readonly<User> | undefined {
    return this.#accounts.state.users.get(name)
  }

  userNames(): string[] {
    return [...this.#accounts.state.users.keys()].sort()
  }

  roleNames(): string[] {
    return [...this.#accounts.state.roles.keys()].sort()
  }

  /** `permissionsOf` lists the permissions of a role by key; undefined if there is no such role. */
  permissionsOf(role: string): Permission[] | undefined {
    const permissions = this.#accounts.state.roles.get(role)?.values().toArray()
    return permissions?.sort(byKey)
  }

  /** `save` writes the state for a snapshot. */
  save(): Buffer {
    return encodeUsers(this.#accounts.state)
  }

  /**
   * `restore` takes over the state of a snapshot; without one, that of a new cluster.
   *
   * @throws UserError for bytes that `save` did not write; the table is then unchanged
   */
  restore(saved: Uint8Array | undefined): void {
    const state = saved === undefined ? emptyState() : decodeUsers(saved)
    this.#accounts = new Accounts(state)
    this.#rights = new RightsCache(state)
    if (!state.isEnabled) this.tokens.clear()
  }

  #issue(change: UserChange & { action: 'authenticate' }, who: Who, index: number): Status | undefined {
    if (!this.isEnabled) return ERRORS.authNotEnabled
    const user = this.user(change.user)
    if (user === undefined || user.hash === '') return ERRORS.authFailed
    // The password was checked before the entry was proposed, and may have been changed in between.
    if (who.authRevision < user.passwordRevision) return ERRORS.authOldRevision
    const { secret, atMs = 0 } = change
    this.tokens.add(index, { user: change.user, secret, authRevision: this.authRevision, usedAtMs: atMs })
    return undefined
  }

  #rightsOf(who: Who): Rights | Status {
    if (who.user === '') return ERRORS.userEmpty
    if (who.authRevision < this.authRevision) return ERRORS.authOldRevision
    const user = this.user(who.user)
    return user === undefined ? ERRORS.permissionDenied : this.#rights.of(user)
  }
}

function isTheMember(who: Who): boolean {
  return who.user === THE_MEMBER.user && who.authRevision === THE_MEMBER.authRevision
}

function deniedUnless(isAllowed: boolean): Status | undefined {
  return isAllowed ? undefined : ERRORS.permissionDenied
}
