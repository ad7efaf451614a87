// Messages use the words that their readers know, and would search for.

import { endOfHole, stringsOf } from './scan.ts'
import { isProduct, type Source } from './sources.ts'

/** The noun "point", which the code and the stored formats have for a backup. Paths, units and the verb may have the word. */
const POINT =
  /(?<![\w/@.-]|mount\s+)points?(?![\w/-]|\.\w|\s+(?:release|to|here|a|the|MIRROR)\b)|(?<=\\n)points?\b/gi
const REFUSED: readonly (readonly [pattern: RegExp, advice: string])[] = [
  [/\banew\b/gi, "write 'again', or a verb such as 'recreate'"],
  [
    /(?<!\bthere\s+)\b(?:is|are|was|were)\s+no\s+(?!(?:longer|more|less|\w+er\s+than)\b)/gi,
    "write 'is not a', or 'means no'",
  ],
  [POINT, "write 'backup'"],
]
/** Released values that programs compare: a `LockError.reason`, and the names of routes and of a worker's job. */
const VALUES = ["'is no holder'", "'point'", "'points'"]

interface Message {
  at: number
  literal: string
}

/** `checkWording` finds the refused words in the strings of the programs, and in the scripts and units of image/. */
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

function messagesOf(source: Source): Message[] {
  const { path, text } = source
  if (path.startsWith('image/') && !path.endsWith('.md'))
    return [{ at: 0, literal: text.replaceAll(/^[ \t]*#.*/gm, comment => ' '.repeat(comment.length)) }]
  if (!isProduct(source) || path.startsWith('test/')) return []
  return stringsOf(text)
    .flatMap(withoutCode)
    .filter(({ literal }) => !VALUES.includes(literal))
}

/** `withoutCode` blanks the code between `${` and `}` of a template, and adds the strings in that code. */
function withoutCode({ at, literal }: Message): Message[] {
  if (!literal.startsWith('`')) return [{ at, literal }]
  const inner: Message[] = []
  let words = literal
  for (let index = 0; index < literal.length; index++) {
    if (literal[index] === '\\') index += 1
    else if (literal.startsWith('${', index)) {
      const [start, end] = [index + 2, endOfHole(literal, index + 2)]
      const code = literal.slice(start, end)
      if (/['"`]/.test(code))
        for (const one of stringsOf(`(${code})`)) inner.push({ ...one, at: at + start + one.at - 1 })
      words = words.slice(0, start) + code.replaceAll(/[^\n]/g, '_') + words.slice(end)
      index = end
    }
  }
  return [{ at, literal: words }, ...inner.flatMap(withoutCode)]
}
