import { createHmac, timingSafeEqual } from 'node:crypto'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import type { Status } from '#lib/grpc/status.ts'
import type { Accounts } from '../auth/accounts.ts'
import { readHash } from '../auth/bcrypt.ts'
import { ROOT, rolesOf } from '../auth/rules.ts'

/** `v2`, the user's name, the time of expiry, and a MAC of those. */
const TOKEN = /^(v2\.([\w-]+)\.(\d{1,15}))\.([\w-]{43})$/

/**
 * `V2Roots` guards the v3 API of a cluster that only v2's users protect. Through v3, a stranger could otherwise take a
 * snapshot of v2's keys, or change the members (docs/protocols/etcd-v3-users.md, "Beside v2's users").
 *
 * A token is signed with its user's password hash. So every member can check it although nothing of v3 is stored, and it
 * ends with the password.
 */
export class V2Roots {
  readonly #accounts: Pick<Accounts, 'isEnabled' | 'user'>
  readonly #ttlMs: number

  constructor(accounts: Pick<Accounts, 'isEnabled' | 'user'>, ttlMs: number) {
    this.#accounts = accounts
    this.#ttlMs = ttlMs
  }

  get isEnabled(): boolean {
    return this.#accounts.isEnabled
  }

  /** `hashOf` returns the hash of a user's password, if it has a valid one. */
  hashOf(name: string): string | undefined {
    const hash = this.#accounts.user(name)?.password
    return hash !== undefined && readHash(hash) !== undefined ? hash : undefined
  }

  /** `issue` makes a token for a user whose password has matched `hash`. */
  issue(name: string, hash: string, nowMs: number): string {
    const signed = `v2.${Buffer.from(name).toString('base64url')}.${Math.floor(nowMs + this.#ttlMs)}`
    return `${signed}.${macOf(signed, hash)}`
  }

  /** `permit` lets the users pass that have v2's role root. */
  permit(name: string): Status | undefined {
    if (name === '') return ERRORS.userEmpty
    const user = this.#accounts.user(name)
    return user !== undefined && rolesOf(user).includes(ROOT) ? undefined : ERRORS.permissionDenied
  }

  /** `permitToken` is `permit` for the user of a token. */
  permitToken(token: string, nowMs: number): Status | undefined {
    const [, signed, encodedName = '', expiresAtMs, mac = ''] = TOKEN.exec(token) ?? []
    if (signed === undefined || nowMs >= Number(expiresAtMs)) return ERRORS.invalidToken
    const name = Buffer.from(encodedName, 'base64url').toString()
    const hash = this.hashOf(name)
    const isSigned = hash !== undefined && timingSafeEqual(Buffer.from(mac), Buffer.from(macOf(signed, hash)))
    return isSigned ? this.permit(name) : ERRORS.invalidToken
  }
}

function macOf(text: string, hash: string): string {
  return createHmac('sha256', hash).update(text).digest('base64url')
}
