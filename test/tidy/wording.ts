// Messages use the words that their readers know, and would search for.

import { stringsOf } from './scan.ts'
import { isProduct, type Source } from './sources.ts'

const REFUSED: readonly (readonly [pattern: RegExp, advice: string])[] = [
  [/\banew\b/gi, "write 'again', or a verb such as 'recreate'"],
  [
    /(?<!\bthere\s+)\b(?:is|are|was|were)\s+no\s+(?!(?:longer|more|less|\w+er\s+than)\b)/gi,
    "write 'is not a', or 'means no'",
  ],
]
/** Released values that programs compare. This one is a `LockError.reason`. */
const VALUES = ["'is no holder'"]

/** `checkWording` finds "anew" and "X is no Y" in the strings of the programs, and in the scripts and units of image/. */
export function checkWording(sources: readonly Source[]): string[] {
  return sources.flatMap(source =>
    REFUSED.flatMap(([pattern, advice]) => {
      // Scanning is slow, and few files need it.
      if (source.text.search(pattern) < 0) return []
      return messagesOf(source).flatMap(({ at, literal }) =>
        [...literal.matchAll(pattern)].map(({ index, 0: words }) => {
          const line = source.text.slice(0, at + index).split('\n').length
          return `${source.path}:${line} says '${words.trim().replaceAll(/\s+/g, ' ')}'; ${advice}`
        }),
      )
    }),
  )
}

function messagesOf(source: Source): { at: number; literal: string }[] {
  const { path, text } = source
  if (path.startsWith('image/') && !path.endsWith('.md'))
    return [{ at: 0, literal: text.replaceAll(/^[ \t]*#.*/gm, comment => ' '.repeat(comment.length)) }]
  if (!isProduct(source) || path.startsWith('test/')) return []
  return stringsOf(text).filter(({ literal }) => !VALUES.includes(literal))
}
