/** Characters that look like a space but are not one to YAML. They come with text copied from web pages. */
const SPACES = '\\u00a0\\u2000-\\u200b\\u202f\\u205f\\u3000\\ufeff'
const NO_BREAK_INDENT = new RegExp(`^\\s*?[${SPACES}]`)
const NO_BREAK_COLON = new RegExp(`^[^'"#]*?[\\w.-]:[${SPACES}]`)
const NO_BREAK_DASH = new RegExp(`^\\s*-[${SPACES}]`)
/** A colon without a space, but for those of URLs. */
const TIGHT_COLON = /^\s*(- +)?[\w.-]+:(?!\/\/)[^\s:]/
const TAB_INDENT = /^ *\t\s*\S/
const TIGHT_DASH = /^\s*-[A-Za-z"']/
const TYPOGRAPHIC = /^([\u2018\u201a\u201b].*[\u2018\u2019]|[\u201c\u201e\u201f].*[\u201c\u201d])$/s

/** `oddityOf` describes a typing mistake in a line or key of a map; undefined if it finds none. */
export function oddityOf(line: string): string | undefined {
  if (TAB_INDENT.test(line)) return 'tabs cannot be used for indentation: use spaces'
  if (NO_BREAK_INDENT.test(line)) return 'this line is indented with a no-break space: use plain spaces'
  if (NO_BREAK_COLON.test(line)) return 'a no-break space follows the colon: use a plain one'
  if (NO_BREAK_DASH.test(line)) return 'a no-break space follows the dash: use a plain one'
  if (TIGHT_COLON.test(line)) return 'a space is missing after the colon'
  return TIGHT_DASH.test(line) ? 'a space is missing after the dash' : undefined
}

/** `hasTypographicQuotes` checks whether a plain scalar is in typographic quotes, which YAML reads as content. */
export function hasTypographicQuotes(text: string): boolean {
  return TYPOGRAPHIC.test(text)
}
