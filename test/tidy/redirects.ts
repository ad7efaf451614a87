import { programOf } from './scan.ts'
import { isCode, type Source } from './sources.ts'

const RULE = 'daemons/lib/http/download.ts'
/** The rule, the downloader that applies it, and the names of all statuses. */
const ALLOWED = [RULE, 'daemons/lib/http/host/download.ts', 'daemons/lib/http/status.ts']
/** Two different statuses of redirects close together, or a look at the header. */
const FOLLOWS = /\b(30[12378])\b.{0,80}\b(?!\1)30[12378]\b|\bheaders\.location\b/s
const FOLLOWS_BY_CURL = /'--location(?:-trusted)?'/

/** `checkRedirects` finds code that follows redirects by a rule of its own, which may let https lead to http. */
export function checkRedirects(sources: readonly Source[]): string[] {
  return sources
    .filter(
      source => isCode(source) && !ALLOWED.includes(source.path) && !/^test\/|\.test\.ts$/.test(source.path),
    )
    .filter(({ text }) => FOLLOWS.test(programOf(text)) || FOLLOWS_BY_CURL.test(text))
    .map(({ path }) => `${path} follows redirects by itself; use openDownload, which has the rule of ${RULE}`)
}
