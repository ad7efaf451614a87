// Debian's changelogs, as far as release notes need them.

import { compareVersions } from '../deb/version.ts'

export interface Entry {
  version: string
  /** Seconds since the epoch; NaN if its last line has no date. */
  date: number
  /** Its lines, without the first and the last. */
  text: string
}

const HEAD = /^[a-z0-9][a-z0-9+.-]+ \(([^()\s]+)\) /
const TAIL = /^ -- .*> {1,2}(.+)$/
const CVE = /\bCVE-\d{4}-\d{4,7}\b/g

/** `parseChangelog` returns the entries, the newest first. Text outside of entries is passed over. */
export function parseChangelog(text: string): Entry[] {
  const entries: Entry[] = []
  let open: { version: string; lines: string[] } | undefined
  for (const line of text.split('\n')) {
    const [head, tail] = [HEAD.exec(line), TAIL.exec(line)]
    if (head !== null) open = { version: head[1]!, lines: [] }
    else if (open !== undefined && tail !== null) {
      const body = open.lines.filter(one => one.trim() !== '').join('\n')
      entries.push({ version: open.version, date: Date.parse(tail[1]!) / 1000, text: body })
      open = undefined
    } else open?.lines.push(line.trimEnd())
  }
  return entries
}

/**
 * `entriesSince` returns the entries that an older package lacks. A few packages are numbered unlike their source, as
 * dmsetup is unlike lvm2. Their entries are chosen by date, and the newest one always counts.
 */
export function entriesSince(
  entries: readonly Entry[],
  versions: { from: string; to: string },
  lockedAt: number,
): Entry[] {
  if (entries.length === 0 || spelled(versions.from) === spelled(versions.to)) return []
  const isNew =
    spelled(entries[0]!.version) === spelled(versions.to)
      ? (entry: Entry) => compareVersions(entry.version, versions.from) > 0
      : (entry: Entry, at: number) => at === 0 || entry.date > lockedAt
  const end = entries.findIndex((entry, at) => !isNew(entry, at))
  return entries.slice(0, end < 0 ? undefined : end)
}

/** A rebuild adds `+bN` and no entry, and the signed kernel's source has a plus for the dash. */
function spelled(version: string): string {
  return version.replace(/\+b\d+$/, '').replaceAll('-', '+')
}

/** `cvesIn` lists the CVEs that entries name, each once. */
export function cvesIn(entries: readonly Entry[]): string[] {
  return [...new Set(entries.flatMap(({ text }) => text.match(CVE) ?? []))]
}
