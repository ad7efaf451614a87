import { ERRORS } from '#lib/etcd/v3/errors.ts'
import type { Call } from '#lib/grpc/call.ts'
import { CODE, Status } from '#lib/grpc/status.ts'
import { Failure } from '../../member/service.ts'
import type { Jwt } from '../../users/jwt.ts'
import { drawSecret, formatSimpleToken } from '../../users/simple-token.ts'
import type { Who } from '../../users/types.ts'
import type { V2Roots } from '../../users/v2-roots.ts'
import type { RpcContext } from '../context.ts'
import { statusOf } from '../method.ts'
import type { PasswordQueue } from './password-queue.ts'

/** A password is checked again when it was changed during its check, up to this many times in all. */
const ATTEMPTS_MAX = 3
/** bcrypt reads 72 bytes, but older servers took longer passwords. The bound keeps waiting calls small. */
const PASSWORD_LENGTH_MAX = 4096

// The original has no code for these two.
const NO_PASSWORD = new Status(
  CODE.unknown,
  'auth: authentication failed, password was given for no password user',
)
const VERIFY_ONLY = new Status(CODE.unknown, 'auth: token signing attempted with verify-only key')

/** These end a login because a member restarts. */
const CUT_SHORT = [ERRORS.stopped, ERRORS.timeoutLeaderFailed, ERRORS.timeoutConnectionLost]

export interface LoginOptions {
  queue: PasswordQueue
  jwt: Jwt | undefined
  v2Roots?: V2Roots | undefined
  randomBytes(length: number): Uint8Array
}

type Done = (token: string | Status) => void

/** Go's client ends its watches when a login fails with any of etcd's own messages. With another, it tries again. */
function retriable(result: string | Status): string | Status {
  if (!(result instanceof Status) || !CUT_SHORT.includes(result)) return result
  return new Status(CODE.unavailable, `${result.message} during the login`)
}

/** `Login` exchanges a name and a password for a token. */
export class Login {
  readonly #context: RpcContext
  readonly #options: LoginOptions

  constructor(context: RpcContext, options: LoginOptions) {
    this.#context = context
    this.#options = options
  }

  run(name: string, password: string, call: Call, done: Done, attempt: number = 1): void {
    const retryOrDone: Done = token => {
      if (token !== ERRORS.authOldRevision || attempt >= ATTEMPTS_MAX) done(retriable(token))
      else this.run(name, password, call, done, attempt + 1)
    }
    this.#context.member.readBarrier(failure => {
      const { v2Roots } = this.#options
      if (failure !== undefined) done(retriable(statusOf(failure)))
      else if (this.#context.v3.users.isEnabled) this.#logIn(name, password, call, retryOrDone)
      else if (v2Roots?.isEnabled) this.#logInByV2(v2Roots, name, password, call, done)
      else done(ERRORS.authNotEnabled)
    })
  }

  #logIn(name: string, password: string, call: Call, done: Done): void {
    const { users } = this.#context.v3
    const { jwt } = this.#options
    const hash = users.user(name)?.hash
    const checked: Who = { user: name, authRevision: users.authRevision }
    if (hash === '') done(NO_PASSWORD)
    else
      this.#check(password, hash, call, refusal => {
        if (refusal !== undefined) done(refusal)
        else if (jwt === undefined) this.#issueSimple(checked, done)
        else done(this.#issueJwt(checked, jwt))
      })
  }

  /** If the password changes during the check, the token is signed with the old hash, and is invalid. */
  #logInByV2(roots: V2Roots, name: string, password: string, call: Call, done: Done): void {
    const hash = roots.hashOf(name)
    this.#check(password, hash, call, refusal =>
      done(refusal ?? roots.permit(name) ?? roots.issue(name, hash!, this.#context.env.wallClock())),
    )
  }

  #check(password: string, hash: string | undefined, call: Call, done: (refusal?: Status) => void): void {
    if (hash === undefined || password.length > PASSWORD_LENGTH_MAX) done(ERRORS.authFailed)
    else
      this.#options.queue.check(password, hash, call, isRight => {
        if (isRight instanceof Status) done(isRight)
        else done(isRight ? undefined : ERRORS.authFailed)
      })
  }

  /** The table refuses the entry if the password has changed since `checked`. */
  #issueSimple(checked: Who, done: Done): void {
    const { v3, env } = this.#context
    const secret = drawSecret(this.#options.randomBytes)
    const atMs = Math.max(0, Math.floor(env.wallClock()))
    v3.write({ type: 'users', action: 'authenticate', user: checked.user, secret, atMs }, checked, result => {
      if (result instanceof Status || result instanceof Failure) done(statusOf(result))
      else if (result.type === 'users') done(formatSimpleToken({ secret, index: result.index }))
    })
  }

  /** A change of the password that is not applied here yet has a higher revision than the token, and so voids it. */
  #issueJwt(checked: Who, jwt: Jwt): string | Status {
    const { v3, env } = this.#context
    const user = v3.users.user(checked.user)
    if (user === undefined || user.passwordRevision > checked.authRevision) return ERRORS.authOldRevision
    return (
      jwt.issue({ user: checked.user, authRevision: v3.users.authRevision }, env.wallClock()) ?? VERIFY_ONLY
    )
  }
}
