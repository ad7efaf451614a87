import { printable } from '#lib/printable.ts'
import { NOTES_BYTES_MAX } from '../release/notes.ts'
import type { Entry } from './changelog.ts'

/** `Change` is a newer version of a source package, or of Node. */
export interface Change {
  source: string
  from: string
  to: string
  /** Those that its changelog names. The kernel's are only counted, since there are thousands in a year. */
  cves: string[]
  cveCount: number
}

/** The rest of a release's notes is left to its author. */
const BYTES_MAX = NOTES_BYTES_MAX / 2
const ENTRY_LINES_MAX = 40
const CVES_SHOWN_MAX = 20

/** `isKernel` tells whether a source is Linux, which Debian signs under another name. */
export function isKernel(source: string): boolean {
  return /^linux(-signed-.+)?$/.test(source)
}

/** `changeLine` says "names", because a changelog may also name a CVE to revert its fix. */
export function changeLine({ source, from, to, cves, cveCount }: Change): string {
  if (from === '') return `${source} ${to} is new`
  if (to === '') return `${source} is removed`
  const shown = cves.slice(0, CVES_SHOWN_MAX)
  const rest = cveCount - shown.length
  const named =
    shown.length === 0 ? `${rest} CVEs` : `${shown.join(', ')}${rest > 0 ? ` and ${rest} more` : ''}`
  return `${source} ${from} → ${to}${cveCount > 0 ? `, names ${named}` : ''}`
}

/** `notesOf` lists the changes, and then quotes their changelogs while there is room. */
export function notesOf(changes: readonly (Change & { entries: readonly Entry[] })[]): string {
  const quoted = changes.flatMap(({ source, entries }) =>
    entries.map(({ version, text }) => {
      const lines = text.split('\n').map(line => printable(line.replaceAll('\t', ' ')))
      const cut = lines.length > ENTRY_LINES_MAX ? [`  (${lines.length - ENTRY_LINES_MAX} more lines)`] : []
      return ['', `${source} ${printable(version)}`, ...lines.slice(0, ENTRY_LINES_MAX), ...cut].join('\n')
    }),
  )
  const blocks = [...changes.map(changeLine), ...quoted]
  let bytes = 0
  const kept = blocks.filter(block => {
    bytes += Buffer.byteLength(JSON.stringify(block))
    return bytes <= BYTES_MAX
  })
  const left = blocks.length - kept.length
  return [...kept, ...(left > 0 ? ['', `(${left} more entries are left out)`] : [])].join('\n')
}
