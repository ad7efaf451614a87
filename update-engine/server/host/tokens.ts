import { createHash, randomBytes, scrypt, timingSafeEqual } from 'node:crypto'
import type { DatabaseSync } from 'node:sqlite'
import { promisify } from 'node:util'
import { UserError } from '#lib/errors.ts'

export type Role = 'admin' | 'viewer'

const derive = promisify(scrypt) as (secret: string, salt: Uint8Array, bytes: number) => Promise<Buffer>
const HASH_BYTES = 32
const SECRET_BYTES = 32
const TOKENS_MAX = 100
/** Hashing is slow on purpose, so concurrent guesses are limited to keep the server responsive. */
const GUESSES_MAX = 4
const KNOWN_MAX = 1000
const NAME = /^[A-Za-z0-9][\w.@-]{0,63}$/
/** `NAME:SECRET`: the name says which hash to compare, so that one guess costs one hash. */
const TOKEN = /^([A-Za-z0-9][\w.@-]{0,63}):([\w-]{43})$/

/** The mark of a local visitor without a token. It is valid while no token exists. */
export const NO_TOKEN = ''

/** @throws UserError unless a token may have this name */
export function checkTokenName(name: string): void {
  if (!NAME.test(name))
    throw new UserError(`invalid token name '${name}'`, 'use letters, digits, dots and dashes')
}

/** Creates a token and returns it. Only its hash is stored. @throws UserError */
export async function makeToken(database: DatabaseSync, name: string, role: Role): Promise<string> {
  checkTokenName(name)
  const names = database
    .prepare('SELECT name FROM tokens')
    .all()
    .map(row => String(row.name))
  if (names.includes(name))
    throw new UserError(`there is a token ${name} already`, `orlop serve token --remove ${name} --data DIR`)
  if (names.length >= TOKENS_MAX) throw new UserError(`the limit of ${TOKENS_MAX} tokens has been reached`)
  const secret = randomBytes(SECRET_BYTES).toString('base64url')
  const salt = randomBytes(16)
  const hash = await derive(secret, salt, HASH_BYTES)
  database
    .prepare('INSERT INTO tokens (name, role, salt, hash) VALUES (?, ?, ?, ?)')
    .run(name, role, salt, hash)
  return `${name}:${secret}`
}

/** Removes a token, which locks its users out at once. @throws UserError when there is none */
export function removeToken(database: DatabaseSync, name: string): void {
  const { changes } = database.prepare('DELETE FROM tokens WHERE name = ?').run(name)
  if (changes === 0)
    throw new UserError(`there is no token ${name}`, 'see orlop serve token --list --data DIR')
}

/** Lists the name and role of each token. */
export function listTokens(database: DatabaseSync): { name: string; role: Role }[] {
  const rows = database.prepare('SELECT name, role FROM tokens ORDER BY name').all()
  return rows.map(({ name, role }) => ({ name: String(name), role: role === 'admin' ? 'admin' : 'viewer' }))
}

/** `TokenGate` verifies tokens. */
export class TokenGate {
  readonly #database: DatabaseSync
  /** Hashes of verified tokens, each with its salt at the time, so that a reissued token does not match. */
  readonly #known = new Map<string, string>()
  #guesses = 0

  constructor(database: DatabaseSync) {
    this.#database = database
  }

  /** `isOpen` says whether no token exists. */
  get isOpen(): boolean {
    return this.#database.prepare('SELECT 1 FROM tokens LIMIT 1').get() === undefined
  }

  /**
   * The marks of the tokens that exist now, for connections that outlast their check. A token that is made again under
   * its old name has a new mark.
   */
  marks(): Set<string> {
    const rows = this.#database.prepare('SELECT lower(hex(salt)) AS mark FROM tokens').all()
    return new Set(rows.length === 0 ? [NO_TOKEN] : rows.map(({ mark }) => String(mark)))
  }

  /** Returns the token's owner, undefined for an invalid token, or 'busy' when too many are being verified. */
  async identify(token: string): Promise<{ name: string; role: Role; mark: string } | 'busy' | undefined> {
    const [, name, secret] = TOKEN.exec(token) ?? []
    if (name === undefined) return undefined
    const row = this.#database.prepare('SELECT role, salt, hash FROM tokens WHERE name = ?').get(name)
    if (row === undefined) return undefined
    const [salt, hash] = [row.salt as Uint8Array, row.hash as Uint8Array]
    const digest = createHash('sha256').update(token).digest('hex')
    const mark = Buffer.from(salt).toString('hex')
    const who = { name, role: row.role === 'admin' ? 'admin' : 'viewer', mark } as const
    if (this.#known.get(digest) === mark) return who
    if (this.#guesses >= GUESSES_MAX) return 'busy'
    this.#guesses += 1
    try {
      if (!timingSafeEqual(await derive(secret!, salt, HASH_BYTES), hash)) return undefined
    } finally {
      this.#guesses -= 1
    }
    if (this.#known.size >= KNOWN_MAX) this.#known.clear()
    this.#known.set(digest, mark)
    return who
  }
}
