/** These characters end a line, steer a terminal, or turn the direction of the text. */
const CONTROLS = /[\p{Cc}\u2028-\u202e\u2066-\u2069]/gu

/** `printable` makes a stranger's text fit for one line of a log or a terminal: each control character becomes a blank. */
export function printable(text: string): string {
  return text.replaceAll(CONTROLS, ' ')
}
