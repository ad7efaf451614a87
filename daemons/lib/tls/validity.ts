import { X509Certificate } from 'node:crypto'
import type { RevocationList } from './revoked.ts'

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[\s\S]*?-----END CERTIFICATE-----/g
const DAY_MS = 86_400_000
/** Warnings start this many days before a certificate expires. */
const WARNING_DAYS = 30

/**
 * `validityProblem` tells whether the certificates of a PEM text are valid now and for some time to come.
 *
 * @returns the problem, worded to follow the file's name; undefined if there is none
 */
export function validityProblem(pem: string, nowMs: number): string | undefined {
  let fromMs = Number.NEGATIVE_INFINITY
  let untilMs = Number.POSITIVE_INFINITY
  // Intermediate certificates follow the first one. All are presented, so all must be valid.
  for (const [text] of pem.matchAll(CERTIFICATE)) {
    const { validFrom, validTo } = new X509Certificate(text)
    fromMs = Math.max(fromMs, Date.parse(validFrom))
    untilMs = Math.min(untilMs, Date.parse(validTo))
  }
  if (fromMs > nowMs) return `is not valid before ${dateOf(fromMs)}: is the clock right?`
  if (untilMs <= nowMs) return `expired on ${dateOf(untilMs)}: others refuse it`
  const days = Math.ceil((untilMs - nowMs) / DAY_MS)
  if (days > WARNING_DAYS) return undefined
  return `expires in ${days} ${days === 1 ? 'day' : 'days'}, on ${dateOf(untilMs)}`
}

/** `overdueProblem` is like `validityProblem`, for revocation lists that are past their next update. */
export function overdueProblem(lists: readonly RevocationList[], nowMs: number): string | undefined {
  const dueMs = Math.min(...lists.flatMap(({ nextUpdateMs }) => nextUpdateMs ?? []))
  if (dueMs > nowMs) return undefined
  return `was due for an update on ${dateOf(dueMs)}: it still applies, but may lack later revocations`
}

function dateOf(ms: number): string {
  return new Date(ms).toISOString().replace('.000Z', 'Z')
}
