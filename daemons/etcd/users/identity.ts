import { ERRORS } from '#lib/etcd/v3/errors.ts'
import type { Call } from '#lib/grpc/call.ts'
import type { Status } from '#lib/grpc/status.ts'
import type { Env } from '../env.ts'
import type { Jwt } from './jwt.ts'
import { isSameSecret, parseSimpleToken } from './simple-token.ts'
import type { UserTable } from './table.ts'
import { NOBODY, type Who } from './types.ts'
import type { V2Roots } from './v2-roots.ts'

/** The most calls that wait until this member has caught up with their tokens. */
export const BEHIND_CALLS_MAX = 16_384
const SWEEP_EVERY_MS = 1000
const BEARER = 'Bearer '

/** `IdentityContext` is the part of a member that identifying needs. */
export interface IdentityContext {
  readonly member: {
    readonly appliedIndex: number
    readBarrier(done: (failure: object | undefined) => void): void
  }
  readonly v3: { readonly users: UserTable }
  readonly env: Pick<Env, 'wallClock'>
}

export interface IdentityOptions {
  /** A simple token lives this long after its last use at this member. */
  tokenTtlMs: number
  /** With this, tokens are JWTs, and simple ones are invalid. */
  jwt: Jwt | undefined
  /** A client's certificate names a user. */
  clientCertAuth: boolean
  /** These guard the API while v2's authentication is on and v3's is off. */
  v2Roots?: V2Roots
}

type Sender = Pick<Call, 'metadata' | 'peer'>

/** `Identities` finds the senders of calls (docs/protocols/etcd-v3-users.md, "Tokens"). */
export class Identities {
  readonly jwt: Jwt | undefined
  readonly v2Roots: V2Roots | undefined
  readonly #context: IdentityContext
  readonly #options: IdentityOptions
  #behindCalls = 0
  #sweptAtMs = 0

  constructor(context: IdentityContext, options: IdentityOptions) {
    this.#context = context
    this.#options = options
    this.jwt = options.jwt
    this.v2Roots = options.v2Roots
  }

  /** `identify` calls back before it returns, unless the token is newer than what this member has applied. */
  identify(call: Sender, done: (who: Who | Status) => void): void {
    const who = this.#find(call)
    if (who !== 'ahead') done(who)
    else if (this.#behindCalls >= BEHIND_CALLS_MAX) done(ERRORS.tooManyRequests)
    else this.#catchUp(call, done)
  }

  /**
   * A barrier brings all entries that can have made a token. Waiting for the token's own index would hang on one from
   * before a restore, and its client would never learn that it must authenticate again.
   */
  #catchUp(call: Sender, done: (who: Who | Status) => void): void {
    this.#behindCalls += 1
    this.#context.member.readBarrier(failure => {
      this.#behindCalls -= 1
      const who = this.#find(call)
      if (who !== 'ahead') done(who)
      else done(failure === undefined ? ERRORS.invalidToken : ERRORS.timeoutAppliedIndex)
    })
  }

  #find(call: Sender): Who | Status | 'ahead' {
    const { users } = this.#context.v3
    const isV2Closed = this.v2Roots?.isEnabled === true
    if (!users.isEnabled) return (isV2Closed ? this.#permitByV2(call, this.v2Roots!) : undefined) ?? NOBODY
    const token = tokenOf(call)
    if (token === undefined) {
      const user = this.#certifiedName(call)
      if (user !== '') return { user, authRevision: users.authRevision }
      // A stranger's entry could be applied right after one that disables v3's users, and would then pass.
      return isV2Closed ? ERRORS.userEmpty : NOBODY
    }
    const nowMs = this.#context.env.wallClock()
    if (this.jwt === undefined) return this.#bySimpleToken(token, nowMs)
    const who = this.jwt.read(token, nowMs)
    if (who === undefined) return ERRORS.invalidToken
    return who.authRevision > users.authRevision ? 'ahead' : who
  }

  #permitByV2(call: Sender, roots: V2Roots): Status | undefined {
    const token = tokenOf(call)
    if (token === undefined) return roots.permit(this.#certifiedName(call))
    return roots.permitToken(token, this.#context.env.wallClock())
  }

  #certifiedName({ peer }: Sender): string {
    return this.#options.clientCertAuth ? (peer?.clientCertificate?.commonName ?? '') : ''
  }

  #bySimpleToken(text: string, nowMs: number): Who | Status | 'ahead' {
    const { users } = this.#context.v3
    const expiredBeforeMs = nowMs - this.#options.tokenTtlMs
    if (Math.abs(nowMs - this.#sweptAtMs) >= SWEEP_EVERY_MS) {
      this.#sweptAtMs = nowMs
      users.tokens.expire(expiredBeforeMs)
    }
    const given = parseSimpleToken(text)
    if (given === undefined) return ERRORS.invalidToken
    const token = users.tokens.get(given.index)
    if (token === undefined)
      return given.index > this.#context.member.appliedIndex ? 'ahead' : ERRORS.invalidToken
    if (!isSameSecret(token.secret, given.secret) || token.usedAtMs < expiredBeforeMs)
      return ERRORS.invalidToken
    const user = users.user(token.user)
    if (user === undefined || user.passwordRevision > token.authRevision) return ERRORS.invalidToken
    users.tokens.touch(given.index, token, nowMs)
    return { user: token.user, authRevision: users.authRevision }
  }
}

function tokenOf(call: Sender): string | undefined {
  const given = call.metadata('token') ?? call.metadata('authorization')
  return given?.startsWith(BEARER) ? given.slice(BEARER.length) : given
}
