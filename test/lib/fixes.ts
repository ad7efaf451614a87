// Reports of a cluster's builder.

import type { Fix, Report } from '#lib/fixes/report.ts'

export const NOW = Date.parse('2026-12-31T14:00:00Z')
export const HOUR_MS = 3_600_000
export const RELEASE = '2026.1231.0'

/** `fixOf` returns a fix of openssl that the builder saw 12 hours before `NOW`. */
export function fixOf(more: Partial<Fix> = {}): Fix {
  const cves = ['CVE-2026-1', 'CVE-2026-2', 'CVE-2026-3']
  return {
    source: 'openssl',
    from: '3.5.9-1',
    to: '3.5.10-1',
    cves,
    cveCount: 5,
    since: NOW - 12 * HOUR_MS,
    ...more,
  }
}

/** `reportWith` returns the report of a good run on core-0 that ended 12 hours before `NOW`. */
export function reportWith(more: Partial<Report> = {}): Report {
  const run = { builder: 'core-0', ranAt: NOW - 12 * HOUR_MS, hasRun: true } as const
  return { format: 1, ...run, warnings: [], fixes: [], patienceMs: 72 * HOUR_MS, ...more }
}
