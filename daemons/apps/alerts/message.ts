// The requests that carry a message: docs/alerts.md, "URLs".

import { noticeLine } from '#lib/alerts/text.ts'
import { chatText } from '#lib/text/chat.ts'
import { counted } from '#lib/troubles/words.ts'
import type { Hook } from './settings.ts'
import type { Change, Outbox } from './state.ts'

/** Discord takes 2,000 characters, and ntfy makes an attachment of more than 4,096 bytes. */
const TEXT_BYTES_MAX = 1_900
/** The room for the line that says how many are left out. */
const LAST_LINE_BYTES = 50

export interface Post {
  headers: Record<string, string>
  body: string
}

/** `postOf` returns the message with all that an outbox has. */
export function postOf(kind: Hook['kind'], cluster: string, { changes, dropped }: Outbox, now: number): Post {
  let room = TEXT_BYTES_MAX - LAST_LINE_BYTES
  const lines = changes.map(change => {
    const whole = lineOf(change, now)
    // News comes last. Where troubles have taken the room for its fixes, it still names its release.
    const line = change.news && Buffer.byteLength(whole) >= room ? change.notice.what : whole
    room -= Buffer.byteLength(line) + 1
    return line
  })
  return render(kind, cluster, lines, changes, dropped)
}

/** `testPost` returns the message that tries a URL. */
export function testPost(kind: Hook['kind'], cluster: string, machine: string): Post {
  return render(kind, cluster, [`This is a test from ${machine}. Alerts will arrive here`], [], 0)
}

function lineOf({ kind, notice, news }: Change, now: number): string {
  if (news !== undefined) return news.fixes === '' ? notice.what : `${notice.what}: ${news.fixes}`
  if (kind === 'closed') return `Resolved: ${notice.what}`
  return `${kind === 'still' ? 'Still: ' : ''}${noticeLine(notice, now)}`
}

function render(
  kind: Hook['kind'],
  cluster: string,
  lines: string[],
  changes: readonly Change[],
  dropped: number,
): Post {
  const closed = changes.filter(change => change.kind === 'closed').map(({ notice }) => notice)
  const opened = changes
    .filter(change => change.kind !== 'closed' && !change.news)
    .map(({ notice }) => notice)
  const releases = changes.flatMap(({ news }) => news?.version ?? [])
  const counts = [
    opened.length > 0 && counted(opened.length, 'trouble'),
    closed.length > 0 && `${closed.length} resolved`,
    releases.length > 0 && `release ${releases.at(-1)}`,
  ]
  const title = `${cluster}: ${counts.filter(Boolean).join(', ') || 'test'}`
  const json = (value: object): Post => ({
    headers: { 'Content-Type': 'application/json' },
    body: JSON.stringify(value),
  })
  if (kind === 'slack') return json({ text: cut([title, ...lines].map(chatText), dropped) })
  const text = cut(lines, dropped)
  if (kind === 'json')
    return json({ cluster, text, opened, closed, ...(releases.length > 0 && { releases }) })
  const priority = opened.some(({ level }) => level === 'bad') ? 'high' : 'default'
  const headers = {
    'Content-Type': 'text/plain; charset=utf-8',
    Title: headerText(title),
    Priority: priority,
  }
  return { headers, body: text }
}

function cut(lines: readonly string[], dropped: number): string {
  let room = TEXT_BYTES_MAX - LAST_LINE_BYTES
  const shown = lines.filter(line => {
    const bytes = Buffer.byteLength(line) + 1
    if (bytes > room) return false
    room -= bytes
    return true
  })
  const more = lines.length - shown.length + dropped
  return [...shown, ...(more > 0 ? [`And ${more} more: fleetctl alerts`] : [])].join('\n')
}

/** A header is ASCII. ntfy decodes RFC 2047, so a text that only looks encoded is encoded too. */
function headerText(text: string): string {
  return /[^ -~]|=\?/.test(text) ? `=?UTF-8?B?${Buffer.from(text).toString('base64')}?=` : text
}
