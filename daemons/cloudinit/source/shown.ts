const CHARACTERS_MAX = 200
const MARK = '…'

/** `inOneLine` puts a blank in the place of line ends and of whatever else moves the cursor of a console. */
export function inOneLine(text: string): string {
  return text.replace(/[\0-\x1f\x7f-\x9f\u2028\u2029]+/g, ' ')
}

/** `shown` prepares untrusted text for a message: one line of limited length, without control characters. */
export function shown(text: string): string {
  const line = inOneLine(text)
  return line.length > CHARACTERS_MAX ? `${line.slice(0, CHARACTERS_MAX)}${MARK}` : line
}
