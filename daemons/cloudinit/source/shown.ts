const CHARACTERS_MAX = 200
/** Messages may quote what a user wrote, which may be megabytes. */
const LINE_CHARACTERS_MAX = 2000
const MARK = '…'

/** `inOneLine` puts a blank in the place of line ends and of whatever else moves the cursor of a console. It cuts a very long text. */
export function inOneLine(text: string): string {
  const start = text.length > LINE_CHARACTERS_MAX ? `${text.slice(0, LINE_CHARACTERS_MAX)}${MARK}` : text
  return start.replace(/[\0-\x1f\x7f-\x9f\u2028\u2029]+/g, ' ')
}

/** `shown` prepares untrusted text for a message: one line of limited length, without control characters. */
export function shown(text: string): string {
  const line = inOneLine(text)
  return line.length > CHARACTERS_MAX ? `${line.slice(0, CHARACTERS_MAX)}${MARK}` : line
}
