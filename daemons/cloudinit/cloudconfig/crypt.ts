import { createHash } from 'node:crypto'

const ROUNDS = 5000
const DIGITS = './0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz'
const SALT_LENGTH = 16
/** The digest is written in groups of three bytes that lie a third of its length apart. */
const THIRD = 21

/**
 * Hashes a password for /etc/shadow, as `sha512crypt` of crypt(5) does. The salt follows from `seed`, and not from
 * chance, so that a plan is the same at every boot.
 */
export function hashPassword(password: string, seed: string): string {
  const salt = Array.from(digest([Buffer.from(seed)]).subarray(0, SALT_LENGTH), byte => DIGITS[byte & 63])
  return sha512crypt(password, salt.join(''))
}

/** The hash `$6$SALT$…` of a password, with the default number of rounds. */
export function sha512crypt(text: string, saltText: string): string {
  const password = Buffer.from(text)
  const salt = Buffer.from(saltText)
  const alternate = digest([password, salt, password])
  const parts = [password, salt, Buffer.alloc(password.length, alternate)]
  for (let bits = password.length; bits > 0; bits >>= 1)
    parts.push(bits & 1 ? Buffer.from(alternate) : password)
  let sum = digest(parts)
  const p = Buffer.alloc(password.length, digest(Array(password.length).fill(password)))
  const s = Buffer.alloc(salt.length, digest(Array(SALT_LENGTH + sum[0]!).fill(salt)))
  for (let round = 0; round < ROUNDS; round++) {
    const middle = [...(round % 3 ? [s] : []), ...(round % 7 ? [p] : [])]
    sum = digest(round & 1 ? [p, ...middle, sum] : [sum, ...middle, p])
  }
  let encoded = ''
  for (let group = 0; group < THIRD; group++) {
    const byte = (place: number) => sum[group + ((group + place) % 3) * THIRD]!
    encoded += digitsOf((byte(0) << 16) | (byte(1) << 8) | byte(2), 4)
  }
  return `$6$${saltText}$${encoded}${digitsOf(sum[3 * THIRD]!, 2)}`
}

function digest(parts: readonly Uint8Array[]): Buffer {
  return createHash('sha512').update(Buffer.concat(parts)).digest()
}

function digitsOf(value: number, count: number): string {
  return Array.from({ length: count }, (_, place) => DIGITS[(value >> (6 * place)) & 63]).join('')
}
