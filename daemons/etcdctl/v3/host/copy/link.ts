import type { TlsFiles } from '#lib/etcd/host/transport.ts'
import { hideLogins } from '#lib/etcd/login.ts'
import { CopyError } from '../../copy/entry.ts'

/** A `Link` says how to reach one side of a copy. */
export interface Link {
  /** The beginning of its flags. */
  flag: 'from' | 'to'
  endpoints: string[]
  tls: TlsFiles | undefined
  credentials: { username: string; password: string } | undefined
  dialTimeoutMs: number
  /** The time for the first request, and for each later one. */
  openTimeoutMs: number
  timeoutMs: number
}

/** The requests that one side gets at once. */
export const REQUESTS_MAX = 16

/** `failureAt` words a failure of one side. */
export function failureAt({ flag, endpoints }: Link, text: string, kind?: CopyError['kind']): CopyError {
  const side = flag === 'from' ? 'source' : 'destination'
  return Object.assign(new CopyError(hideLogins(`the ${side} ${endpoints.join(',')} ${text}`)), { kind })
}

/** `loginAdvice` is for a side that has refused the user. */
export function loginAdvice({ flag }: Link): string {
  return `check --${flag}-user, its password and its roles`
}

/** `reachAdvice` is for a side that does not answer. */
export function reachAdvice({ flag }: Link): string {
  return `check the cluster, --${flag} and the certificates`
}

/** `inWaves` maps items, `REQUESTS_MAX` at a time. A failure is thrown only when no request is under way. */
export async function inWaves<T, R>(items: readonly T[], work: (item: T) => Promise<R>): Promise<R[]> {
  const results: R[] = []
  for (let at = 0; at < items.length; at += REQUESTS_MAX) {
    for (const result of await Promise.allSettled(items.slice(at, at + REQUESTS_MAX).map(work))) {
      if (result.status === 'rejected') throw result.reason
      results.push(result.value)
    }
  }
  return results
}
