import type { Request } from '#lib/http/request.ts'
import type { Accounts } from './accounts.ts'
import type { Passwords } from './passwords.ts'
import { allows, GUEST, ROOT, readBasic, rolesOf, type User } from './rules.ts'

/** `V3Users` is the part of v3's table of users that `Guard` needs. */
export interface V3Users {
  readonly isEnabled: boolean
  user(name: string): { readonly hash: string; readonly roles: ReadonlySet<string> } | undefined
}

/**
 * `Guard` decides who may do what (docs/protocols/etcd.md, "Users and roles"). It answers at once unless it must hash a
 * password.
 */
export class Guard {
  readonly #accounts: Accounts
  readonly #passwords: Passwords
  /** A client's certificate names a user. */
  readonly #certificates: boolean
  readonly #v3Users: V3Users | undefined

  constructor(accounts: Accounts, passwords: Passwords, certificates: boolean, v3Users?: V3Users) {
    this.#accounts = accounts
    this.#passwords = passwords
    this.#certificates = certificates
    this.#v3Users = v3Users
  }

  /** `isOpen` says whether everybody may do everything. */
  get isOpen(): boolean {
    return !this.#accounts.isEnabled
  }

  /** `mayUse` tells whether a request may read or write a key, given as the path after `/v2/keys`. */
  mayUse(
    request: Request,
    key: string,
    isWrite: boolean,
    recursive: boolean,
    done: (may: boolean) => void,
  ): void {
    if (this.isOpen) {
      done(true)
      return
    }
    this.#whoIs(request, user => done(this.#mayUser(user, key, isWrite, recursive)))
  }

  /** As `mayUse` for writing several keys: the password is checked once. */
  mayWriteAll(request: Request, keys: readonly string[], done: (may: boolean) => void): void {
    if (this.isOpen) done(true)
    else this.#whoIs(request, user => done(keys.every(key => this.#mayUser(user, key, true, false))))
  }

  /**
   * `mayManage` tells whether a request comes from somebody with the role root. Where only v3's users protect the cluster,
   * a change needs one of them: a stranger could otherwise add a member, and would be sent all data.
   */
  mayManage(request: Request, done: (may: boolean) => void): void {
    if (this.isOpen) {
      if (this.#v3Users?.isEnabled && request.method !== 'GET') this.#isV3Root(request, this.#v3Users, done)
      else done(true)
      return
    }
    this.#whoIs(request, user => {
      done(user !== undefined && user !== 'guest' && rolesOf(user).includes(ROOT))
    })
  }

  #isV3Root(request: Request, users: V3Users, done: (isRoot: boolean) => void): void {
    const header = request.header('authorization')
    const isRoot = (name: string): boolean => users.user(name)?.roles.has(ROOT) === true
    if (header === undefined) {
      done(this.#certificates && isRoot(request.clientCertificate?.commonName ?? ''))
      return
    }
    const claim = readBasic(header)
    if (claim === undefined || !isRoot(claim.user)) done(false)
    else this.#passwords.check(claim.password, users.user(claim.user)!.hash, done)
  }

  #mayUser(user: User | 'guest' | undefined, key: string, isWrite: boolean, recursive: boolean): boolean {
    if (user === undefined) return false
    const isGuest = user === 'guest'
    return (isGuest ? [GUEST] : rolesOf(user)).some(name => {
      const role = this.#accounts.role(name)
      return role !== undefined && allows(role, key, isWrite, recursive && !isGuest)
    })
  }

  /** `#whoIs` finds the authenticated user. It gives 'guest' without credentials, and undefined for wrong ones. */
  #whoIs(request: Request, done: (user: User | 'guest' | undefined) => void): void {
    const header = request.header('authorization')
    if (header === undefined) {
      const name = this.#certificates ? (request.clientCertificate?.commonName ?? '') : ''
      const user = name === '' ? undefined : this.#accounts.user(name)
      done(user ?? 'guest')
      return
    }
    const claim = readBasic(header)
    const user = claim === undefined ? undefined : this.#accounts.user(claim.user)
    if (claim === undefined || user === undefined) done(undefined)
    else this.#passwords.check(claim.password, user.password, isRight => done(isRight ? user : undefined))
  }
}
