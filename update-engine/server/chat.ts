import { printable } from '#lib/printable.ts'
import type { Happening } from './api.ts'

const ZERO_WIDTH_SPACE = '\u200b'

/**
 * The line that a chat server shows for an event. It contains names and reasons that any machine can send, so it must
 * not mention anybody or hide a link. Slack's syntax for both needs `&`, `<` and `>` escaped. Mattermost also reads
 * `@channel` and Markdown's `[text](url)`, which an invisible space breaks.
 */
export function chatLine({ group, text }: Pick<Happening, 'group' | 'text'>): string {
  return printable(group === undefined ? text : `group ${group}: ${text}`)
    .replaceAll('&', '&amp;')
    .replaceAll('<', '&lt;')
    .replaceAll('>', '&gt;')
    .replaceAll(/(?<![A-Za-z0-9])@|\](?=\()/g, `$&${ZERO_WIDTH_SPACE}`)
}
