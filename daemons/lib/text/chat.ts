import { printable } from '../printable.ts'

const ZERO_WIDTH_SPACE = '\u200b'

/**
 * `chatText` makes a stranger's text one line for a chat server, which mentions nobody and hides no link. Slack's syntax
 * for both needs `&`, `<` and `>` escaped. Mattermost also reads `@channel` and Markdown's `[text](url)`, which an
 * invisible space breaks.
 */
export function chatText(text: string): string {
  return printable(text)
    .replaceAll('&', '&amp;')
    .replaceAll('<', '&lt;')
    .replaceAll('>', '&gt;')
    .replaceAll(/(?<![A-Za-z0-9])@|\](?=\()/g, `$&${ZERO_WIDTH_SPACE}`)
}
