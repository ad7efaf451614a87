import { parseDuration } from '#lib/cli/duration.ts'
import { UserError } from '#lib/errors.ts'

/** `JwtSettings` holds the options of `--auth-token jwt,…`. A file that is not given is ''. */
export interface JwtSettings {
  type: 'jwt'
  /** Such as `RS256`. */
  method: string
  publicKeyFile: string
  privateKeyFile: string
  ttlMs: number
  /** Options without a meaning. The original starts with them too, so they only get a notice. */
  unknown: string[]
}

export type TokenSettings = { type: 'simple' } | JwtSettings

const METHOD = /^((RS|PS|ES|HS)(256|384|512)|EdDSA)$/
const OPTIONS = ['sign-method', 'pub-key', 'priv-key', 'ttl']
const JWT_TTL = '5m'
const EXAMPLE = 'jwt,pub-key=FILE,priv-key=FILE,sign-method=RS256,ttl=10m'

/** `parseAuthToken` reads the value of `--auth-token`. @throws UserError */
export function parseAuthToken(text: string): TokenSettings {
  const [type, ...pairs] = text.split(',')
  if (type === 'simple' || text === '') return { type: 'simple' }
  if (type !== 'jwt') fail(`must be simple, or like ${EXAMPLE}; not ${JSON.stringify(type)}`)
  const options = readOptions(pairs)
  const method = options.get('sign-method') ?? ''
  if (!METHOD.test(method)) fail('needs a sign-method: RS, PS, ES or HS with 256, 384 or 512, or EdDSA')
  const publicKeyFile = options.get('pub-key') ?? ''
  const privateKeyFile = options.get('priv-key') ?? ''
  if (privateKeyFile === '' && method.startsWith('HS'))
    fail(`needs priv-key=FILE with the secret for ${method}`)
  if (privateKeyFile === '' && publicKeyFile === '')
    fail('needs priv-key=FILE, or pub-key=FILE to only verify')
  const ttl = options.get('ttl') || JWT_TTL
  const ttlMs = parseDuration(ttl) ?? 0
  if (ttlMs < 1000) fail(`needs a ttl of 1s or more, such as 10m; not ${JSON.stringify(ttl)}`)
  const unknown = [...options.keys()].filter(name => !OPTIONS.includes(name))
  return { type, method, publicKeyFile, privateKeyFile, ttlMs, unknown }
}

function readOptions(pairs: readonly string[]): Map<string, string> {
  const options = new Map<string, string>()
  for (const pair of pairs) {
    const at = pair.indexOf('=')
    if (at < 1) fail(`takes options as NAME=VALUE, not ${JSON.stringify(pair)}`)
    const name = pair.slice(0, at)
    if (options.has(name)) fail(`has the option ${name} twice; remove one`)
    options.set(name, pair.slice(at + 1))
  }
  return options
}

function fail(reason: string): never {
  throw new UserError(`--auth-token ${reason}`)
}
