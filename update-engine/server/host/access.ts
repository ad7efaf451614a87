import { headerBlock } from '#lib/http/header.ts'
import type { Request } from '#lib/http/request.ts'
import type { Session } from '../api.ts'
import { hostOf, isLocalHost, isProxied } from '../proxy.ts'
import type { TokenGate } from './tokens.ts'

export interface Visitor {
  role: Session['role']
  name: string
  /** The caller was identified by a cookie, which browsers also send with requests from other sites. */
  hasCookie: boolean
  /** Identifies the caller's token, if there is one; see `TokenGate.marks`. */
  mark?: string
}

const NOBODY: Visitor = { role: 'none', name: '', hasCookie: false }
const COOKIE = 'orlop-token'
const COOKIE_SECONDS = 30 * 86_400
const LOOPBACK = /^(?:127\.\d+\.\d+\.\d+|::1|::ffff:127\.\d+\.\d+\.\d+)$/

/**
 * Identifies the caller. Returns 'busy' when too many tokens are being verified.
 *
 * @param url the value of `--url`. With one, a proxy may stand in front and leave no trace, so nobody counts as local.
 */
export async function identify(request: Request, gate: TokenGate, url?: string): Promise<Visitor | 'busy'> {
  const bearer = /^Bearer\s+(\S+)$/i.exec(request.header('authorization') ?? '')?.[1]
  const tokens = bearer === undefined ? cookiesOf(request) : [bearer]
  if (tokens.length === 0)
    return url === undefined && gate.isOpen && isLocal(request) ? { ...NOBODY, role: 'viewer' } : NOBODY
  for (const token of tokens) {
    const known = await gate.identify(token)
    if (known === 'busy') return 'busy'
    if (known !== undefined) return { ...known, hasCookie: bearer === undefined }
  }
  return NOBODY
}

/**
 * Checks that a request comes from a user on this machine, and not through DNS rebinding in their browser or through a
 * proxy.
 */
function isLocal(request: Request): boolean {
  return (
    LOOPBACK.test(request.peer?.address ?? '') && isLocalHost(request.header('host')) && !isProxied(request)
  )
}

/**
 * Checks that a state-changing request comes from our own page, since browsers send cookies from other pages too.
 *
 * @param url the value of `--url`, which names the page's host where a proxy hides it
 */
export function isOwnPage(request: Request, url?: string): boolean {
  // Browsers give their own verdict over https and on loopback, and no proxy changes it.
  const site = request.header('sec-fetch-site')
  if (site !== undefined) return site === 'same-origin'
  const origin = URL.parse(request.header('origin') ?? '')
  if (origin === null) return false
  if ([request.header('host'), hostOf(request)].some(host => host?.toLowerCase() === origin.host)) return true
  return url !== undefined && origin.origin === new URL(url).origin
}

/** A browser may hold the cookie in both of its forms, and a revoked token in one must not hide the other. */
function cookiesOf(request: Request): string[] {
  const pairs = (request.header('cookie') ?? '').split(/;\s*/).filter(pair => pair.startsWith(`${COOKIE}=`))
  return pairs.slice(0, 2).flatMap(pair => {
    try {
      return decodeURIComponent(pair.slice(COOKIE.length + 1))
    } catch {
      return []
    }
  })
}

/**
 * Returns the cookie header that makes a browser send the token from now on.
 *
 * @param isShared other programs may answer at the same host. A cookie without a path goes only to the folder of the
 *   request that set it, which is the API below whatever prefix the proxy has.
 */
export function cookieHeader(token: string, isEncrypted: boolean, isShared = false): string {
  const parts = [`${COOKIE}=${encodeURIComponent(token)}`, ...(isShared ? [] : ['Path=/'])]
  parts.push('HttpOnly', 'SameSite=Strict', `Max-Age=${COOKIE_SECONDS}`)
  if (isEncrypted) parts.push('Secure')
  return headerBlock([['Set-Cookie', parts.join('; ')]])
}

/** Returns the headers that make a browser forget the cookie, in both of its forms. */
export function endCookieHeader(): string {
  return headerBlock([
    ['Set-Cookie', `${COOKIE}=; Max-Age=0`],
    ['Set-Cookie', `${COOKIE}=; Path=/; Max-Age=0`],
  ])
}
