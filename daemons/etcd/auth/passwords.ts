import { createHash } from 'node:crypto'
import { areEqual, Bcrypt, readHash, SALT_BYTES } from './bcrypt.ts'

/** Correct passwords are cached, because hashing takes longer than the rest of a request. */
const REMEMBERED_MAX = 1024
/** Rounds of bcrypt in one turn of the event loop: a few milliseconds. */
const ROUNDS_PER_TURN = 16
/** The most hashes computed concurrently. Each one delays other work. */
const AT_ONCE_MAX = 64
/** The most requests that wait for one hash. */
const WAITING_MAX = 65_536

export interface PasswordEnv {
  randomBytes(length: number): Uint8Array
  /** Calls back in another turn. */
  later(callback: () => void): void
}

/** `Passwords` hashes and checks passwords without blocking the event loop. */
export class Passwords {
  readonly #env: PasswordEnv
  readonly #cost: number
  /** The cache of successful checks, as digests of hash and password. */
  readonly #right = new Set<string>()
  /** Equal checks share one hash: after a restart all clients of a user come at once, and would exceed `AT_ONCE_MAX`. */
  readonly #waiting = new Map<string, ((isRight: boolean) => void)[]>()
  #atOnce = 0

  constructor(env: PasswordEnv, cost: number) {
    this.#env = env
    this.#cost = cost
  }

  /** A hash to be stored; undefined when too many are asked for at once. */
  hash(password: string, done: (hash: string | undefined) => void): void {
    this.#run(password, this.#env.randomBytes(SALT_BYTES), this.#cost, done)
  }

  /** `check` tells whether a password is the one that a hash was made of. */
  check(password: string, hash: string, done: (isRight: boolean) => void): void {
    const key = keyOf(password, hash)
    if (this.#right.has(key)) {
      done(true)
      return
    }
    const parts = readHash(hash)
    if (parts === undefined) {
      done(false)
      return
    }
    const waiting = this.#waiting.get(key) ?? []
    if (waiting.length >= WAITING_MAX) {
      done(false)
      return
    }
    if (waiting.push(done) > 1) return
    this.#waiting.set(key, waiting)
    this.#run(password, parts.salt, parts.cost, found => {
      this.#waiting.delete(key)
      const isRight = found !== undefined && areEqual(found, hash)
      if (isRight) this.#remember(key)
      for (const answer of waiting) answer(isRight)
    })
  }

  /** `isFree` tells whether `check` would start no hash, because its result is remembered or being computed. */
  isFree(password: string, hash: string): boolean {
    const key = keyOf(password, hash)
    return this.#right.has(key) || this.#waiting.has(key)
  }

  #remember(key: string): void {
    if (this.#right.size >= REMEMBERED_MAX) this.#right.delete(this.#right.values().next().value!)
    this.#right.add(key)
  }

  #run(password: string, salt: Uint8Array, cost: number, done: (hash: string | undefined) => void): void {
    if (this.#atOnce >= AT_ONCE_MAX) {
      this.#env.later(() => done(undefined))
      return
    }
    this.#atOnce += 1
    const work = new Bcrypt(password, salt, cost)
    const go = (): void => {
      if (!work.step(ROUNDS_PER_TURN)) {
        this.#env.later(go)
        return
      }
      this.#atOnce -= 1
      done(work.result())
    }
    this.#env.later(go)
  }
}

/** A changed password has a new hash, so the cache entry of the old one never matches again. */
function keyOf(password: string, hash: string): string {
  return createHash('sha256').update(`${hash}\0${password}`).digest('base64')
}
