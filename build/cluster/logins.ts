import { createHash } from 'node:crypto'
import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import { keyLine, keyProblem } from '../../daemons/cloudinit/cloudconfig/sshkey.ts'

/** `Login` is a line of authorized_keys. */
export interface Login {
  line: string
  /** The type and the base64, without options and comment. */
  key: string
  /** Its comment, or else its fingerprint. */
  label: string
}

const KEY = /(?:^|[ \t])((?:ssh|ecdsa|sk)-[a-z0-9@.-]+)[ \t]+(AAAA[A-Za-z0-9+/]+={0,2})(?:[ \t]+(.*))?$/
/** The base64 of every key begins with the length of its type, which is below 256. */
const KEY_START = /(?:ssh|ecdsa)-[a-z0-9@.-]{1,60}[ \t]+AAAA[A-Za-z]/
/** A note that runs into a key. One that is commented out has a blank or the # before it. */
const NOTE_AND_KEY = /^#.*[\p{L}\d.](?:ssh|ecdsa)-[a-z0-9@.-]{1,60} AAAA/u
const HINTS: readonly [RegExp, string][] = [
  [/BEGIN SSH2 PUBLIC KEY/, "it has PuTTY's format; add the output of `ssh-keygen -i -f FILE` instead"],
  [/^PuTTY-User-Key-File/, "it is PuTTY's private key; add the output of `puttygen FILE -L` instead"],
  [/PRIVATE/, 'give the file that ends in .pub'],
]

/**
 * `parseLogins` reads a file of the user's.
 *
 * @param takesJoined reads a line with two keys as sshd does, to which the second is a comment
 * @throws UserError that names a line which is not one public key
 */
export function parseLogins(text: string, file: string, takesJoined = false): Login[] {
  return text.split('\n').flatMap((raw, index) => {
    const line = keyLine(raw)
    const isJoined = NOTE_AND_KEY.test(line) || (!line.startsWith('#') && line.split(KEY_START).length > 2)
    // `cat KEY >> FILE` does that if the file lacks its last line break.
    if (isJoined && !(takesJoined && (line.startsWith('#') || findLogins(line).length > 0)))
      throw new UserError(
        `${file}:${index + 1}: a key begins in the middle of this line, and could not log in`,
        'give each key a line of its own',
      )
    if (line === '' || line.startsWith('#')) return []
    const [login] = findLogins(line)
    if (login !== undefined) return [login]
    const hint = HINTS.find(([pattern]) => pattern.test(line))?.[1]
    throw new UserError(`${file}:${index + 1}: this ${keyProblem(line) ?? 'is not an SSH public key'}`, hint)
  })
}

/** `findLogins` returns the public keys in a text, and passes over all other lines. */
export function findLogins(text: string): Login[] {
  return text.split('\n').flatMap(raw => {
    const line = keyLine(raw)
    const [, type, base64, comment] = KEY.exec(line) ?? []
    if (base64 === undefined || line.startsWith('#') || keyProblem(line) !== undefined) return []
    const key = `${type} ${base64}`
    return [{ line: printable(line), key, label: printable(comment || fingerprintOf(key)) }]
  })
}

/** `fingerprintOf` returns the fingerprint of a login's `key`, as ssh-keygen prints it. */
export function fingerprintOf(key: string): string {
  const hash = createHash('sha256')
    .update(Buffer.from(key.split(' ')[1]!, 'base64'))
    .digest('base64')
  return `SHA256:${hash.replace(/=+$/, '')}`
}

/** `distinct` keeps the first line of each key. */
export function distinct(logins: readonly Login[]): Login[] {
  const seen = new Set<string>()
  return logins.filter(({ key }) => !seen.has(key) && seen.add(key))
}

/** `without` returns the logins whose keys are not among the others. */
export function without(logins: readonly Login[], others: readonly Login[]): Login[] {
  const keys = new Set(others.map(({ key }) => key))
  return logins.filter(({ key }) => !keys.has(key))
}
