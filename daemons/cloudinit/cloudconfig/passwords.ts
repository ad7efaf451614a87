import type { Origin } from '../plan/plan.ts'
import { shown } from '../source/shown.ts'
import { hashPassword } from './crypt.ts'
import type { Findings } from './findings.ts'
import type { View } from './view.ts'

/** Matches a crypt(5) hash or a locked password. A colon would end the field of shadow(5). */
const HASH = /^([!*][^:]*|\$[A-Za-z0-9]+\$[^:\s]+|_[./A-Za-z0-9]{19}|[./A-Za-z0-9]{13})$/
/** Where a key takes both, only this form counts as a hash: any 13 letters could be a hash of DES. */
const MODERN_HASH = /^\$(1|2[abxy]|5|6|7|g?y)(\$[!-#%-9;-~]+){2,}$/
const NO_HASH = 'must be a hash of crypt(5), such as from `mkpasswd -m sha512crypt`'
/** The time to hash a password grows with the square of its length. */
const PLAIN_BYTES_MAX = 256
/** Each one is hashed at every boot. */
const PLAIN_COUNT_MAX = 100

export interface Password {
  user: string
  hash: string
  origin: Origin
}

/** `Passwords` turns the keys that set a password into hashes. No finding shows a password. */
export class Passwords {
  readonly #findings: Findings
  readonly #hostname: string
  #hashed = 0

  /** @param hostname gives equal passwords of different machines different hashes */
  constructor(findings: Findings, hostname = '') {
    this.#findings = findings
    this.#hostname = hostname
  }

  /** The hash that an entry of `users` gives its account. */
  ofUser(name: string, user: View): string | undefined {
    let hash = user.line('passwd')
    if (hash !== undefined && !HASH.test(hash)) this.#findings.error(user.at('passwd'), `passwd ${NO_HASH}`)
    const plain = user.line('plain_text_passwd')
    if (plain !== undefined) hash = this.#plain(name, plain, user.at('plain_text_passwd')) ?? hash
    const hashed = user.line('hashed_passwd')
    if (hashed !== undefined) hash = this.#hash(hashed, 'hashed_passwd', user.at('hashed_passwd')) ?? hash
    if (user.flag('lock_passwd') !== true || hash?.startsWith('!')) return hash
    return `!${hash ?? ''}`
  }

  /** The passwords of `password` and `chpasswd`, in the order in which they override one another. */
  ofTop(config: View, defaultUser: string): Password[] {
    const found: Password[] = []
    const add = (user: string, hash: string | undefined, origin: Origin) => {
      if (hash !== undefined) found.push({ user, hash, origin })
    }
    const password = config.line('password')
    const at = config.at('password')
    if (password !== undefined) add(defaultUser, this.#either(defaultUser, password, at), at)
    const chpasswd = config.map('chpasswd')
    for (const { text, origin } of chpasswd.texts('list')) {
      const [, user, secret] = /^([^:]+):(.+)$/.exec(text) ?? []
      if (user === undefined || secret === undefined)
        this.#findings.warning(origin, 'a line of chpasswd.list that is not USER:PASSWORD is ignored')
      else add(user, this.#either(user, secret, origin), origin)
    }
    for (const entry of chpasswd.maps('users')) {
      const user = entry.line('name')
      if (user === undefined) this.#findings.warning(entry.origin, 'a password without a name is ignored')
      else add(user, this.#typed(user, entry), entry.origin)
    }
    return found
  }

  #typed(user: string, entry: View): string | undefined {
    const type = entry.word('type') ?? 'hash'
    const secret = entry.line('password')
    if (type === 'random') return this.#random(user, entry.origin)
    if (secret !== undefined && type === 'text') return this.#plain(user, secret, entry.at('password'))
    if (secret !== undefined && type === 'hash')
      return this.#hash(secret, 'a password without "type: text"', entry.at('password'))
    return this.#ignore(entry.origin, `${shown(user)} needs a password, and the type hash or text`)
  }

  #either(user: string, secret: string, origin: Origin): string | undefined {
    if (secret === 'R' || secret === 'RANDOM') return this.#random(user, origin)
    return MODERN_HASH.test(secret) ? secret : this.#plain(user, secret, origin)
  }

  #hash(text: string, what: string, origin: Origin): string | undefined {
    return HASH.test(text) && !/[\0-\x1f]/.test(text) ? text : this.#ignore(origin, `${what} ${NO_HASH}`)
  }

  #plain(user: string, text: string, origin: Origin): string | undefined {
    if (Buffer.byteLength(text) > PLAIN_BYTES_MAX || /[\0\r\n]/.test(text))
      return this.#ignore(origin, `a password must be one line of at most ${PLAIN_BYTES_MAX} bytes`)
    if (++this.#hashed > PLAIN_COUNT_MAX)
      return this.#ignore(origin, `more than ${PLAIN_COUNT_MAX} passwords in plain text: use hashes`)
    return hashPassword(text, `${user}@${this.#hostname}`)
  }

  #random(user: string, origin: Origin): undefined {
    return this.#ignore(origin, `a random password for ${shown(user)} is not supported: give a hash`)
  }

  #ignore(origin: Origin, reason: string): undefined {
    this.#findings.warning(origin, `${reason}; it is ignored`)
    return undefined
  }
}
