import { fieldsIn } from '#lib/object.ts'
import type { Signer } from './signer.ts'
import type { Who } from './types.ts'

/** Verified tokens are remembered, because a signature costs ten times as much as the rest of a request. */
const VERIFIED_MAX = 4096
/** A token has room for the longest name and the signature of an RSA key of 16,384 bits. */
const TOKEN_LENGTH_MAX = 12 * 1024
const TOKEN = /^([\w-]+)\.([\w-]+)\.([\w-]+)$/

interface Claims {
  who: Who
  notBeforeMs: number
  expiresAtMs: number
}

/** `Jwt` makes and reads JSON Web Tokens (RFC 7519) with the claims of the original: username, revision and exp. */
export class Jwt {
  readonly #signer: Signer
  readonly #ttlMs: number
  readonly #verified = new Map<string, Claims>()

  constructor(signer: Signer, ttlMs: number) {
    this.#signer = signer
    this.#ttlMs = ttlMs
  }

  /** `issue` makes a token; undefined without a private key. */
  issue({ user, authRevision }: Who, nowMs: number): string | undefined {
    const header = encodePart({ alg: this.#signer.method, typ: 'JWT' })
    const exp = Math.floor((nowMs + this.#ttlMs) / 1000)
    const signed = `${header}.${encodePart({ exp, revision: authRevision, username: user })}`
    const signature = this.#signer.sign?.(Buffer.from(signed))
    return signature && `${signed}.${signature.toString('base64url')}`
  }

  /** `read` returns the sender that a token names; undefined if it is invalid or has expired. */
  read(token: string, nowMs: number): Who | undefined {
    const claims = this.#verified.get(token) ?? this.#verify(token)
    if (claims === undefined || nowMs < claims.notBeforeMs || nowMs >= claims.expiresAtMs) return undefined
    return claims.who
  }

  /** The signature is checked by the configured method before anything is parsed, so a token cannot choose its own. */
  #verify(token: string): Claims | undefined {
    const parts = token.length > TOKEN_LENGTH_MAX ? null : TOKEN.exec(token)
    if (parts === null) return undefined
    const [, header = '', payload = '', signature = ''] = parts
    const signed = Buffer.from(`${header}.${payload}`)
    if (!this.#signer.verify(signed, Buffer.from(signature, 'base64url'))) return undefined
    if (decodePart(header).alg !== this.#signer.method) return undefined
    const claims = claimsOf(decodePart(payload))
    if (claims === undefined) return undefined
    if (this.#verified.size >= VERIFIED_MAX) this.#verified.delete(this.#verified.keys().next().value!)
    this.#verified.set(token, claims)
    return claims
  }
}

function claimsOf({ username, revision, exp, nbf = 0 }: Record<string, unknown>): Claims | undefined {
  if (typeof username !== 'string' || username === '') return undefined
  if (typeof revision !== 'number' || !Number.isSafeInteger(revision) || revision < 0) return undefined
  if (typeof exp !== 'number' || typeof nbf !== 'number') return undefined
  return { who: { user: username, authRevision: revision }, notBeforeMs: nbf * 1000, expiresAtMs: exp * 1000 }
}

function encodePart(value: object): string {
  return Buffer.from(JSON.stringify(value)).toString('base64url')
}

function decodePart(part: string): Record<string, unknown> {
  return fieldsIn(Buffer.from(part, 'base64url').toString())
}
