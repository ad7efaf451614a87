const LETTERS = 'abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ'
const SECRET_LETTERS = 16
const TOKEN = /^[a-zA-Z]{16}\.\d{1,15}$/

/** A simple token is written `SECRET.INDEX`, with the index of the entry that made it. */
export interface SimpleToken {
  secret: string
  index: number
}

/** `drawSecret` draws 91 bits. Four bytes for each letter leave no bias worth speaking of. */
export function drawSecret(drawBytes: (length: number) => Uint8Array): string {
  const bytes = Buffer.from(drawBytes(4 * SECRET_LETTERS))
  const letterAt = (at: number): string => LETTERS[bytes.readUInt32LE(4 * at) % LETTERS.length]!
  return Array.from({ length: SECRET_LETTERS }, (_, at) => letterAt(at)).join('')
}

/** `formatSimpleToken` writes a token for a client. */
export function formatSimpleToken({ secret, index }: SimpleToken): string {
  return `${secret}.${index}`
}

/** `parseSimpleToken` returns undefined for a text of another form. */
export function parseSimpleToken(text: string): SimpleToken | undefined {
  if (!TOKEN.test(text)) return undefined
  return { secret: text.slice(0, SECRET_LETTERS), index: Number(text.slice(SECRET_LETTERS + 1)) }
}

/** `isSameSecret` takes the same time wherever two secrets differ. */
export function isSameSecret(a: string, b: string): boolean {
  let difference = a.length ^ b.length
  for (let at = 0; at < SECRET_LETTERS; at++) difference |= a.charCodeAt(at) ^ b.charCodeAt(at)
  return difference === 0
}
