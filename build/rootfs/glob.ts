import { UserError } from '#lib/errors.ts'

/** The characters that make a path a pattern. */
const SPECIAL = /[*?[\]{}]/

/** The longest path that Linux takes. */
const PATTERN_LENGTH_MAX = 4096
/** Each `{a,b}` doubles what a pattern stands for. The image's largest file has a few hundred patterns. */
export const EXPANSIONS_MAX = 10_000

/** `isGlob` tells whether the text is a pattern rather than a plain path. */
export function isGlob(text: string): boolean {
  return SPECIAL.test(text)
}

/**
 * Compiles a path pattern: `*` and `?` stay within one name, `**` crosses folders (`a/**\/b` also matches `a/b`),
 * `[a-z]` is a set, `{x,y}` a choice. Everything else is itself.
 *
 * @throws UserError when a bracket or brace is not closed
 */
export function compileGlob(pattern: string): RegExp {
  return new RegExp(`^(?:${expandBraces(pattern).map(globSource).join('|')})$`, 'u')
}

/**
 * Checks patterns without expanding them.
 *
 * @param place the file and the key, for messages
 * @returns the number of patterns without braces that they stand for
 * @throws UserError when one is not closed, or they stand for too many
 */
export function checkPatterns(patterns: readonly string[], place: string): number {
  let total = 0
  for (const pattern of patterns) {
    const shown = `${place}: pattern "${pattern.length > 60 ? `${pattern.slice(0, 60)}…` : pattern}"`
    if (pattern.length > PATTERN_LENGTH_MAX)
      throw new UserError(`${shown} is longer than ${PATTERN_LENGTH_MAX} characters`)
    const count = countExpansions(pattern)
    if (count === undefined) throw new UserError(`${shown}: "{" is not closed by "}"`)
    if (pattern.lastIndexOf('[') > pattern.lastIndexOf(']'))
      throw new UserError(`${shown}: "[" is not closed by "]"`)
    total += count
    if (total > EXPANSIONS_MAX)
      throw new UserError(
        `${shown}: the braces expand to more than ${EXPANSIONS_MAX} patterns`,
        'use * or [a-z] instead',
      )
  }
  return total
}

/** Undefined when a brace stays open. */
function countExpansions(pattern: string): number | undefined {
  /** For each open brace: the count of the text before it, and of its finished choices. */
  const open: { before: number; choices: number }[] = []
  let count = 1
  for (const character of pattern) {
    const inner = open.at(-1)
    if (character === '{') {
      open.push({ before: count, choices: 0 })
      count = 1
    } else if (inner !== undefined && character === ',') {
      inner.choices += count
      count = 1
    } else if (inner !== undefined && character === '}') {
      open.pop()
      count = inner.before * (inner.choices + count)
    }
  }
  return open.length === 0 ? count : undefined
}

/**
 * The patterns without braces that a pattern stands for: `a{b,c{d,e}}` is `ab`, `acd` and `ace`.
 *
 * @throws UserError when a brace is not closed, or they are too many
 */
export function expandBraces(pattern: string): string[] {
  if (pattern.includes('{')) checkPatterns([pattern], 'invalid braces')
  return expand(pattern)
}

function expand(pattern: string): string[] {
  const open = pattern.indexOf('{')
  if (open < 0) return [pattern]
  const choices: string[] = []
  let depth = 0
  let from = open + 1
  for (let at = open; at < pattern.length; at += 1) {
    const character = pattern[at]
    if (character === '{') depth += 1
    if (character === '}') depth -= 1
    if (depth === 0 || (depth === 1 && character === ',')) {
      choices.push(pattern.slice(from, at))
      from = at + 1
    }
    if (depth > 0) continue
    const tails = expand(pattern.slice(at + 1))
    const heads = choices.flatMap(expand)
    return heads.flatMap(head => tails.map(tail => pattern.slice(0, open) + head + tail))
  }
  throw new UserError(`pattern "${pattern}": "{" is not closed by "}"`)
}

function globSource(pattern: string): string {
  let source = ''
  for (let at = 0; at < pattern.length;) {
    const piece = translate(pattern, at)
    source += piece.source
    at += piece.length
  }
  return source
}

/** One piece of a pattern as regular expression source, and how many characters of the pattern it took. */
function translate(pattern: string, at: number): { source: string; length: number } {
  if (pattern.startsWith('**/', at)) return { source: '(?:[^/]+/)*', length: 3 }
  if (pattern.startsWith('**', at)) return { source: '.*', length: 2 }
  switch (pattern[at]) {
    case '*':
      return { source: '[^/]*', length: 1 }
    case '?':
      return { source: '[^/]', length: 1 }
    case '[': {
      const end = pattern.indexOf(']', at + 1)
      if (end < 0) throw new UserError(`pattern "${pattern}": "[" is not closed by "]"`)
      const set = pattern.slice(at + 1, end).replace(/[\\[\]^]/g, '\\$&')
      return { source: `[${set.replace(/^!/, '^')}]`, length: end + 1 - at }
    }
    default:
      return { source: (pattern[at] ?? '').replace(/[\\^$.|?*+()[\]{}/]/g, '\\$&'), length: 1 }
  }
}
