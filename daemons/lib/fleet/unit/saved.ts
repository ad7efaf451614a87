import type { UnitOption } from '../model.ts'
import { parseUnit, UnitSyntaxError } from './file.ts'

const COMMENT = /^\s*[#;]/
const GOES_ON = /\\\s*$/

/**
 * Reads a unit file as a person has saved it.
 *
 * A file that the original accepts is parsed the same way, so that both compute the same hash. Where the original
 * fails, two unambiguous forms are repaired: blanks after a continuation backslash, and comments between continued
 * lines, which systemd ignores.
 *
 * @throws UnitSyntaxError that names the line with which something is wrong
 */
export function readUnit(text: string): UnitOption[] {
  try {
    return checkSections(parseUnit(text), text)
  } catch (error) {
    if (!(error instanceof UnitSyntaxError)) throw error
    const lines = text.split('\n')
    const joined = joinLines(lines)
    try {
      return checkSections(parseUnit(joined.map(({ line }) => line).join('\n')), text)
    } catch (again) {
      if (!(again instanceof UnitSyntaxError)) throw again
      throw blame(lines, joined[again.line - 1]?.number ?? again.line, again.reason)
    }
  }
}

/** `checkSections` detects an unclosed bracket, which makes a section's name swallow the following lines. */
function checkSections(options: UnitOption[], text: string): UnitOption[] {
  const open = options.find(({ section }) => section.includes('\n'))
  if (open === undefined) return options
  const [begin = ''] = open.section.split('\n')
  const line = text.split('\n').findIndex(one => one.includes(`[${begin}`)) + 1
  throw new UnitSyntaxError(line, 'unable to find end of section')
}

/** `joinLines` numbers the lines, and removes the blanks and comments that would break a continuation. */
function joinLines(lines: readonly string[]): { line: string; number: number }[] {
  const joined: { line: string; number: number }[] = []
  let goesOn = false
  for (const [index, line] of lines.entries()) {
    const isComment = COMMENT.test(line)
    if (goesOn && isComment) continue
    goesOn = !isComment && GOES_ON.test(line)
    joined.push({ line: goesOn ? line.trimEnd() : line, number: index + 1 })
  }
  return joined
}

/** `blame` finds the line at fault. If an empty line has cut a continued value short, it reports the empty line. */
function blame(lines: readonly string[], number: number, reason: string): UnitSyntaxError {
  let empty = 0
  let before = number - 1
  for (; before > 0; before--) {
    const line = lines[before - 1]!
    if (line.trim() === '') empty = before
    else if (!COMMENT.test(line)) break
  }
  return empty > 0 && before > 0 && GOES_ON.test(lines[before - 1]!)
    ? new UnitSyntaxError(empty, `this empty line ends the continuation of line ${before}`)
    : new UnitSyntaxError(number, reason)
}
