/** An escape that is ASCII already, or a character that is not, with the backslash that may quote it. */
const ESCAPE_OR_WIDE = /\\[\0-\x7f]|\\?([^\0-\x7f])/g
/** An escape would show in the raw text of a template. */
const WIDE_IN_RAW = /\.raw`[^`]*[^\0-\x7f]/

/**
 * `asciiOnly` escapes the characters that esbuild leaves as they are, in regular expressions and comments. V8 keeps a
 * program's text in memory, and a single character beyond Latin-1 doubles the size of all of it.
 */
export function asciiOnly(script: string): string {
  if (WIDE_IN_RAW.test(script)) return script
  return script.replace(ESCAPE_OR_WIDE, (all, wide?: string) =>
    wide === undefined ? all : `\\u${wide.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}
