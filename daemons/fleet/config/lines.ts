import { UserError } from '#lib/errors.ts'

/** One setting as written in the file. */
export interface Line {
  /** From 1. */
  number: number
  key: string
  value: string
  /** Section that it is in; `''` before any, where settings belong. */
  section: string
}

/** Matches a value in straight or typographic quotes, and a comment after it. */
const QUOTED = /^(?:"([^"]*)"|'([^']*)'|[“„]([^”“]*)[”“]|[‘‚]([^’‘]*)[’‘])\s*(?:[#;].*)?$/
const COMMENT = /\s[#;].*$/

/**
 * Takes the configuration apart as the original does: the case of a key does not count, a comment may follow a value, and a
 * line that ends in a backslash goes on.
 *
 * @param file name for messages
 * @throws UserError that names the line
 */
export function readLines(text: string, file: string): Line[] {
  const lines: Line[] = []
  let section = ''
  let begun: { number: number; line: string } | undefined
  // The empty line at the end closes a last line that ends in a backslash.
  for (const [index, raw] of [...text.split('\n'), ''].entries()) {
    const { number, line } = { number: begun?.number ?? index + 1, line: `${begun?.line ?? ''}${raw.trim()}` }
    const isComment = line === '' || /^[#;]/.test(line)
    begun = !isComment && line.endsWith('\\') ? { number, line: line.slice(0, -1) } : undefined
    if (isComment || begun !== undefined) continue
    const [, name] = /^\[(.*)\]$/.exec(line) ?? []
    const equals = line.indexOf('=')
    if (name !== undefined) section = name.trim()
    else if (equals < 1) throw new UserError(`${file}: line ${number}: expected key=value`)
    else
      lines.push({
        number,
        key: line.slice(0, equals).trim().toLowerCase().replaceAll('-', '_'),
        value: plain(line.slice(equals + 1).trim()),
        section,
      })
  }
  return lines
}

function plain(value: string): string {
  const quoted = QUOTED.exec(value)
  if (quoted !== null) return quoted.slice(1).find(text => text !== undefined)!
  return value
    .replace(COMMENT, '')
    .replace(/^[#;].*$/, '')
    .trimEnd()
}
