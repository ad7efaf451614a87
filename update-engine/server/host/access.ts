import { headerBlock } from '#lib/http/header.ts'
import type { Request } from '#lib/http/request.ts'
import type { Session } from '../api.ts'
import type { TokenGate } from './tokens.ts'

/** The identity and role of a caller. */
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
const LOCAL_HOST = /^(?:localhost|127\.\d+\.\d+\.\d+|\[::1\])(?::\d+)?$/i

/** Identifies the caller. Returns 'busy' when too many tokens are being verified. */
export async function identify(request: Request, gate: TokenGate): Promise<Visitor | 'busy'> {
  const bearer = /^Bearer\s+(\S+)$/i.exec(request.header('authorization') ?? '')?.[1]
  const cookie = cookieOf(request)
  const token = bearer ?? cookie
  if (token === undefined) return gate.isOpen && isLocal(request) ? { ...NOBODY, role: 'viewer' } : NOBODY
  const known = await gate.identify(token)
  if (known === 'busy') return 'busy'
  return known === undefined ? NOBODY : { ...known, hasCookie: bearer === undefined }
}

/**
 * Checks that a request comes from a user on this machine, and not through DNS rebinding in their browser or through a
 * proxy.
 */
function isLocal(request: Request): boolean {
  const isPassedOn = ['forwarded', 'x-forwarded-for', 'via'].some(name => request.header(name) !== undefined)
  return (
    LOOPBACK.test(request.peer?.address ?? '') && LOCAL_HOST.test(request.header('host') ?? '') && !isPassedOn
  )
}

/** Checks that a state-changing request comes from our own page, since browsers send cookies from other pages too. */
export function isOwnPage(request: Request): boolean {
  const origin = request.header('origin')
  if (origin === undefined || !URL.canParse(origin)) return false
  return new URL(origin).host === request.header('host')?.toLowerCase()
}

function cookieOf(request: Request): string | undefined {
  const pairs = (request.header('cookie') ?? '').split(/;\s*/)
  const found = pairs.find(pair => pair.startsWith(`${COOKIE}=`))?.slice(COOKIE.length + 1)
  if (found === undefined) return undefined
  try {
    return decodeURIComponent(found)
  } catch {
    return undefined
  }
}

/** Returns the cookie header that makes a browser send the token from now on. */
export function cookieHeader(token: string, isEncrypted: boolean): string {
  const parts = [`${COOKIE}=${encodeURIComponent(token)}`, 'Path=/', 'HttpOnly', 'SameSite=Strict']
  parts.push(`Max-Age=${COOKIE_SECONDS}`)
  if (isEncrypted) parts.push('Secure')
  return headerBlock([['Set-Cookie', parts.join('; ')]])
}
