import { createHash, timingSafeEqual } from 'node:crypto'
import { UserError } from '#lib/errors.ts'
import { readText } from '#lib/host/text.ts'

const UPDATE = /^\/v1\/update(?:\/(?<secret>[^/]+))?\/?$/
/** A secret may only contain characters that need no escaping in a URL path. */
const SECRET = /^[\w.~-]{16,128}$/

/** The path of update checks, which may end in a secret that only the machines know. */
export class UpdatePath {
  readonly #hash: Buffer | undefined

  constructor(secret: string | undefined) {
    this.#hash = secret === undefined ? undefined : hashOf(secret)
  }

  /** Checks the secret of an update path. Returns undefined for any other path. */
  admits(path: string): boolean | undefined {
    const found = UPDATE.exec(path)
    if (found === null) return undefined
    const secret = found.groups?.secret
    if (this.#hash === undefined) return secret === undefined
    return secret !== undefined && timingSafeEqual(hashOf(secret), this.#hash)
  }
}

function hashOf(secret: string): Buffer {
  return createHash('sha256').update(secret).digest()
}

/** Reads the secret of a file, which is its first line without the blanks around it. @throws UserError */
export async function readSecret(file: string, warn: (line: string) => void = () => {}): Promise<string> {
  const [secret = '', ...rest] = (await readText(file))
    .trim()
    .split('\n', 2)
    .map(line => line.trim())
  if (rest.length > 0) warn(`${file}: only its first line is the secret; the rest is ignored`)
  if (SECRET.test(secret)) return secret
  throw new UserError(
    `${file}: its first line must be a secret of 16 to 128 letters, digits and . _ ~ -`,
    'generate one with openssl rand -hex 16',
  )
}
