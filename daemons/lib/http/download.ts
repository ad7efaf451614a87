// The rules that every download follows: the update agent's, the installer's, cloudinit's and the builder's.
import { UserError } from '../errors.ts'
import { printable } from '../printable.ts'

/** Requests carry this name unless their program has its own. Firewalls such as AWS WAF block requests without one. */
export const USER_AGENT = 'orlop'

const REDIRECTS_MAX = 5
const REDIRECTS = new Set([301, 302, 303, 307, 308])
const SHOWN_MAX = 200
/** The signed addresses of S3, CloudFront, Google and Azure, and tokens, have one of these in their query. */
const SECRET_WORD = /sig|token|key|secret|pass|auth|credential|hmac/i

/** `RedirectError` reports a redirect that is not followed. Its message follows the name of the requested file. */
export class RedirectError extends UserError {}

/**
 * `redirectOf` returns the target of a redirect, or undefined for any other answer.
 *
 * @param count the redirects that led to `from`
 * @throws RedirectError for one too many, for another scheme such as file:, and from https to http
 */
export function redirectOf(
  from: URL,
  status: number,
  location: string | undefined,
  count: number,
): URL | undefined {
  if (!REDIRECTS.has(status) || location === undefined) return undefined
  if (count >= REDIRECTS_MAX) throw new RedirectError(`is redirected more than ${REDIRECTS_MAX} times`)
  const to = URL.parse(location, from.href)
  const shown = withoutSecrets(to?.href ?? location).slice(0, SHOWN_MAX)
  const refuse = (why: string): RedirectError =>
    new RedirectError(`is redirected ${why}; that is not followed`)
  if (to === null) throw refuse(`to '${shown}', an invalid URL`)
  if (to.protocol !== 'https:' && to.protocol !== 'http:')
    throw refuse(`to ${shown}, and ${to.protocol.slice(0, -1)} is not supported`)
  if (from.protocol === 'https:' && to.protocol === 'http:') throw refuse(`from https to ${shown}`)
  return to
}

/**
 * `withoutSecrets` makes a URL fit for messages. It drops the login, and the query, which may hold a signature.
 *
 * @param options `keepsPlainQuery`: a query such as `?mac=…` stays, since it says which configuration was asked for
 */
export function withoutSecrets(url: string, { keepsPlainQuery = false } = {}): string {
  return printable(
    url
      .replace(/^((?:[a-z][a-z0-9+.-]*:)?\/\/)[^/?#]*@/i, '$1')
      .replace(/[?#].*/s, query => (keepsPlainQuery && !SECRET_WORD.test(query) ? query : '')),
  )
}

/** `isTransient` tells whether a later request may get a better status. CDNs have their own 5xx, such as 521. */
export function isTransient(status: number): boolean {
  return status >= 500 || status === 408 || status === 425 || status === 429
}

/**
 * `retryAfterMs` returns the wait that a server asks for, or 0. Retry-After holds seconds or a date (RFC 9110, 10.2.3).
 * A date is compared with the server's own clock, since ours may be wrong.
 */
export function retryAfterMs(
  headers: { 'retry-after'?: string | undefined; date?: string | undefined },
  now: number,
): number {
  const value = headers['retry-after'] ?? ''
  const wanted = /^\d+$/.test(value)
    ? Number(value) * 1000
    : Date.parse(value) - (Date.parse(headers.date ?? '') || now)
  return Math.max(wanted || 0, 0)
}

/** `basicLogin` returns the header for a user and a password. */
export function basicLogin(user: string, password: string): { Authorization: string } {
  return { Authorization: `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}` }
}
